//! The epoch of a stage's cache: it rises when the cache is emptied, and never falls.

use super::*;
use crate::testing::flush;

#[tokio::test]
async fn a_cache_has_a_new_epoch_when_it_is_switched_on_resized_or_flushed() {
    let admin = founded();
    let api = deployed(&admin).await;
    let epoch = async || stage_of(&get(&admin, Kind::Stage, &[&api.id, "prod"]).await).cache_epoch;
    let set = async |path, value| {
        admin.done(patch(Kind::Stage, &[&api.id, "prod"], &[("replace", path, value)])).await;
        epoch().await
    };
    assert_eq!(set("description", "no cache").await, None);
    let on = set("cacheClusterEnabled", "true").await;
    assert!(on.is_some());
    assert_eq!(set("description", "cached").await, on, "other settings leave it as it is");
    admin.done(deploy(&api.id, "prod")).await;
    assert_eq!(epoch().await, on, "and so does a deployment");
    let resized = set("cacheClusterSize", "1.6").await;
    assert!(resized > on);
    admin.done(flush(&api.id, "prod")).await;
    let flushed = epoch().await;
    assert!(flushed > resized);
    assert_eq!(set("cacheClusterEnabled", "false").await, flushed);
    assert!(set("cacheClusterEnabled", "true").await > flushed);
    assert_eq!(
        admin.refused(patch(Kind::Stage, &[&api.id, "prod"], &[("replace", "cacheEpoch", "1")])).await.0,
        "invalid"
    );
    assert_eq!(admin.refused(flush(&api.id, "test")).await.0, "not-found");
}

#[tokio::test]
async fn what_a_stage_is_warned_of_is_said_when_it_becomes_so_and_not_with_each_change() {
    let admin = founded();
    let api = deployed(&admin).await;
    let warned = async |path, value| {
        let change = patch(Kind::Stage, &[&api.id, "prod"], &[("replace", path, value)]);
        let warnings = admin.try_change(vec![change]).await.unwrap().diagnostics;
        warnings.into_iter().map(|warning| warning.code).collect::<Vec<_>>()
    };
    assert_eq!(warned("*/*/caching/enabled", "true").await, ["cache-disabled"]);
    assert_eq!(warned("description", "cached").await, [""; 0]);
    assert_eq!(warned("~1pets/GET/caching/enabled", "true").await, ["cache-disabled"], "of this method it is news");
}
