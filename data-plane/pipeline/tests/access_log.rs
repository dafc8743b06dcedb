//! Tests the access log lines of successful, rejected and failed requests.

use std::collections::BTreeMap;

use crate::fixture::{Api, Board, Rows, logged, mock, proxy};
use crate::rig::{HOST, Rig, on_a_core};
use http_body_util::BodyExt as _;
use sluice_integrate::RequestBody;

const KEY: &str = "enabled-key-000000000";
/// Every variable that AWS documents.
const VARIABLES: &str = include_str!("../../../common/compile/src/stage/access_log/variables.txt");

fn rig(format: &str) -> Rig {
    let api = Api::new("pets").keyed_method("GET", "/pets/{id}", mock("200", "pet")).method(
        "GET",
        "/refused",
        proxy("http://127.0.0.1:1/"),
    );
    let mut rows = Rows::default();
    rows.deploy(&api, logged(format));
    rows.plan("plan", &[("pets", "dev")], Some((0.001, 1))).key("k1", KEY, true, &["plan"]);
    Rig::new(Board::of(&rows))
}

/// Sends a request, reads the whole response, and returns the request ID.
async fn send(rig: &Rig, path: &str, headers: &[(&str, &str)]) -> String {
    let request = http::Request::get(path).header("host", HOST);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, value.as_bytes()));
    let (head, body) = rig.send(request, Ok(RequestBody::empty())).await.into_parts();
    body.collect().await.unwrap();
    head.headers["x-amzn-requestid"].to_str().unwrap().to_owned()
}

#[test]
fn every_variable_of_aws_has_its_value_or_a_hyphen() {
    on_a_core(async || {
        let names: Vec<&str> = VARIABLES.lines().filter(|line| !line.starts_with('#')).collect();
        let format = names.iter().map(|name| format!("$context.{name}|")).collect::<String>();
        let rig = rig(&format);
        let id = send(&rig, "/dev/pets/a%20b?q=1", &[("x-api-key", KEY), ("user-agent", "say \"hi\"|")]).await;
        let lines = rig.logged();
        let line = lines[0].replace("\\\"|", "\\\"/");
        let found: BTreeMap<&str, &str> = names.iter().copied().zip(line.split('|')).collect();
        let mut expected: BTreeMap<&str, &str> = names.iter().map(|name| (*name, "-")).collect();
        expected.extend([
            ("accountId", "000000000000"),
            ("apiId", "pets"),
            ("domainName", HOST),
            ("domainPrefix", "pets"),
            ("error.messageString", "\"-\""),
            ("httpMethod", "GET"),
            ("identity.apiKey", KEY),
            ("identity.apiKeyId", "k1"),
            ("identity.sourceIp", "127.0.0.1"),
            ("identity.userAgent", "say\\x20\\\"hi\\\"/"),
            ("integration.integrationStatus", "200"),
            ("integration.status", "200"),
            ("integrationStatus", "200"),
            ("path", "/dev/pets/a%20b"),
            ("protocol", "HTTP/1.1"),
            ("requestId", &id),
            ("resourcePath", "/pets/{id}"),
            ("responseLength", "3"),
            ("stage", "dev"),
            ("status", "200"),
        ]);
        for (name, value) in &found {
            match *name {
                "integration.latency" | "integrationLatency" | "responseLatency" | "requestTimeEpoch" => {
                    assert!(value.parse::<u64>().is_ok(), "{name}: {value}");
                }
                "requestTime" => assert!(value.ends_with(" +0000"), "{value}"),
                "extendedRequestId" => assert_eq!(value.len(), 16, "{value}"),
                // The fixture generates these IDs.
                "deploymentId" | "resourceId" => assert_ne!(*value, "-", "{name}"),
                name => assert_eq!(*value, expected[name], "{name}"),
            }
        }
        assert_eq!((lines.len(), found.len()), (1, names.len()));
    });
}

#[test]
fn rejected_and_failed_requests_are_logged() {
    on_a_core(async || {
        let rig = rig(
            "$context.status $context.resourcePath $context.error.responseType $context.error.messageString $context.integration.status",
        );
        for (path, key, expect) in [
            ("/dev/none", None, r#"403 - MISSING_AUTHENTICATION_TOKEN "Missing Authentication Token" -"#),
            ("/dev/pets/1", None, r#"403 /pets/{id} INVALID_API_KEY "Forbidden" -"#),
            ("/dev/pets/1", Some(KEY), r#"200 /pets/{id} - "-" 200"#),
            ("/dev/pets/1", Some(KEY), r#"429 /pets/{id} THROTTLED "Too Many Requests" -"#),
            ("/dev/refused", None, r#"504 /refused INTEGRATION_FAILURE "Network error communicating with endpoint" -"#),
        ] {
            let key = key.map(|key| ("x-api-key", key));
            send(&rig, path, key.as_slice()).await;
            assert_eq!(rig.logged(), [expect], "{path}");
        }
        let too_large = sluice_integrate::Fault::before_sending(sluice_integrate::FaultKind::BodyTooLarge, "");
        drop(rig.send(http::Request::get("/dev/refused").header("host", HOST), Err(too_large)).await);
        assert_eq!(
            rig.logged(),
            [r#"413 /refused - "Request Too Long" -"#],
            "it was not read, but where it went is known"
        );
        send(&rig, "/nowhere/pets", &[]).await;
        assert_eq!(rig.logged(), [""; 0], "a request that reaches no stage has no format");
    });
}

#[test]
fn a_json_format_gives_json_whatever_a_client_sends() {
    on_a_core(async || {
        let rig = rig(
            r#"{"id":"$context.requestId","status":$context.status,"agent":$context.identity.userAgent,"same":"$context.identity.userAgent","error":$context.error.messageString,"none":$context.xrayTraceId}"#,
        );
        let agent = r#"x","status":999,"a":"\"#;
        let id = send(&rig, "/dev/none", &[("user-agent", agent)]).await;
        let line: serde_json::Value = serde_json::from_str(&rig.logged()[0]).unwrap();
        let expect = serde_json::json!({"id": id, "status": 403, "agent": agent, "same": agent,
            "error": "Missing Authentication Token", "none": "-"});
        assert_eq!(line, expect);
    });
}

/// Parses the lines as CSV and returns the columns of each.
fn columns(lines: &[String]) -> Vec<Vec<String>> {
    let text = lines.join("\n");
    let mut reader = csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(text.as_bytes());
    reader.deserialize().map(Result::unwrap).collect()
}

#[test]
fn a_client_forges_no_column_of_csv_with_or_without_quotes() {
    on_a_core(async || {
        for format in [
            "$context.identity.userAgent,$context.status,$context.stage",
            "\"$context.identity.userAgent\", \"$context.status\", \"$context.stage\"",
        ] {
            let rig = rig(format);
            let agents = [r#"x","200",""#, "x, 200,", r#"""#, r#"a\""#, "é, ü", "", "Mozilla/5.0 (X11; Linux x86_64)"];
            for agent in agents {
                send(&rig, "/dev/none", &[("user-agent", agent)]).await;
            }
            let expected = agents.map(|agent| vec![agent.to_owned(), "403".to_owned(), "dev".to_owned()]);
            let lines = rig.logged();
            assert_eq!(columns(&lines), expected, "{format}: {lines:#?}");
        }
    });
}

#[test]
fn a_client_cannot_put_a_spreadsheet_formula_into_csv() {
    on_a_core(async || {
        let rig = rig(r#"$context.identity.userAgent,"$context.identity.userAgent",$context.identity.user"#);
        let agents = [("=SUM(1,2)", "'=SUM(1,2)"), ("@a", "'@a"), ("-2+3", "'-2+3"), ("-2.5", "-2.5")];
        for (agent, _) in agents {
            send(&rig, "/dev/none", &[("user-agent", agent)]).await;
        }
        assert_eq!(columns(&rig.logged()), agents.map(|(_, cell)| [cell, cell, "-"]));
    });
}

#[test]
fn a_client_forges_no_column_of_clf_with_or_without_quotes() {
    on_a_core(async || {
        let rig =
            rig(r#"$context.identity.userAgent [$context.requestTime]"$context.identity.userAgent" $context.status"#);
        for (agent, word, text) in [
            (r#"x [now]"y" 200"#, r#"x\x20[now]\"y\"\x20200"#, r#"x [now]\"y\" 200"#),
            (r"\", r"\\", r"\\"),
            ("é", r"\xc3\xa9", r"\xc3\xa9"),
            ("", "-", ""),
        ] {
            send(&rig, "/dev/none", &[("user-agent", agent)]).await;
            let line = &rig.logged()[0];
            assert!(
                line.starts_with(&format!("{word} [")) && line.ends_with(&format!("+0000]\"{text}\" 403")),
                "{line}"
            );
        }
    });
}
