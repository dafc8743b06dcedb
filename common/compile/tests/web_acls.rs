//! Web ACLs in snapshots: incremental compilation, and failing closed.

use std::sync::Arc;

use prost::Message as _;
use serde_json::json;
use sluice_compile::{Changed, MapRows, RowChange, Snapshot, compile};
use sluice_model::Revision;
use sluice_proto::{
    model::{IpSet, Stage, WebAcl},
    raft::Table,
};
use sluice_waf::AvailableDatabases;

use crate::fixture::{self, API, ApiFixture};

const NONE: AvailableDatabases = AvailableDatabases { country: false, asn: false };

fn put_acl(rows: &mut MapRows, id: &str, statement: serde_json::Value) {
    let rule = json!({"Name": "r", "Priority": 0, "Action": {"Block": {}}, "Statement": statement});
    let acl = json!({"id": id, "defaultAction": {"Allow": {}}, "rules": [rule]});
    let acl: WebAcl = serde_json::from_value(acl).expect("the web ACL is well formed");
    rows.put(Table::WebAcl, id.as_bytes(), acl.encode_to_vec());
}

fn put_set(rows: &mut MapRows, id: &str, address: &str) -> RowChange {
    let set = IpSet { id: id.into(), addresses: vec![address.into()], ..IpSet::default() };
    rows.put(Table::IpSet, id.as_bytes(), set.encode_to_vec())
}

fn next(rows: &MapRows, changes: Vec<RowChange>, previous: Option<&Arc<Snapshot>>) -> Arc<Snapshot> {
    Arc::new(compile(rows, &[0; 32], Revision::new("test", 1), Changed::Rows(changes), previous).0)
}

fn stage(web_acl: Option<&str>) -> Stage {
    Stage { web_acl_arn: web_acl.map(Into::into), ..fixture::stage("prod", "d") }
}

#[test]
fn a_changed_set_recompiles_only_the_web_acls_that_use_it() {
    let mut rows = MapRows::default();
    for id in ["a", "b"] {
        put_set(&mut rows, id, "192.0.2.0/24");
        put_acl(&mut rows, id, json!({"IPSetReferenceStatement": {"ARN": id}}));
    }
    rows.deploy(&ApiFixture::pets().entries(), &stage(Some("a")));
    let before = next(&rows, Vec::new(), None);
    let changes = vec![put_set(&mut rows, "a", "10.0.0.0/8")];
    let after = next(&rows, changes, Some(&before));
    let is_shared = |id| Arc::ptr_eq(before.web_acls.get(id, NONE).unwrap(), after.web_acls.get(id, NONE).unwrap());
    assert_eq!((is_shared("a"), is_shared("b")), (false, true));
    assert!(std::ptr::eq(before.api(API).unwrap(), after.api(API).unwrap()));

    let changes = vec![rows.remove(Table::IpSet, b"a")];
    let broken = next(&rows, changes, Some(&after));
    assert!(broken.web_acls.get("a", NONE).unwrap_err().message.contains("does not exist or is invalid"));
    let changes = vec![put_set(&mut rows, "a", "10.0.0.0/8")];
    assert!(next(&rows, changes, Some(&broken)).web_acls.get("a", NONE).is_ok());
}

#[test]
fn a_missing_database_is_reported_for_the_stage() {
    let mut rows = MapRows::default();
    put_acl(&mut rows, "geo", json!({"GeoMatchStatement": {"CountryCodes": ["US"]}}));
    rows.deploy(&ApiFixture::pets().entries(), &stage(Some("geo")));
    let snapshot = next(&rows, Vec::new(), None);
    let problem = snapshot.broken_apis(NONE).remove(0).diagnostics.into_vec().remove(0);
    assert_eq!(problem.at, "stages[\"prod\"].webAclArn");
    assert!(problem.message.contains("--waf-country-database"), "{problem}");
    assert!(snapshot.broken_apis(AvailableDatabases { country: true, asn: false }).is_empty());
}

#[test]
fn a_broken_stage_does_not_fall_back_to_an_unprotected_version() {
    let mut rows = MapRows::default();
    rows.deploy(&ApiFixture::pets().entries(), &stage(None));
    let before = next(&rows, Vec::new(), None);
    for (web_acl, is_served) in [(None, true), (Some("acl"), false)] {
        let changes = vec![rows.put_stage(&Stage { deployment_id: "missing".into(), ..stage(web_acl) })];
        let after = next(&rows, changes, Some(&before));
        assert_eq!(after.stage(API, "prod").unwrap().serving.is_some(), is_served);
    }
}
