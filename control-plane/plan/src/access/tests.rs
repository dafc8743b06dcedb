use serde_json::{Value, json};
use sluice_proto::{
    admin::Object,
    model::{CanarySettings, Kind},
    raft::Table,
};

use super::*;
use crate::{
    document::read,
    testing::{TestCluster, deploy_canary, new_cluster, patch},
};

mod listed_routes;

const NOW_MS: u64 = 1_800_000_000_000;
const ISSUER: &str = "https://login.example.test";

fn object(kind: &str, name: &str, spec: &Value) -> Object {
    Object { kind: kind.into(), name: name.into(), spec_json: spec.to_string(), ..Object::default() }
}

fn merged(mut base: Value, further: Value) -> Value {
    base.as_object_mut().unwrap().extend(further.as_object().unwrap().clone());
    base
}

/// A REST API that is deployed to `prod`. `routes` has the settings of each method by its name, such as `GET /pets`.
fn api(routes: Value, settings: Value) -> Object {
    let mut resources = json!({});
    for (name, method) in routes.as_object().unwrap() {
        let (verb, path) = name.split_once(' ').unwrap();
        resources[path]["methods"][verb] = merged(json!({"methodIntegration": {"type": "MOCK"}}), method.clone());
    }
    object("RestApi", "pets", &merged(json!({"resources": resources, "stages": {"prod": {"deploy": true}}}), settings))
}

fn routes(routes: Value) -> Object {
    api(routes, json!({}))
}

fn with_settings(settings: Value) -> Object {
    api(json!({"GET /pets": {}, "GET /admin": {}}), settings)
}

fn key() -> Value {
    json!({"apiKeyRequired": true})
}

fn iam() -> Value {
    json!({"authorizationType": "AWS_IAM"})
}

fn with_jwt(issuer: &str, scopes: &[&str]) -> Object {
    let authorizer = json!({
        "type": "JWT",
        "identitySource": ["$request.header.Authorization"],
        "jwtConfiguration": {"issuer": issuer, "audience": ["pets"]},
    });
    let integration = json!({"integrationType": "HTTP_PROXY", "integrationUri": "http://192.0.2.1"});
    let spec = json!({
        "routes": {"GET /pets": {"integration": integration, "authorizer": "users", "authorizationScopes": scopes}},
        "authorizers": {"users": authorizer},
        "stages": {"prod": {"autoDeploy": true}},
    });
    object("HttpApi", "pets", &spec)
}

/// A policy that denies `path` to everyone outside `network`.
fn with_policy(path: &str, network: &str) -> Object {
    let statement = |effect: &str, resource: String| json!({"Effect": effect, "Principal": "*", "Action": "execute-api:Invoke", "Resource": resource});
    let outside = json!({"Condition": {"NotIpAddress": {"aws:SourceIp": network}}});
    let statements = [
        statement("Allow", "execute-api:/*".into()),
        merged(statement("Deny", format!("execute-api:/*/*{path}")), outside),
    ];
    with_settings(json!({"policy": json!({"Version": "2012-10-17", "Statement": statements}).to_string()}))
}

fn apply(cluster: &TestCluster, objects: Vec<Object>) -> Vec<Weakening> {
    let before = cluster.view();
    let planned = cluster.apply(objects).unwrap();
    let after = cluster.view();
    let comparison = Comparison::new(&before, &after, &cluster.tools.guards, NOW_MS, &|_| true);
    review(comparison, &ChangedObjects::from_rows(&planned.rows))
}

/// Returns the messages of the change from `old` to `new`.
fn warnings<const OLD: usize, const NEW: usize>(old: [Object; OLD], new: [Object; NEW]) -> Vec<String> {
    let cluster = new_cluster();
    assert_eq!(apply(&cluster, old.into()), [], "a first deployment is not a warning");
    apply(&cluster, new.into()).iter().map(|found| found.to_warning().message).collect()
}

#[test]
fn a_removed_guard_gives_one_warning_with_its_routes() {
    let old = routes(json!({"GET /a": key(), "GET /b": key(), "GET /c": key(), "GET /d": iam()}));
    let new = routes(json!({"GET /a": {}, "GET /b": {}, "GET /c": key(), "GET /d": {}}));
    let expected = [
        "this change removes the API key requirement from stage prod of API pets: GET /a, GET /b",
        "this change removes IAM authorization from stage prod of API pets: GET /d",
    ];
    assert_eq!(warnings([old.clone()], [new.clone()]), expected);
    assert_eq!(warnings([new], [old]), [""; 0]);
}

#[test]
fn a_route_is_compared_with_the_routes_that_take_its_requests() {
    let opened = |old: Value, new: Value| warnings([routes(old)], [routes(new)]).concat();
    let beside_catch_all = json!({"GET /admin": key(), "ANY /{proxy+}": {}});
    assert!(opened(beside_catch_all, json!({"ANY /{proxy+}": {}})).ends_with(": GET /admin"));
    let below_catch_all = json!({"ANY /{proxy+}": key(), "GET /": {}, "GET /new": {}});
    assert!(opened(json!({"ANY /{proxy+}": key(), "GET /": {}}), below_catch_all).ends_with(": GET /new"));
    assert!(opened(json!({"GET /pets/{id}": key()}), json!({"GET /pets/{name}": {}})).contains("API key"));
    assert_eq!(opened(json!({"GET /admin": key(), "GET /pets": {}}), json!({"GET /pets": {}})), "");
    assert_eq!(opened(json!({"GET /pets/{id}": key()}), json!({"GET /pets/{name}": key()})), "");
}

#[test]
fn a_new_open_route_warns_only_if_all_others_have_a_guard() {
    let added =
        |old: Value, name: &str| warnings([routes(old.clone())], [routes(merged(old, json!({name: {}})))]).concat();
    assert!(added(json!({"GET /a": key(), "GET /b": iam()}), "GET /new").ends_with("all have one: GET /new"));
    assert_eq!(added(json!({"GET /a": key(), "GET /b": {}}), "GET /new"), "");
    assert_eq!(added(json!({"GET /a": key()}), "OPTIONS /a"), "");
}

#[test]
fn a_preflight_route_that_gets_a_backend_is_a_new_route() {
    let proxy = json!({"methodIntegration": {"type": "HTTP_PROXY", "httpMethod": "ANY", "uri": "http://192.0.2.1"}});
    for others in [json!({"ANY /a": key(), "GET /open": {}}), json!({"GET /a": key()})] {
        let [old, new] =
            [json!({}), proxy.clone()].map(|options| merged(others.clone(), json!({"OPTIONS /a": options})));
        assert!(warnings([routes(old)], [routes(new)]).concat().ends_with(": OPTIONS /a"), "{others}");
    }
}

#[test]
fn a_value_from_the_callers_identity_warns_if_the_client_can_now_set_it() {
    let with = |default: Option<&str>, own: Option<&str>| {
        let mut integration = json!({"type": "HTTP_PROXY", "httpMethod": "GET", "uri": "http://192.0.2.1"});
        if let Some(source) = own {
            integration["requestParameters"] = json!({"integration.request.header.x-user": source});
        }
        let method = json!({"methodIntegration": integration, "requestParameters": {"method.request.header.a": false}});
        let defaults = default.map_or(json!({}), |value| json!({"requestHeaders": {"X-User": value}}));
        api(json!({"GET /a": method}), json!({"defaults": defaults}))
    };
    let by_default = with(Some("$context.identity.caller"), None);
    let by_route = with(None, Some("context.identity.caller"));
    let overridden = with(Some("$context.identity.caller"), Some("method.request.header.a"));
    for (old, new, is_opened) in [
        (&by_default, &by_route, false),
        (&by_route, &with(None, Some("'fixed'")), false),
        (&by_default, &with(None, None), true),
        (&by_route, &with(None, None), true),
        (&by_default, &overridden, true),
    ] {
        let found = warnings([old.clone()], [new.clone()]).concat();
        assert_eq!(found.contains("lets clients set the header x-user"), is_opened, "{new:?}");
    }

    let http_api = |parameters: Value| {
        let integration = json!({"integrationType": "HTTP_PROXY", "integrationUri": "http://192.0.2.1", "requestParameters": parameters});
        object("HttpApi", "pets", &json!({"routes": {"GET /a": {"integration": integration}}}))
    };
    let [old, new] =
        ["overwrite", "append"].map(|action| json!({format!("{action}:querystring.ip"): "$context.identity.sourceIp"}));
    assert!(warnings([http_api(old)], [http_api(new)]).concat().contains("query parameter ip"));
}

#[test]
fn a_counted_rule_group_does_not_replace_a_blocking_rule() {
    let statement = json!({"GeoMatchStatement": {"CountryCodes": ["AQ"]}});
    let block = json!({"Name": "block", "Priority": 2, "Statement": statement, "Action": {"Block": {}}});
    let reference = json!({"RuleGroupReferenceStatement": {"ARN": "group"}});
    let counted = json!({"Name": "group", "Priority": 1, "Statement": reference, "OverrideAction": {"Count": {}}});
    let group = object("RuleGroup", "group", &json!({"capacity": 50, "rules": [block]}));
    let acl = |rules: Value| object("WebAcl", "edge", &json!({"defaultAction": {"Allow": {}}, "rules": rules}));
    let protected = with_settings(json!({"stages": {"prod": {"deploy": true, "webAclArn": "edge"}}}));
    let found = warnings([group, acl(json!([counted, block])), protected], [acl(json!([counted]))]);
    assert!(found.concat().contains("web ACL edge"), "{found:?}");
}

#[test]
fn the_warning_about_a_web_acl_has_another_id_if_it_is_weakened_further() {
    let statement = json!({"GeoMatchStatement": {"CountryCodes": ["AQ"]}});
    let block = json!([{"Name": "block", "Priority": 1, "Statement": statement, "Action": {"Block": {}}}]);
    let acl =
        |action: &str, rules: &Value| object("WebAcl", "edge", &json!({"defaultAction": {action: {}}, "rules": rules}));
    let id = |rules: &Value| {
        let cluster = new_cluster();
        let protected = with_settings(json!({"stages": {"prod": {"deploy": true, "webAclArn": "edge"}}}));
        apply(&cluster, vec![acl("Block", &block), protected]);
        apply(&cluster, vec![acl("Allow", rules)])[0].id()
    };
    assert_eq!(id(&block), id(&block));
    assert_ne!(id(&block), id(&json!([])));
}

#[test]
fn a_lambda_authorizer_warns_if_its_results_are_cached_for_longer() {
    let with_ttl = |ttl: Option<i32>| {
        let function = "arn:aws:lambda:us-east-1:000000000000:function:login";
        let authorizer = json!({
            "type": "TOKEN",
            "authorizerUri": format!("arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/{function}/invocations"),
            "identitySource": "method.request.header.Authorization",
        });
        let authorizer = merged(authorizer, ttl.map_or(json!({}), |ttl| json!({"authorizerResultTtlInSeconds": ttl})));
        let route = json!({"authorizationType": "CUSTOM", "authorizer": "login"});
        api(json!({"GET /pets": route}), json!({"authorizers": {"login": authorizer}}))
    };
    for (old, new, is_longer) in
        [(Some(60), Some(61), true), (Some(0), None, true), (Some(60), Some(0), false), (None, Some(300), false)]
    {
        let function = object("Function", "login", &json!({"endpoint": "http://192.0.2.1"}));
        let found = warnings([function, with_ttl(old)], [with_ttl(new)]).concat();
        assert_eq!(found.contains("edits the cache TTL of authorizer login"), is_longer, "{old:?} {new:?}");
    }
}

#[test]
fn a_url_authorizer_warns_if_it_may_admit_more() {
    let with_url = |url: &str, headers: &[&str], ttl: i32| {
        let authorizer = json!({
            "type": "URL",
            "urlConfiguration": {"url": url, "responseHeaders": headers},
            "identitySource": "method.request.header.Cookie",
            "authorizerResultTtlInSeconds": ttl,
        });
        let route = json!({"authorizationType": "CUSTOM", "authorizer": "login"});
        api(json!({"GET /pets": route}), json!({"authorizers": {"login": authorizer}}))
    };
    let changed = |url, headers: &[&str], ttl| {
        warnings([with_url("http://192.0.2.1/a", &["X-User"], 5)], [with_url(url, headers, ttl)]).concat()
    };
    assert_eq!(changed("http://192.0.2.1/a", &["x-user", "X-Role"], 0), "");
    assert!(changed("http://192.0.2.1/b", &["X-User"], 5).contains("edits the URL of authorizer login"));
    assert!(changed("http://192.0.2.1/a", &["X-User"], 6).contains("edits the cache TTL of"));
    assert!(changed("http://192.0.2.1/a", &[], 5).contains("edits the response headers of"));
}

#[test]
fn a_weaker_default_warns_about_the_routes_that_it_covered() {
    let issuer = |url: &str| json!({"type": "JWT", "jwtConfiguration": {"issuer": url, "audience": ["pets"]}});
    let strict = json!({"authorizer": issuer(ISSUER), "authorizationScopes": ["read"]});
    let with_defaults = |defaults| api(json!({"GET /pets": {}, "GET /admin": iam()}), json!({"defaults": defaults}));
    let changed = |defaults: Value| warnings([with_defaults(strict.clone())], [with_defaults(defaults)]).concat();
    for (defaults, text) in [
        (json!({}), "removes"),
        (merged(strict.clone(), json!({"exceptions": {"authorizer": ["/pets", "/admin"]}})), "removes"),
        (json!({"authorizer": issuer(ISSUER)}), "tokens without a scope"),
        (merged(strict.clone(), json!({"authorizer": issuer("https://other.example.test")})), "the issuer"),
    ] {
        let message = changed(defaults);
        assert!(message.contains(text) && message.ends_with(": GET /pets"), "{message}");
    }
    assert_eq!(changed(merged(strict.clone(), key())), "");
    let without_defaults = routes(json!({"GET /pets": {}, "GET /admin": iam(), "GET /new": {}}));
    assert_eq!(warnings([with_defaults(strict)], [without_defaults]), [""; 0]);
}

#[test]
fn scopes_and_issuers_warn_only_if_they_admit_more() {
    let changed =
        |issuer, scopes: &[&str]| warnings([with_jwt(ISSUER, &["read", "admin"])], [with_jwt(issuer, scopes)]).concat();
    assert_eq!(changed(ISSUER, &["admin"]), "");
    assert!(changed(ISSUER, &[]).contains("tokens without a scope"));
    assert!(changed(ISSUER, &["read", "guest"]).contains("the scope guest"));
    assert!(changed("https://other.example.test", &["admin"]).contains("the issuer https://other.example.test"));
}

#[test]
fn a_policy_warns_about_the_routes_to_which_it_may_admit_more() {
    let changed = |new: Object| warnings([with_policy("/admin*", "10.0.0.0/16")], [new]).concat();
    assert_eq!(changed(with_policy("/admin*", "10.0.1.0/24")), "");
    assert_eq!(changed(with_policy("/*", "10.0.0.0/16")), "");
    assert!(changed(with_policy("/admin*", "10.0.0.0/8")).ends_with("which may admit more: GET /admin"));
    assert!(changed(with_settings(json!({}))).contains("removes the resource policy from"));
    assert_eq!(warnings([with_settings(json!({}))], [with_policy("/admin*", "10.0.0.0/16")]), [""; 0]);
}

#[test]
fn each_setting_of_the_whole_api_warns_in_one_direction() {
    for (strict, loose, text) in [
        (json!({"disableExecuteApiEndpoint": true}), json!({}), "opens the default endpoint"),
        (json!({}), json!({"relaxedChecks": ["head-as-get"]}), "turns off the check head-as-get"),
    ] {
        let found = warnings([with_settings(strict.clone())], [with_settings(loose.clone())]);
        assert!(
            found.len() == 1 && found[0].contains(text) && found[0].ends_with(": GET /admin, GET /pets"),
            "{found:?}"
        );
        assert_eq!(warnings([with_settings(loose)], [with_settings(strict)]), [""; 0]);
    }
}

#[test]
fn a_web_acl_warns_if_it_or_its_sets_block_less() {
    let set = |addresses: &[&str]| object("IpSet", "blocked", &json!({"addresses": addresses}));
    let rule = json!({
        "Name": "blocked",
        "Priority": 1,
        "Statement": {"IPSetReferenceStatement": {"ARN": "blocked"}},
        "Action": {"Block": {}},
    });
    let acl = |rules: &[&Value]| object("WebAcl", "front", &json!({"defaultAction": {"Allow": {}}, "rules": rules}));
    let protected = with_settings(json!({"stages": {"prod": {"deploy": true, "webAclArn": "front"}}}));
    let changed = |new: Object| warnings([set(&["192.0.2.1/32"]), acl(&[&rule]), protected.clone()], [new]).concat();
    assert_eq!(changed(set(&["192.0.2.1/32", "192.0.2.2/32"])), "");
    assert!(changed(set(&["192.0.2.2/32"])).contains("GET /admin on stage prod of API pets"));
    assert!(changed(acl(&[])).contains("edits the rules or sets of web ACL front"));
    assert!(changed(with_settings(json!({}))).contains("removes the web ACL from stage prod"));
}

#[test]
fn a_domains_requests_are_compared_with_the_stage_that_now_gets_them() {
    let protected = Object { name: "protected".into(), ..routes(json!({"GET /x": key(), "GET /admin/x": iam()})) };
    let open = Object { name: "open".into(), ..routes(json!({"ANY /{proxy+}": {}})) };
    let mapping = |base_path: &str, api: &str| json!({"basePath": base_path, "api": api, "stage": "prod"});
    let mapped = |name: &str, mappings: &[Value]| object("DomainName", name, &json!({"mappings": mappings}));
    let domain = |mappings: &[Value]| mapped("api.example.test", mappings);
    let changed = |old: Object, new: Object| warnings([protected.clone(), open.clone(), old], [new]);
    let root = [mapping("", "protected")];

    let unmapped = changed(domain(&[mapping("", "open"), mapping("v1", "protected")]), domain(&[mapping("", "open")]));
    assert_eq!(unmapped[1], "this change removes the API key requirement from api.example.test/v1: GET /v1/x");
    let below = changed(domain(&root), domain(&[mapping("", "protected"), mapping("admin", "open")]));
    assert_eq!(below, ["this change removes IAM authorization from api.example.test/admin: GET /admin/x"]);
    assert_eq!(changed(domain(&root), domain(&[mapping("", "protected"), mapping("shop", "open")])), [""; 0]);
    assert_eq!(changed(domain(&root), domain(&[])), [""; 0]);
    assert_eq!(changed(mapped("*.example.test", &root), domain(&[mapping("", "open")])).len(), 2);

    let spec = json!({"routeSelectionExpression": "$request.body.action", "stages": {"prod": {}}});
    let to_socket = [object("WebSocketApi", "chat", &spec), domain(&[mapping("", "chat")])];
    assert_eq!(warnings([protected.clone(), domain(&root)], to_socket), [""; 0]);

    let rule = json!({"priority": 1, "api": "open", "stage": "prod", "headers": [{"header": "X-Version", "valueGlob": "beta*"}]});
    let with_rule = json!({"mappings": root, "routingRules": [rule], "routingMode": "ROUTING_RULE_THEN_API_MAPPING"});
    let routed = changed(domain(&root), object("DomainName", "api.example.test", &with_rule));
    assert!(routed[1].ends_with("from api.example.test with x-version: beta*: GET /x"), "{routed:?}");
}

#[test]
fn enabling_a_key_warns_but_creating_one_does_not() {
    let key = |enabled: bool| object("ApiKey", "ann", &json!({"enabled": enabled}));
    assert!(warnings([key(false)], [key(true)]).concat().contains("makes the disabled API key ann"));
    assert_eq!(warnings([key(true)], [key(false)]), [""; 0]);
    assert_eq!(warnings([with_settings(json!({}))], [key(true)]), [""; 0]);
}

#[test]
fn an_id_depends_on_the_weakened_routes_and_not_on_the_cluster() {
    let id = |new: Value, spare_apis: usize| {
        let cluster = new_cluster();
        for index in 0..spare_apis {
            apply(&cluster, vec![Object { name: format!("spare{index}"), ..with_settings(json!({})) }]);
        }
        apply(&cluster, vec![routes(json!({"GET /a": key(), "GET /b": key()}))]);
        apply(&cluster, vec![routes(new)])[0].id()
    };
    let one = json!({"GET /a": {}, "GET /b": key()});
    assert_eq!(id(one.clone(), 0), id(one.clone(), 1));
    assert_ne!(id(one, 0), id(json!({"GET /a": {}, "GET /b": {}}), 0));
}

#[test]
fn a_review_reads_only_the_objects_of_the_change() {
    let cluster = new_cluster();
    apply(
        &cluster,
        vec![routes(json!({"GET /a": key()})), Object { name: "other".into(), ..routes(json!({"GET /a": key()})) }],
    );
    let planned = cluster.apply(vec![routes(json!({"GET /a": {}}))]).unwrap();
    let changed = ChangedObjects::from_rows(&planned.rows);
    let tables = [Table::RestApi, Table::Stage];
    let api_ids: Vec<&String> = tables.iter().flat_map(|table| changed.keys(*table)).map(|key| &key[0]).collect();
    assert_eq!(api_ids, [&planned.results[0].id; 2]);
}

#[test]
fn removing_a_stricter_canary_warns_if_it_took_every_request() {
    for (percent, expected) in [(100.0, 1), (50.0, 0)] {
        let cluster = new_cluster();
        let api_id = cluster.apply(vec![routes(json!({"GET /a": {}}))]).unwrap().results[0].id.clone();
        cluster.apply(vec![api(json!({"GET /a": key()}), json!({"stages": {}}))]).unwrap();
        cluster.done(deploy_canary(
            &api_id,
            "prod",
            CanarySettings { percent_traffic: Some(percent), ..CanarySettings::default() },
        ));
        let before = cluster.view();
        cluster.done(patch(Kind::Stage, &[&api_id, "prod"], &[("remove", "/canarySettings", "")]));
        let after = cluster.view();
        let comparison = Comparison::new(&before, &after, &cluster.tools.guards, NOW_MS, &|_| true);
        assert_eq!(review(comparison, &ChangedObjects::from_restored(&before, &after)).len(), expected);
    }
}

fn public_routes(objects: Vec<Object>) -> Vec<String> {
    let cluster = new_cluster();
    let api_id = cluster.apply(objects).unwrap().results.into_iter().find(|result| result.name == "pets").unwrap().id;
    let view = cluster.view();
    let stage = read::find(&view, &[api_id, "prod".into()]).unwrap().document;
    let listed = list_routes(&view, &cluster.tools.guards, &stage, NOW_MS);
    listed.into_iter().filter(|route| route.public).map(|route| route.route).collect()
}

fn policy(deny: Value) -> String {
    let all = json!({"Effect": "Allow", "Principal": "*", "Action": "*", "Resource": "*"});
    let deny = merged(json!({"Effect": "Deny", "Principal": "*", "Action": "*"}), deny);
    json!({"Statement": [all, deny]}).to_string()
}

fn domain(name: &str, stage: &str, settings: Value) -> Object {
    object("DomainName", name, &merged(json!({"mappings": [{"api": "pets", "stage": stage}]}), settings))
}

#[test]
fn a_private_domain_is_a_guard() {
    let closed = with_settings(json!({"disableExecuteApiEndpoint": true}));
    let private = |name| domain(name, "prod", json!({"endpointType": "PRIVATE"}));
    let changed = |new: Object| warnings([closed.clone(), private("a.example.test")], [new]).concat();
    assert!(changed(domain("a.example.test", "prod", json!({}))).contains("which was private"));
    assert!(changed(domain("b.example.test", "prod", json!({}))).contains("its other domains are private"));
    assert_eq!(changed(private("b.example.test")), "");
    assert_eq!(public_routes(vec![closed.clone(), private("a.example.test")]), [""; 0]);
}

#[test]
fn a_mapping_that_moves_warns_if_the_policy_names_a_stage() {
    for (resource, count) in [("execute-api:/prod/*", 1), ("execute-api:/*/GET/admin", 0)] {
        let stages = json!({"prod": {"deploy": true}, "dev": {"deploy": true}});
        let api = with_settings(json!({"policy": policy(json!({"Resource": resource})), "stages": stages}));
        let mapped = |stage| domain("a.example.test", stage, json!({}));
        assert_eq!(warnings([api, mapped("prod")], [mapped("dev")]).len(), count, "{resource}");
    }
}

#[test]
fn a_restore_compares_a_domain_that_it_deletes_with_the_wildcard() {
    let cluster = new_cluster();
    apply(&cluster, vec![routes(json!({"GET /a": {}})), domain("*.example.test", "prod", json!({}))]);
    let earlier = cluster.view();
    let guarded = Object { name: "guarded".into(), ..routes(json!({"GET /a": key()})) };
    let mappings = json!({"mappings": [{"api": "guarded", "stage": "prod"}]});
    apply(&cluster, vec![guarded, domain("a.example.test", "prod", mappings)]);
    let current = cluster.view();
    let comparison = Comparison::new(&current, &earlier, &cluster.tools.guards, NOW_MS, &|_| true);
    let found = review(comparison, &ChangedObjects::from_restored(&current, &earlier));
    assert!(found[0].to_warning().message.contains("API key requirement from a.example.test"), "{found:?}");
}

#[test]
fn a_mapping_that_moves_is_compared_with_the_canary_of_its_new_stage() {
    let cluster = new_cluster();
    let both_stages = json!({"stages": {"prod": {"deploy": true}, "next": {"deploy": true}}});
    apply(&cluster, vec![api(json!({"GET /a": key()}), both_stages), domain("api.example.test", "next", json!({}))]);
    apply(&cluster, vec![api(json!({"GET /a": {}}), json!({"stages": {"prod": {}, "next": {}}}))]);
    let api_id = cluster.view().list::<&str>(Table::RestApi, &[], None, 1).items.remove(0).0.concat();
    let settings = CanarySettings { percent_traffic: Some(50.0), ..CanarySettings::default() };
    cluster.done(deploy_canary(&api_id, "prod", settings));
    let found = apply(&cluster, vec![domain("api.example.test", "prod", json!({}))]);
    assert!(found.iter().any(|found| found.describe().contains("removes the API key requirement")), "{found:?}");
}

#[test]
fn a_web_acl_warns_about_a_new_label_before_an_allowing_rule() {
    let geo = |country: &str| json!({"GeoMatchStatement": {"CountryCodes": [country]}});
    let label = |name: &str, priority: u32, country: &str| {
        let labels = json!([{"Name": "trusted"}]);
        json!({"Name": name, "Priority": priority, "Statement": geo(country), "Action": {"Count": {}}, "RuleLabels": labels})
    };
    let statement = json!({"LabelMatchStatement": {"Scope": "LABEL", "Key": "trusted"}});
    let allow = json!({"Name": "allow", "Priority": 9, "Statement": statement, "Action": {"Allow": {}}});
    let acl = |rules: Value| object("WebAcl", "edge", &json!({"defaultAction": {"Block": {}}, "rules": rules}));
    let protected = with_settings(json!({"stages": {"prod": {"deploy": true, "webAclArn": "edge"}}}));
    let old = acl(json!([label("a", 1, "AQ"), allow]));
    let new = acl(json!([label("a", 1, "AQ"), label("b", 2, "BV"), allow]));
    assert!(warnings([old, protected], [new]).concat().contains("web ACL edge"));
}
