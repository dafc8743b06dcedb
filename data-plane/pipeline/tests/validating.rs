//! Tests request validators in the pipeline: which requests they reject, and with which messages.

use std::sync::Arc;

use crate::fixture::{Api, Board, Rows, mock, stage};
use crate::rig::{HOST, Rig, on_a_core};
use http::Request;
use http_body_util::BodyExt as _;
use sluice_integrate::RequestBody;

const PET: &str = r#"{"type":"object","required":["name"],"properties":{"name":{"type":"string","maxLength":3}}}"#;

fn board(api: &Api) -> Arc<Board> {
    Board::of(Rows::default().deploy(api, stage()))
}

fn pets() -> Api {
    let parameters = ["querystring.page", "querystring.limit", "header.X-Token", "path.id"];
    Api::new("pets")
        .model("Pet", PET)
        .method("GET", "/pets/{id}", mock("200", "listed"))
        .validated(&parameters, &[])
        .method("POST", "/pets", mock("200", "made"))
        .validated(&[], &[("application/json", "Pet")])
        .method("PUT", "/pets", mock("200", "put"))
        .validated(&["querystring.id"], &[("$default", "Pet")])
}

/// Sends a request and returns the status, error type and body of the response.
async fn send(rig: &Rig, target: &str, headers: &[(&str, &str)], body: &str) -> (u16, Option<String>, String) {
    let (verb, target) = target.split_once(' ').unwrap();
    let mut request = Request::builder().method(verb).uri(target).header("host", HOST);
    for (name, value) in headers {
        request = request.header(*name, value.as_bytes());
    }
    let response = rig.send(request, Ok(RequestBody::full(body.to_owned().into()))).await;
    let status = response.status().as_u16();
    let kind = response.headers().get("x-amzn-errortype").map(|kind| kind.to_str().unwrap().to_owned());
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, kind, String::from_utf8(body.to_vec()).unwrap())
}

fn refused(body: &str) -> (u16, Option<String>, String) {
    (400, Some("BadRequestException".into()), body.to_owned())
}

fn passed(body: &str) -> (u16, Option<String>, String) {
    (200, None, body.to_owned())
}

#[test]
fn missing_or_blank_required_parameters_are_rejected() {
    on_a_core(async || {
        let rig = Rig::new(board(&pets()));
        let token = [("x-token", "t")];
        let missing =
            |names: &str| refused(&format!(r#"{{"message": "Missing required request parameters: [{names}]"}}"#));
        assert_eq!(send(&rig, "GET /dev/pets/1?page=1&limit=2", &token, "").await, passed("listed"));
        assert_eq!(send(&rig, "GET /dev/pets/1?page=1&limit=&limit=2", &token, "").await, passed("listed"));
        assert_eq!(send(&rig, "GET /dev/pets/1?page=1&limit=%20", &token, "").await, missing("limit"));
        assert_eq!(send(&rig, "GET /dev/pets/1?limit=1&page", &[("x-token", "t")], "").await, missing("page"));
        assert_eq!(send(&rig, "GET /dev/pets/1?page=1&limit=2&x-token=t", &[], "").await, missing("X-Token"));
        let all = send(&rig, "GET /dev/pets/1", &[], "").await;
        for name in ["page", "limit", "X-Token"] {
            assert!(all.2.contains(name), "{name} in {}", all.2);
        }
        assert!(!all.2.contains("id"), "{}", all.2);
    });
}

#[test]
fn bodies_have_the_model_of_their_content_type() {
    on_a_core(async || {
        let rig = Rig::new(board(&pets()));
        let invalid = refused(r#"{"message": "Invalid request body"}"#);
        let xml = [("content-type", "application/xml")];
        let json = [("content-type", "application/json; charset=utf-8")];
        assert_eq!(send(&rig, "POST /dev/pets", &[], r#"{"name":"Rex"}"#).await, passed("made"));
        assert_eq!(send(&rig, "POST /dev/pets", &json, "{}").await, invalid);
        assert_eq!(send(&rig, "POST /dev/pets", &[], "").await, invalid, "no body is no object");
        assert_eq!(send(&rig, "POST /dev/pets", &xml, "{}").await.0, 415, "no model: it reached the integration");
        assert_eq!(send(&rig, "PUT /dev/pets?id=1", &xml, "{}").await, invalid, "$default is for all others");
        let parameters_first = refused(r#"{"message": "Missing required request parameters: [id]"}"#);
        assert_eq!(send(&rig, "PUT /dev/pets", &xml, "{}").await, parameters_first);
    });
}

#[test]
fn large_bodies_are_validated_like_small_ones() {
    on_a_core(async || {
        let rig = Rig::new(board(&pets()));
        let filling = "0,".repeat(100_000);
        let body = |name: &str| format!(r#"{{"more":[{filling}0],"name":"{name}"}}"#);
        assert_eq!(send(&rig, "POST /dev/pets", &[], &body("Rex")).await, passed("made"));
        assert_eq!(send(&rig, "POST /dev/pets", &[], &body("Rexy")).await.0, 400);
    });
}

#[test]
fn gateway_responses_include_validation_errors() {
    on_a_core(async || {
        let own = r#"{"type":"$context.error.responseType","said":$context.error.messageString,"errors":"$context.error.validationErrorString"}"#;
        let api = pets().gateway_response("BAD_REQUEST_BODY", Some("422"), &[], own).gateway_response(
            "BAD_REQUEST_PARAMETERS",
            None,
            &[],
            own,
        );
        let rig = Rig::new(board(&api));
        let (status, _, body) = send(&rig, "POST /dev/pets", &[], r#"{"name":"Zoé\n"}"#).await;
        let expect = r#"{"type":"BAD_REQUEST_BODY","said":"Invalid request body","errors":"[string \"Zo\u00E9\n\" is too long (length: 4, maximum allowed: 3)]"}"#;
        assert_eq!((status, body.as_str()), (422, expect));
        let (status, _, body) = send(&rig, "PUT /dev/pets", &[], "{}").await;
        let expect =
            r#"{"type":"BAD_REQUEST_PARAMETERS","said":"Missing required request parameters: [id]","errors":"[id]"}"#;
        assert_eq!((status, body.as_str()), (400, expect));
        assert_eq!(send(&rig, "GET /dev/nothing", &[], "").await.0, 403);
    });
}
