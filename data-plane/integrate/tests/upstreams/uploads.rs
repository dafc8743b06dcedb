//! Tests of sending request bodies to a backend.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use http::header::HeaderMap;
use sluice_integrate::{
    Call, FaultKind, Forwarded, ForwardingMode, MemoryBudget, RequestBody, SystemRoots, UploadLimit, UploadSpool,
    UpstreamSettings, UpstreamTls, Upstreams,
};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::watch;

use crate::harness::{
    Backend, NoValues, call, client_body, http2_client_body, now, on_a_core, passing_time, proxy, text, until,
    upstreams,
};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi";

fn hi() -> Result<(u16, String), FaultKind> {
    Ok((200, "hi".to_owned()))
}

#[test]
fn content_length_depends_on_the_body_and_the_method() {
    on_a_core(async {
        let cases = [
            (
                "RFC 9110, 8.6: POST announces that it has none",
                Method::POST,
                RequestBody::empty(),
                Some("content-length: 0"),
                String::new(),
            ),
            ("RFC 9110, 8.6: GET does not", Method::GET, RequestBody::empty(), None, String::new()),
            (
                "RFC 9112, 6.2: a known length",
                Method::PUT,
                RequestBody::full(Bytes::from_static(b"abc")),
                Some("content-length: 3"),
                "abc".to_owned(),
            ),
            (
                "RFC 9112, 6.2: a long one",
                Method::PUT,
                RequestBody::full(Bytes::from(vec![b'x'; 300_000])),
                Some("content-length: 300000"),
                "x".repeat(300_000),
            ),
        ];
        for (section, method, body, framing, sent) in cases {
            let backend = Backend::start().await;
            let upstreams = upstreams();
            let proxy = proxy(backend.port);
            let serve = async {
                let mut peer = backend.accept().await;
                let head = peer.head().await;
                let framed = head
                    .lines()
                    .find(|line| line.starts_with("content-length") || line.starts_with("transfer-encoding"));
                assert_eq!(framed, framing, "{section}");
                assert!(peer.bytes(sent.len()).await == sent.as_bytes(), "{section}");
                peer.send(OK).await;
            };
            let (response, ()) = tokio::join!(call(&upstreams, &proxy, method, body), serve);
            assert_eq!(text(response).await, hi(), "{section}");
            assert_eq!(upstreams.counters().idle.get(), 1, "{section}");
        }
    });
}

#[test]
fn a_body_streams_as_it_comes() {
    on_a_core(async {
        let backend = Backend::start().await;
        let upstreams = upstreams();
        let proxy = proxy(backend.port);
        let (incoming, mut client) = client_body("transfer-encoding: chunked").await;
        let serve = async {
            let mut peer = backend.accept().await;
            assert!(peer.head().await.contains("transfer-encoding: chunked\r\n"), "RFC 9112, 7.1");
            client.write_all(b"3\r\nabc\r\n").await.unwrap();
            assert_eq!(peer.bytes(8).await, b"3\r\nabc\r\n", "it does not wait for more");
            let long = vec![b'x'; 5_000];
            client.write_all(b"1388\r\n").await.unwrap();
            client.write_all(&long).await.unwrap();
            client.write_all(b"\r\n0\r\n\r\n").await.unwrap();
            let sent = peer.bytes(6 + 5_000 + 2 + 5).await;
            assert!(sent.starts_with(b"1388\r\nxxxx") && sent.ends_with(b"xxxx\r\n0\r\n\r\n"));
            peer.send(OK).await;
        };
        let body = RequestBody::stream(incoming, 10_000, None).unwrap();
        let (response, ()) = tokio::join!(call(&upstreams, &proxy, Method::POST, body), serve);
        assert_eq!(text(response).await, hi());
        assert_eq!(upstreams.counters().idle.get(), 1);
    });
}

#[test]
fn request_trailers_are_dropped() {
    on_a_core(async {
        let backend = Backend::start().await;
        let upstreams = upstreams();
        let proxy = proxy(backend.port);
        let (incoming, mut client) = client_body("transfer-encoding: chunked\r\ntrailer: x-sum").await;
        client.write_all(b"3\r\nabc\r\n0\r\nX-Sum: 7\r\nContent-Length: 9\r\n\r\n").await.unwrap();
        let serve = async {
            let mut peer = backend.accept().await;
            peer.head().await;
            let whole = b"3\r\nabc\r\n0\r\n\r\n";
            assert_eq!(peer.bytes(whole.len()).await, whole, "RFC 9110, 6.5.1: they may be discarded");
            peer.send(OK).await;
            peer
        };
        let body = RequestBody::stream(incoming, 10, None).unwrap();
        let (response, mut peer) = tokio::join!(call(&upstreams, &proxy, Method::POST, body), serve);
        assert_eq!(text(response).await, hi());
        drop(upstreams);
        assert_eq!(peer.closed().await, b"", "nothing followed");
    });
}

#[test]
fn client_framing_and_expect_headers_are_not_forwarded() {
    on_a_core(async {
        let backend = Backend::start().await;
        let upstreams = upstreams();
        let proxy = proxy(backend.port);
        let mut headers = HeaderMap::new();
        for (name, value) in
            [("expect", "100-continue"), ("content-length", "4"), ("te", "trailers"), ("upgrade", "h2c")]
        {
            headers.insert(name, value.parse().unwrap());
        }
        let (incoming, mut client) = client_body("content-length: 4").await;
        let call = Call {
            method: &Method::POST,
            headers: &headers,
            query: "a=1",
            passed: ForwardingMode::All,
            body: RequestBody::stream(incoming, 4, None).unwrap(),
            values: &NoValues,
            api_id: "abc",
            trace_id: None,
            traceparent: None,
            forwarded: Forwarded { address: "192.0.2.1", port: "80", proto: "http" },
            began: now(),
        };
        client.write_all(b"body").await.unwrap();
        let serve = async {
            let mut peer = backend.accept().await;
            let head = peer.head().await;
            assert!(head.starts_with("POST /?a=1 HTTP/1.1\r\n"), "{head}");
            assert_eq!(head.matches("content-length: 4\r\n").count(), 1, "RFC 9112, 6.2: {head}");
            assert!(!["expect", "te:", "upgrade"].iter().any(|name| head.contains(name)), "RFC 9110, 10.1.1: {head}");
            assert_eq!(peer.bytes(4).await, b"body");
            peer.send(format!("HTTP/1.1 100 Continue\r\n\r\n{OK}")).await;
        };
        let (response, ()) = tokio::join!(upstreams.call(&proxy, call), serve);
        assert_eq!(text(response).await, hi());
    });
}

#[test]
fn both_directions_stream_at_once() {
    on_a_core(async {
        let backend = Backend::start().await;
        let upstreams = upstreams();
        let proxy = proxy(backend.port);
        let (incoming, mut client) = client_body("transfer-encoding: chunked").await;
        let serve = async {
            let mut peer = backend.accept().await;
            peer.respond("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n").await;
            for _ in 0..20 {
                client.write_all(b"4\r\nping\r\n").await.unwrap();
                assert_eq!(peer.bytes(9).await, b"4\r\nping\r\n");
                peer.send("4\r\npong\r\n").await;
            }
            client.write_all(b"0\r\n\r\n").await.unwrap();
            assert_eq!(peer.bytes(5).await, b"0\r\n\r\n");
            peer.send("0\r\n\r\n").await;
            peer
        };
        let body = RequestBody::stream(incoming, 1_000, None).unwrap();
        let (response, _peer) =
            tokio::join!(async { text(call(&upstreams, &proxy, Method::POST, body).await).await }, serve);
        assert_eq!(response, Ok((200, "pong".repeat(20))));
        assert_eq!(upstreams.counters().idle.get(), 1);
    });
}

#[test]
fn a_body_above_the_limit_is_the_clients_fault() {
    on_a_core(async {
        let (incoming, _client) = client_body("content-length: 11").await;
        assert_eq!(RequestBody::stream(incoming, 10, None).unwrap_err().kind, FaultKind::BodyTooLarge);

        let backend = Backend::start().await;
        let upstreams = upstreams();
        let proxy = proxy(backend.port);
        let (incoming, mut client) = client_body("transfer-encoding: chunked").await;
        client.write_all(b"b\r\nhello world\r\n").await.unwrap();
        let serve = async { backend.accept().await.closed().await };
        let body = RequestBody::stream(incoming, 10, None).unwrap();
        let (response, sent) = tokio::join!(call(&upstreams, &proxy, Method::POST, body), serve);
        assert_eq!(response.unwrap_err().kind, FaultKind::BodyTooLarge);
        assert!(!sent.ends_with(b"0\r\n\r\n"), "the backend does not take it for whole");
    });
}

#[test]
fn a_client_disconnect_aborts_the_upload() {
    on_a_core(async {
        for framing in ["content-length: 10", "transfer-encoding: chunked"] {
            let backend = Backend::start().await;
            let upstreams = upstreams();
            let proxy = proxy(backend.port);
            let (incoming, mut client) = client_body(framing).await;
            let serve = async {
                let mut peer = backend.accept().await;
                peer.head().await;
                client.write_all(b"3\r\nabc\r\n").await.unwrap();
                peer.bytes(8).await;
                drop(client);
                assert_eq!(peer.closed().await, b"", "RFC 9112, 8: nothing that could be taken for its end");
            };
            let body = RequestBody::stream(incoming, 10, None).unwrap();
            let (response, ()) = tokio::join!(call(&upstreams, &proxy, Method::POST, body), serve);
            assert_eq!(response.unwrap_err().kind, FaultKind::ClientGone, "{framing}");
        }
    });
}

#[test]
fn a_request_is_completed_only_once_an_http2_client_has_ended_it_at_its_length() {
    on_a_core(async {
        for (length, excess) in [(0, ""), (0, "x"), (3, ""), (3, "x"), (10_000, ""), (10_000, "x")] {
            let backend = Backend::start().await;
            let upstreams = upstreams();
            let proxy = proxy(backend.port);
            let (incoming, mut client) = http2_client_body(length).await;
            let serve = async {
                let mut peer = backend.accept().await;
                client.send_data(vec![b'x'; length].into(), false).unwrap();
                // Lets the gateway forward whatever it is willing to.
                for _ in 0..100 {
                    tokio::task::yield_now().await;
                }
                client.send_data(excess.into(), true).unwrap();
                if excess.is_empty() {
                    peer.head().await;
                    peer.bytes(length).await;
                    return peer.send(OK).await;
                }
                let received = String::from_utf8(peer.closed().await).unwrap();
                let is_complete = received.split_once("\r\n\r\n").is_some_and(|(_, body)| body.len() == length);
                assert!(!is_complete, "RFC 9113, 8.1.1: a malformed request of {length} bytes was forwarded");
            };
            let body = RequestBody::multiplexed(incoming, 20_000, None).unwrap();
            let (response, ()) = tokio::join!(call(&upstreams, &proxy, Method::POST, body), serve);
            assert_eq!(response.is_ok(), excess.is_empty(), "{length}");
        }
    });
}

#[test]
fn a_slow_body_is_rejected_when_memory_is_scarce() {
    let cases = [
        ("more than half of the room is taken", 60_000, FaultKind::NoRoom, 10..12),
        ("there is room for others", 40_000, FaultKind::ClientStalled, 60..62),
    ];
    on_a_core(async {
        for (what, sent, expected, seconds) in cases {
            let room = Arc::new(MemoryBudget::new(100_000));
            let tls = UpstreamTls::load(SystemRoots::Ignored, &[]).unwrap();
            let unhealthy = watch::channel(Arc::default()).1;
            let signer = tls.signer(tokio::runtime::Handle::current());
            let upstreams = Upstreams::sharing(UpstreamSettings::default(), tls, Arc::clone(&room), unhealthy, signer);
            let (incoming, mut client) = client_body(&format!("content-length: {}", sent + 1)).await;
            client.write_all(&vec![b'x'; sent]).await.unwrap();
            let mut body = RequestBody::stream(incoming, u64::MAX, None).unwrap();
            let mut held = std::pin::pin!(upstreams.hold(&mut body, u64::MAX));
            tokio::select! {
                biased;
                held = &mut held => panic!("{what}: {held:?}"),
                () = until("it has taken its room", || room.taken() >= sent as u64) => {}
            }
            let began = now();
            let fault = passing_time(held).await.unwrap_err();
            assert_eq!(fault.kind, expected, "{what}");
            assert!(seconds.contains(&(now() - began).as_secs()), "{what}: {:?}", now() - began);
            assert_eq!(room.taken(), 0, "{what}");
        }
    });
}

#[test]
fn an_upload_that_pauses_or_takes_too_long_streams_from_its_start() {
    on_a_core(async {
        for (interval_s, expected_s) in [(60, 30..=35), (20, 300..=325)] {
            let upstreams = upstreams();
            let (incoming, mut client) = client_body("content-length: 100").await;
            let mut body = RequestBody::stream(incoming, u64::MAX, None).unwrap();
            let mut unsent = 0..100;
            let drip = async {
                for byte in &mut unsent {
                    client.write_u8(byte).await.unwrap();
                    tokio::time::sleep(Duration::from_secs(interval_s)).await;
                }
            };
            let began = now();
            let limit = tokio::select! {
                biased;
                limit = upstreams.buffer_upload(&mut body) => limit.unwrap(),
                () = passing_time(drip) => panic!("the whole upload was buffered"),
            };
            assert_eq!(limit, Some(UploadLimit::Time));
            let waited_s = (now() - began).as_secs();
            assert!(expected_s.contains(&waited_s), "{waited_s} s");
            client.write_all(&Vec::from_iter(unsent)).await.unwrap();
            assert_eq!(body.exact_len(), Some(100));
            assert_eq!(upstreams.hold(&mut body, 100).await.unwrap(), Vec::from_iter(0..100));
        }
    });
}

#[test]
fn an_upload_of_unknown_length_gets_a_length_after_a_pause_or_fails() {
    on_a_core(async {
        for (pause_s, expected) in [(33, Ok(Some(7))), (200, Err(FaultKind::ClientStalled))] {
            let directory = tempfile::tempdir().unwrap();
            let upstreams = upstreams().with_upload_spool(Arc::new(UploadSpool::new(directory.path().into(), 0, 1)));
            let (incoming, mut client) = client_body("transfer-encoding: chunked").await;
            let mut body = RequestBody::stream(incoming, u64::MAX, None).unwrap();
            let send = async {
                client.write_all(b"3\r\nabc\r\n").await.unwrap();
                tokio::time::sleep(Duration::from_secs(pause_s)).await;
                client.write_all(b"4\r\ndefg\r\n0\r\n\r\n").await.unwrap();
                tokio::time::sleep(Duration::from_secs(pause_s)).await;
            };
            let buffered = tokio::select! {
                biased;
                buffered = upstreams.buffer_upload(&mut body) => buffered,
                () = passing_time(send) => panic!("the upload neither ended nor failed"),
            };
            assert_eq!(buffered.map(|_| body.exact_len()).map_err(|fault| fault.kind), expected);
            if expected.is_ok() {
                assert_eq!(upstreams.hold(&mut body, 100).await.unwrap(), "abcdefg");
            }
        }
    });
}
