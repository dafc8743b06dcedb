//! Tests of which routes are listed as public.

use super::*;

#[test]
fn a_route_is_public_if_no_guard_stops_a_stranger() {
    let public = |api: Object| public_routes(vec![api]);
    assert_eq!(public(routes(json!({"GET /a": {}, "GET /b": key(), "GET /c": iam()}))), ["GET /a"]);
    assert_eq!(public(with_policy("/admin*", "10.0.0.0/8")), ["GET /pets"]);
    assert_eq!(public(with_policy("/admin*", "0.0.0.0/0")), ["GET /admin", "GET /pets"]);
    assert_eq!(public(with_settings(json!({"disableExecuteApiEndpoint": true}))), [""; 0]);
    for (condition, is_public) in [
        (json!({"DateLessThan": {"aws:CurrentTime": "2030-01-01T00:00:00Z"}}), true),
        (json!({"DateGreaterThan": {"aws:CurrentTime": "2030-01-01T00:00:00Z"}}), false),
        (json!({"StringLike": {"aws:UserAgent": "curl*", "aws:Referer": "https://shop.example/*"}}), true),
        (json!({"StringEquals": {"aws:RequestedRegion": "us-east-1"}}), true),
        (json!({"IpAddress": {"aws:SourceIp": "::/0"}}), true),
        (json!({"IpAddress": {"aws:SourceIp": "2001:db8::/32"}}), false),
    ] {
        let statement =
            json!({"Effect": "Allow", "Principal": "*", "Action": "*", "Resource": "*", "Condition": condition});
        let api = with_settings(json!({"policy": json!({"Statement": statement}).to_string()}));
        assert_eq!(!public(api).is_empty(), is_public, "{condition}");
    }
}

#[test]
fn a_route_is_public_through_a_denys_exception_or_a_forwarded_address() {
    let policy = policy(json!({"NotResource": "execute-api:/*/GET/public/*"}));
    assert_eq!(public_routes(vec![api(json!({"ANY /{p+}": {}}), json!({"policy": policy}))]), ["ANY /{p+}"]);

    let forwarded = json!({"HeaderName": "X-Forwarded-For", "FallbackBehavior": "NO_MATCH", "Position": "FIRST"});
    for (reference, count) in [(json!({}), 0), (json!({"IPSetForwardedIPConfig": forwarded}), 2)] {
        let statement = json!({"IPSetReferenceStatement": merged(json!({"ARN": "office"}), reference)});
        let rule = json!({"Name": "office", "Priority": 1, "Statement": statement, "Action": {"Allow": {}}});
        let objects = vec![
            object("IpSet", "office", &json!({"addresses": ["10.0.0.0/8"]})),
            object("WebAcl", "front", &json!({"defaultAction": {"Block": {}}, "rules": [rule]})),
            with_settings(json!({"stages": {"prod": {"deploy": true, "webAclArn": "front"}}})),
        ];
        assert_eq!(public_routes(objects).len(), count);
    }
}
