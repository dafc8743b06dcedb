//! TLS towards backends.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;

use rcgen::{CertificateParams, CertifiedIssuer, KeyPair, SanType};
use rustls::ServerConfig;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use sluice_compile::{Scheme, TlsPolicy};
use sluice_integrate::{FaultKind, Prober, SystemRoots, UpstreamSettings, UpstreamTls, Upstreams};
use sluice_model::check::health_check::HealthCheck;
use sluice_model::target::Target;
use sluice_proto::model;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use crate::harness::{Peer, get, on_a_core, proxy_to, text};

/// A backend certificate and the expected verification results.
struct Case {
    what: &'static str,
    identity: (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>),
    policy: TlsPolicy,
    expected: Result<(), FaultKind>,
}

struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        Self {
            issuer: CertifiedIssuer::self_signed(
                params,
                KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
            )
            .unwrap(),
        }
    }

    fn sign(&self, params: &CertificateParams) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        (vec![certificate.der().clone()], private(&key))
    }
}

fn private(key: &KeyPair) -> PrivateKeyDer<'static> {
    PrivateKeyDer::try_from(key.serialize_der()).unwrap()
}

fn named(name: &str) -> CertificateParams {
    CertificateParams::new(vec![name.to_owned()]).unwrap()
}

fn self_signed(mut params: CertificateParams, is_ca: bool) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
    if is_ca {
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    }
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    (vec![params.self_signed(&key).unwrap().der().clone()], private(&key))
}

fn expired(name: &str) -> CertificateParams {
    let mut params = named(name);
    params.not_before = rcgen::date_time_ymd(2019, 1, 1);
    params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    params
}

fn cases(trusted: &Authority) -> Vec<Case> {
    use TlsPolicy::{SkipVerification, Verify};
    let unknown = Authority::new();
    let case = |what, identity, policy, expected| Case { what, identity, policy, expected };
    let tls = Err(FaultKind::Tls);
    vec![
        case("a known authority and the right name", trusted.sign(&named("localhost")), Verify, Ok(())),
        case("the wrong name", trusted.sign(&named("elsewhere.test")), Verify, tls),
        case("an expired certificate", trusted.sign(&expired("localhost")), Verify, tls),
        case("an unknown authority", unknown.sign(&named("localhost")), Verify, tls),
        case("a certificate that signs itself", self_signed(named("localhost"), false), Verify, tls),
        case("skipped: an unknown authority", unknown.sign(&named("localhost")), SkipVerification, Ok(())),
        case(
            "skipped: a certificate that signs itself",
            self_signed(named("localhost"), false),
            SkipVerification,
            Ok(()),
        ),
        case(
            "skipped: one that calls itself an authority",
            self_signed(named("localhost"), true),
            SkipVerification,
            Ok(()),
        ),
        case("skipped: the wrong name still", self_signed(named("elsewhere.test"), false), SkipVerification, tls),
        case("skipped: an expired one still", self_signed(expired("localhost"), true), SkipVerification, tls),
    ]
}

fn acceptor(identity: (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)) -> TlsAcceptor {
    let provider = Arc::new(sluice_x509::crypto_provider());
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let mut config = builder.with_no_client_auth().with_single_cert(identity.0, identity.1).unwrap();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    TlsAcceptor::from(Arc::new(config))
}

async fn accept(listener: &TcpListener) -> TcpStream {
    listener.accept().await.unwrap().0
}

/// A temporary CA file, removed on drop.
struct CaFile(PathBuf);

impl CaFile {
    fn new(name: &str, text: &str) -> Self {
        let path = std::env::temp_dir().join(format!("sluice-integrate-{}-{name}.pem", std::process::id()));
        std::fs::write(&path, text).unwrap();
        Self(path)
    }
}

impl Drop for CaFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

#[test]
fn certificates_are_verified_according_to_the_tls_policy() {
    let trusted = Authority::new();
    let file = CaFile::new("trusted", &trusted.issuer.pem());
    let tls = UpstreamTls::load(SystemRoots::Ignored, std::slice::from_ref(&file.0)).unwrap();
    on_a_core(async {
        for Case { what, identity, policy, expected } in cases(&trusted) {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let acceptor = acceptor(identity);
            let upstreams = Upstreams::new(UpstreamSettings::default(), tls.clone());
            let mut proxy = proxy_to(Scheme::Https, "localhost", listener.local_addr().unwrap().port());
            proxy.tls = policy;
            let serve = async {
                let stream = accept(&listener).await;
                let Ok(stream) = acceptor.accept(stream).await else { return };
                let (_, session) = stream.get_ref();
                assert_eq!(session.server_name(), Some("localhost"), "{what}: RFC 6066, 3");
                assert_eq!(session.alpn_protocol(), Some(&b"http/1.1"[..]), "{what}: RFC 7301, 3.1");
                let mut peer = Peer::new(stream);
                for _ in 0..2 {
                    peer.respond("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi").await;
                }
            };
            let client = async {
                let first = text(get(&upstreams, &proxy).await).await;
                assert_eq!(first.clone().map(|_| ()), expected, "{what}");
                if first.is_ok() {
                    assert_eq!(text(get(&upstreams, &proxy).await).await, Ok((200, "hi".to_owned())), "{what}");
                    assert_eq!(
                        (upstreams.counters().opened.get(), upstreams.counters().reused.get()),
                        (1, 1),
                        "{what}"
                    );
                }
            };
            tokio::join!(serve, client);
        }
    });
}

#[test]
fn addresses_can_be_named_by_certificates() {
    let trusted = Authority::new();
    let file = CaFile::new("addresses", &trusted.issuer.pem());
    let tls = UpstreamTls::load(SystemRoots::Trusted, std::slice::from_ref(&file.0)).unwrap();
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.subject_alt_names = vec![SanType::IpAddress(IpAddr::V4(Ipv4Addr::LOCALHOST))];
    let acceptor = acceptor(trusted.sign(&params));
    on_a_core(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let upstreams = Upstreams::new(UpstreamSettings::default(), tls);
        let proxy = proxy_to(Scheme::Https, "127.0.0.1", listener.local_addr().unwrap().port());
        let serve = async {
            let stream = accept(&listener).await;
            let mut peer = Peer::new(acceptor.accept(stream).await.unwrap());
            peer.respond("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi").await;
        };
        let (response, ()) = tokio::join!(async { text(get(&upstreams, &proxy).await).await }, serve);
        assert_eq!(response, Ok((200, "hi".to_owned())));
    });
}

#[test]
fn without_close_notify_a_body_is_whole_only_if_it_has_no_other_framing_and_its_server_omits_the_alert() {
    let trusted = Authority::new();
    let file = CaFile::new("cut", &trusted.issuer.pem());
    let tls = UpstreamTls::load(SystemRoots::Ignored, std::slice::from_ref(&file.0)).unwrap();
    let acceptor = acceptor(trusted.sign(&named("localhost")));
    on_a_core(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        for (response, sends_close_notify, expected) in [
            ("HTTP/1.1 200 OK\r\n\r\nhi", true, Ok((200, "hi".to_owned()))),
            ("HTTP/1.1 200 OK\r\n\r\nh", false, Err(FaultKind::Reset)),
            ("HTTP/1.1 200 OK\r\n\r\nhi", false, Ok((200, "hi".to_owned()))),
            ("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nhi", false, Err(FaultKind::Reset)),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n", false, Err(FaultKind::Reset)),
        ] {
            let upstreams = Upstreams::new(UpstreamSettings::default(), tls.clone());
            let proxy = proxy_to(Scheme::Https, "localhost", listener.local_addr().unwrap().port());
            let serve = async {
                let stream = accept(&listener).await;
                let mut peer = Peer::new(acceptor.accept(stream).await.unwrap());
                peer.respond(response).await;
                if sends_close_notify {
                    peer.shut_down().await;
                }
            };
            let (result, ()) = tokio::join!(async { text(get(&upstreams, &proxy).await).await }, serve);
            assert_eq!(result, expected, "{response:?}, close_notify: {sends_close_notify}");
        }
    });
}

#[test]
fn an_empty_or_missing_ca_file_is_rejected_with_its_path() {
    let empty = CaFile::new("empty", "nothing here\n");
    let refused = UpstreamTls::load(SystemRoots::Ignored, std::slice::from_ref(&empty.0)).unwrap_err();
    assert!(refused.to_string().starts_with("expected at least one certificate in "), "{refused}");
    let missing = UpstreamTls::load(SystemRoots::Ignored, &[PathBuf::from("/nonexistent/ca.pem")]).unwrap_err();
    assert!(missing.to_string().starts_with("expected a PEM file of certificates at /nonexistent/ca.pem"), "{missing}");
}

#[test]
fn a_health_probe_does_not_verify_certificates() {
    on_a_core(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let acceptor = acceptor(self_signed(expired("elsewhere.test"), true));
        let serve = async {
            let (tcp, _) = listener.accept().await.unwrap();
            let mut peer = Peer::new(acceptor.accept(tcp).await.unwrap());
            peer.respond("HTTP/1.1 200 OK\r\n\r\n").await
        };
        let https = Some("HTTPS".to_owned());
        let check = model::HealthCheck { health_check_protocol: https, ..model::HealthCheck::default() };
        let check = HealthCheck::parse(&check).unwrap();
        let prober = Prober::new(&UpstreamTls::load(SystemRoots::Ignored, &[]).unwrap());
        let target = Target::Address(address);
        let (found, _) = tokio::join!(prober.probe(&check, &target, address), serve);
        assert_eq!(found, Ok(()), "AWS: \"The load balancer does not validate these certificates.\"");
    });
}

/// A certificate as `openssl req -x509 -subj /CN=NAME` writes it: no subject alternative name.
fn common_name_only(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.distinguished_name.push(rcgen::DnType::CommonName, name);
    params
}

/// Sends one request to a backend that presents `identity`. Returns the reason of a failure.
async fn request(
    tls: UpstreamTls,
    identity: (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>),
    host: &str,
    policy: TlsPolicy,
) -> Result<(), String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let loopback = |_: &str| std::future::ready(Ok(vec![IpAddr::V4(Ipv4Addr::LOCALHOST)]));
    let upstreams = Upstreams::with_resolver(UpstreamSettings::default(), tls, loopback);
    let mut proxy = proxy_to(Scheme::Https, host, listener.local_addr().unwrap().port());
    proxy.tls = policy;
    let serve = async {
        let Ok(stream) = acceptor(identity).accept(accept(&listener).await).await else { return };
        Peer::new(stream).respond("HTTP/1.1 204 No Content\r\n\r\n").await;
    };
    let (response, ()) = tokio::join!(get(&upstreams, &proxy), serve);
    response.map(drop).map_err(|fault| fault.detail.into_owned())
}

#[test]
fn a_self_signed_certificate_needs_valid_dates_and_a_matching_name() {
    let mut other_alt_name = named("other.test");
    other_alt_name.distinguished_name.push(rcgen::DnType::CommonName, "app.test");
    let mut future = named("app.test");
    future.not_before = rcgen::date_time_ymd(4000, 1, 1);
    let cases = [
        (named("app.test"), "app.test", None),
        (common_name_only("App.test"), "app.test", None),
        (common_name_only("127.0.0.1"), "127.0.0.1", None),
        (common_name_only("*.app.test"), "a.app.test", None),
        (common_name_only("*.app.test"), "a.b.app.test", Some("subjectAltName")),
        (common_name_only("*.0.0.1"), "127.0.0.1", Some("subjectAltName")),
        (common_name_only("other.test"), "app.test", Some("subjectAltName")),
        (other_alt_name, "app.test", Some("subjectAltName")),
        (expired("app.test"), "app.test", Some("expired")),
        (future, "app.test", Some("not valid yet")),
    ];
    on_a_core(async {
        for (mut params, host, error) in cases {
            params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
            let certificate = params.self_signed(&key).unwrap();
            let file = CaFile::new("self-signed", &certificate.pem());
            for (files, policy) in
                [(vec![file.0.clone()], TlsPolicy::Verify), (Vec::new(), TlsPolicy::SkipVerification)]
            {
                let tls = UpstreamTls::load(SystemRoots::Ignored, &files).unwrap();
                let result = request(tls, (vec![certificate.der().clone()], private(&key)), host, policy).await;
                match error {
                    None => assert_eq!(result, Ok(()), "{host} {policy:?}"),
                    Some(error) => assert!(result.as_ref().unwrap_err().contains(error), "{host}: {result:?}"),
                }
            }
        }
    });
}

#[test]
fn a_self_signed_certificate_outside_the_ca_file_is_rejected_with_the_remedy() {
    let trusted = rcgen::generate_simple_self_signed(["app.test".to_owned()]).unwrap();
    let file = CaFile::new("same-name", &trusted.cert.pem());
    on_a_core(async {
        for is_ca in [true, false] {
            let tls = UpstreamTls::load(SystemRoots::Ignored, std::slice::from_ref(&file.0)).unwrap();
            let reason = request(tls, self_signed(named("app.test"), is_ca), "app.test", TlsPolicy::Verify).await;
            assert!(reason.as_ref().unwrap_err().contains("--backend-ca-file"), "{reason:?}");
        }
    });
}
