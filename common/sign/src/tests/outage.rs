//! Tests of signing while the credential provider is unavailable.

use std::{sync::atomic::AtomicBool, time::Duration};

use tokio::time::{sleep, timeout};

use super::*;
use crate::keys::Schedule;

const RETRY: Duration = Duration::from_millis(2);

/// A mock AWS STS server that issues sequentially numbered access keys. It responds with 503 while `is_down` is set.
#[derive(Default)]
struct Sts {
    is_down: AtomicBool,
    failures: AtomicUsize,
    issued: AtomicUsize,
}

impl Sts {
    /// Returns a signer that refreshes keys at once, and a credential that assumes a role at this STS.
    async fn start(expiration: &'static str) -> (Arc<Self>, Signer, Signing) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoints = [("sts".to_owned(), format!("http://{}", listener.local_addr().unwrap()))].into();
        let sts = Arc::new(Self::default());
        let served = Arc::clone(&sts);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let respond = |_: Request<Incoming>| std::future::ready(served.respond(expiration));
                let server =
                    http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(socket), service_fn(respond));
                drop(server.await);
            }
        });
        let context = signer(&[]).context;
        let keys =
            Keys::with_schedule(Handle::current(), context.clone(), Schedule { retry: RETRY, refresh_max: RETRY });
        let role_arn = Some("arn:aws:iam::123456789012:role/reader".to_owned());
        let signing = signing("s3", Credential { role_arn, endpoints, ..static_key(None) });
        (sts, Signer { keys: Arc::new(keys), context }, signing)
    }

    fn respond(&self, expiration: &str) -> http::Result<Response<Full<Bytes>>> {
        if self.is_down.load(SeqCst) {
            self.failures.fetch_add(1, SeqCst);
            return Response::builder().status(503).body("maintenance".into());
        }
        let number = self.issued.fetch_add(1, SeqCst);
        let body = format!(
            "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ASIAEXAMPLEEXAMPLE{number}</AccessKeyId>\
             <SecretAccessKey>{SECRET}</SecretAccessKey><SessionToken>token{number}</SessionToken>\
             <Expiration>{expiration}</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>"
        );
        Response::builder().body(body.into())
    }
}

#[tokio::test]
async fn a_valid_key_outlasts_an_outage_and_is_replaced_after_it() {
    let (sts, signer, signing) = Sts::start("2099-01-01T00:00:00Z").await;
    let token = async || signer.keys.find(&signing).await.unwrap().session_token.unwrap();
    let scenario = async {
        token().await;
        sts.is_down.store(true, SeqCst);
        while sts.failures.load(SeqCst) == 0 {
            token().await;
            sleep(RETRY).await;
        }
        // No request arrives for many retry periods.
        sleep(RETRY * 50).await;
        let cached = token().await;
        sts.is_down.store(false, SeqCst);
        while token().await == cached {
            sleep(RETRY).await;
        }
    };
    timeout(Duration::from_secs(60), scenario).await.unwrap();
}

#[tokio::test]
async fn an_expired_key_is_not_used() {
    let (_, signer, signing) = Sts::start("2020-01-01T00:00:00Z").await;
    let error = signer.keys.find(&signing).await.unwrap_err().to_string();
    assert!(error.contains("expired"), "{error}");
}

#[tokio::test]
async fn a_failure_without_a_cached_key_has_its_context() {
    let (sts, signer, signing) = Sts::start("2099-01-01T00:00:00Z").await;
    sts.is_down.store(true, SeqCst);
    let error = signer.keys.find(&signing).await.unwrap_err().to_string();
    assert!(error.contains("maintenance") && error.contains("operation: AssumeRole"), "{error}");
}

#[tokio::test]
async fn a_failure_is_reported_while_the_credential_is_idle_and_until_a_fetch_succeeds() {
    let (sts, signer, signing) = Sts::start("2099-01-01T00:00:00Z").await;
    sts.is_down.store(true, SeqCst);
    signer.keys.find(&signing).await.unwrap_err();
    sleep(RETRY * 100).await;
    assert!(signer.failure().is_some());
    sts.is_down.store(false, SeqCst);
    while signer.keys.find(&signing).await.is_err() {
        sleep(RETRY).await;
    }
    assert!(signer.failure().is_none());
}
