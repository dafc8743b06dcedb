//! Tests what the gateway reports for finished requests: metrics events, and the metadata of access log lines.

use crate::fixture::{Api, Board, Rows, logged, mock, proxy};
use crate::rig::{HOST, Rig, on_a_core};
use http_body_util::BodyExt as _;
use sluice_integrate::RequestBody;
use sluice_pipeline::Events;
use sluice_pipeline::tally::ThrottledBy;

const KEY: &str = "enabled-key-000000000";

fn rig() -> Rig {
    let api = Api::new("pets").keyed_method("GET", "/pets/{id}", mock("200", "pet")).method(
        "ANY",
        "/refused",
        proxy("http://127.0.0.1:1/"),
    );
    let mut rows = Rows::default();
    rows.deploy(&api, logged("$context.requestId $context.status"));
    rows.plan("plan", &[("pets", "dev")], Some((0.001, 1))).key("k1", KEY, true, &["plan"]);
    Rig::new(Board::of(&rows))
}

async fn send(rig: &Rig, path: &str, headers: &[(&str, &str)]) -> String {
    let request = http::Request::get(path).header("host", HOST);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, value.as_bytes()));
    let (head, body) = rig.send(request, Ok(RequestBody::empty())).await.into_parts();
    body.collect().await.unwrap();
    head.headers["x-amzn-requestid"].to_str().unwrap().to_owned()
}

/// Formats each event as text with its route, outcome and caller.
fn describe(events: &Events) -> Vec<String> {
    let lines = events.events.iter().map(|event| {
        let series = &events.series[event.series as usize];
        let stage = series.stage.as_ref().map_or("-".to_owned(), |(api, stage)| format!("{api}/{stage}"));
        let method = series.method.as_ref();
        let method = method.map_or("-".to_owned(), |method| format!("{} {}", method.verb, method.resource.path));
        let status = event.status.map_or(0, |status| status.as_u16());
        let key = event.key_id.map(|key| key.as_str().to_owned()).unwrap_or_default();
        assert_eq!(event.integration_latency.is_some(), [200, 504].contains(&status));
        assert_eq!(event.throttled == Some(ThrottledBy::Plan), status == 429);
        format!("{stage} {method} {status} {key}").trim_end().to_owned()
    });
    lines.collect()
}

#[test]
fn each_request_is_one_event_and_each_series_is_named_once() {
    on_a_core(async || {
        let rig = rig();
        let key = [("x-api-key", KEY)];
        for (path, headers) in [
            ("/nowhere", &[][..]),
            ("/dev/none", &[]),
            ("/dev/pets/1", &[]),
            ("/dev/pets/2", &key),
            ("/dev/pets/3", &key),
            ("/dev/refused", &[]),
        ] {
            send(&rig, path, headers).await;
        }
        let counted = rig.counted();
        let expect = [
            "- - 403",
            "pets/dev - 403",
            "pets/dev GET /pets/{id} 403",
            "pets/dev GET /pets/{id} 200 k1",
            "pets/dev GET /pets/{id} 429 k1",
            "pets/dev ANY /refused 504",
        ];
        assert_eq!(counted.iter().map(describe).collect::<Vec<_>>(), [expect]);
        assert_eq!(counted[0].series.len(), 4);
        send(&rig, "/dev/pets/1", &[]).await;
        assert_eq!(describe(&rig.counted()[0]), ["pets/dev GET /pets/{id} 403"], "named anew in the next batch");
        assert!(rig.counted().is_empty());
    });
}

#[test]
fn line_metadata_has_the_request_id_status_and_time() {
    on_a_core(async || {
        let rig = rig();
        let mut sent = Vec::new();
        for path in ["/dev/none", "/dev/refused", "/dev/none"] {
            sent.push(send(&rig, path, &[]).await);
        }
        assert!(sent.is_sorted_by_key(|id| &id[..13]), "ids begin with their time: {sent:?}");
        let batches = rig.batches();
        let [batch] = &batches[..] else { panic!("one batch: {batches:?}") };
        assert_eq!(batch.stages, [("pets".into(), "dev".into())]);
        let mut rest = &batch.text[..];
        for (head, id) in batch.heads.iter().zip(&sent) {
            let (line, after) = rest.split_at(head.bytes as usize);
            rest = after;
            let status = head.status.unwrap().as_u16();
            assert_eq!(std::str::from_utf8(line).unwrap(), format!("{id} {status}\n"));
            assert_eq!(uuid::Uuid::from_u128(head.request_id).to_string(), *id);
            // The first 48 bits of the ID are the arrival time.
            let came_ms = u64::try_from(head.request_id >> 80).unwrap();
            assert!((came_ms..came_ms + 60_000).contains(&head.time_ms), "{head:?}");
        }
        assert!(rest.is_empty() && batch.lines() == 3);
    });
}
