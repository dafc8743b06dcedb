//! Compares the guards of the changed objects in two states.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use sluice_proto::{
    model::{DomainName, Stage, TrustStore, WebAcl},
    raft::Table,
};

use super::{
    account,
    addresses::{self, Destination, Move},
    changed::ChangedObjects,
    compare::{ApiComparison, Side},
    credentials::{TrustChange, access_key_weakening, key_weakening, trust_losses},
    domains::{self, Target},
    guards::{ApiVersion, Guards},
    identities,
    parts::GuardCache,
    policy::names_stages,
    weakening::{Loss, Weakening},
    web_acl,
};
use crate::{
    StateView,
    document::{read, resource_kind::ResourceKind},
};

const ENDPOINT_TYPE: &str = "endpointType";
const MUTUAL_TLS: &str = "mutualTlsAuthentication";
/// The number of stages whose routes are named in the warning about a domain, trust store or web ACL.
const DETAILED_STAGES_MAX: usize = 3;

/// Two states of the whole cluster.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Comparison<'a> {
    before: &'a StateView<'a>,
    after: &'a StateView<'a>,
    cache: &'a GuardCache,
    /// Unix seconds.
    now: i64,
    /// Returns whether the reader of the warnings may see the API with this ID.
    is_visible: &'a dyn Fn(&str) -> bool,
}

impl<'a> Comparison<'a> {
    /// Pairs two unscoped states. Warnings name only the APIs whose IDs `is_visible` accepts.
    pub fn new(
        before: &'a StateView<'a>,
        after: &'a StateView<'a>,
        cache: &'a GuardCache,
        now_ms: u64,
        is_visible: &'a dyn Fn(&str) -> bool,
    ) -> Self {
        Self { before, after, cache, now: i64::try_from(now_ms / 1_000).unwrap_or(i64::MAX), is_visible }
    }

    /// Returns the comparison that finds the guards which the change strengthens.
    #[must_use]
    pub fn reversed(self) -> Self {
        Self { before: self.after, after: self.before, ..self }
    }

    /// Returns the old and the new version of a document that is in both states.
    fn versions<N: ResourceKind>(&self, key: &[String]) -> Option<(N, N)> {
        Some((read::find(self.before, key)?.document, read::find(self.after, key)?.document))
    }
}

/// Returns the guards of the `changed` objects that are weaker after the change.
pub fn review(comparison: Comparison<'_>, changed: &ChangedObjects) -> Vec<Weakening> {
    let mut review =
        Review { states: comparison, is_restore: changed.is_restore, apis: BTreeMap::new(), others: Vec::new() };
    changed.keys(Table::RestApi).for_each(|key| review.definition(&key.concat()));
    changed.keys(Table::Stage).for_each(|key| review.stage(key));
    if changed.is_restore {
        changed.keys(Table::Stage).for_each(|key| review.returning_stage(key));
    }
    for table in [Table::IamUser, Table::IamRole] {
        let weakening = |key| identities::weakening(comparison.before, comparison.after, table, key);
        review.others.extend(changed.keys(table).filter_map(weakening));
    }
    changed.keys(Table::DomainName).for_each(|key| review.domain(key));
    changed.keys(Table::TrustStore).for_each(|key| review.trust_store(key));
    changed_web_acls(comparison.after, changed).iter().for_each(|key| review.web_acl(key));
    for (old, new) in changed.keys(Table::Account).filter_map(|key| comparison.versions(key)) {
        review.others.extend(account::weakenings(&old, &new));
    }
    for (old, new) in changed.keys(Table::ApiKey).filter_map(|key| comparison.versions(key)) {
        review.others.extend(key_weakening(&old, &new, comparison.now));
    }
    for (old, new) in changed.keys(Table::IamAccessKey).filter_map(|key| comparison.versions(key)) {
        review.others.extend(access_key_weakening(&old, &new));
    }
    review.apis.into_values().flat_map(ApiComparison::finish).chain(review.others).collect()
}

/// Returns the guards that are weaker in the deployment `to` than in `from`. `None` stands for the API's current definition.
pub fn compare_definitions(
    view: &StateView,
    cache: &GuardCache,
    api_id: &str,
    from: Option<&str>,
    to: Option<&str>,
) -> Vec<Weakening> {
    let [old, new] = [from, to].map(|id| match id {
        Some(id) => ApiVersion::deployment(view, api_id, id),
        None => ApiVersion::definition(view, api_id).unwrap_or_default(),
    });
    let mut review = Review {
        states: Comparison::new(view, view, cache, 0, &|_| true),
        is_restore: false,
        apis: BTreeMap::new(),
        others: Vec::new(),
    };
    review.versions(api_id, &old, &new, None, NewRoutes::Checked);
    review.apis.into_values().flat_map(ApiComparison::finish).collect()
}

/// Whether a new route without a guard is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NewRoutes {
    Checked,
    Ignored,
}

struct Review<'a> {
    states: Comparison<'a>,
    is_restore: bool,
    /// By API ID.
    apis: BTreeMap<String, ApiComparison>,
    others: Vec<Weakening>,
}

impl Review<'_> {
    fn api(&mut self, api_id: &str) -> &mut ApiComparison {
        let after = self.states.after;
        self.apis
            .entry(api_id.to_owned())
            .or_insert_with(|| ApiComparison::new(format!("API {}", api_name(after, api_id))))
    }

    fn versions(
        &mut self,
        api_id: &str,
        old: &ApiVersion,
        new: &ApiVersion,
        stage: Option<&str>,
        new_routes: NewRoutes,
    ) {
        let Comparison { before, after, cache, .. } = self.states;
        if old.has_same_guards(before, new, after, cache) {
            return;
        }
        let old = Guards::derive(before, cache, api_id, old);
        let new = Guards::derive(after, cache, api_id, new);
        let api = self.api(api_id);
        api.compare(Side { view: before, guards: &old }, Side { view: after, guards: &new }, stage);
        if new_routes == NewRoutes::Checked {
            api.find_open_routes(&old, &new, stage);
        }
    }

    fn definition(&mut self, api_id: &str) {
        let Comparison { before, after, .. } = self.states;
        let Some((old, new)) = ApiVersion::definition(before, api_id).zip(ApiVersion::definition(after, api_id)) else {
            return;
        };
        // Until its first deployment, an API is still being put together.
        let is_deployed = !before.list(Table::Deployment, &[api_id], None, 1).items.is_empty();
        self.versions(api_id, &old, &new, None, if is_deployed { NewRoutes::Checked } else { NewRoutes::Ignored });
    }

    fn stage(&mut self, key: &[String]) {
        let Comparison { before, after, .. } = self.states;
        let Some((old, new)) = self.states.versions::<Stage>(key) else { return };
        let mut compare = |was: &ApiVersion, is: &ApiVersion| {
            self.versions(&new.api_id, was, is, Some(&new.stage_name), NewRoutes::Checked);
        };
        let old_served = ApiVersion::served(before, &old);
        let new_served = ApiVersion::served(after, &new);
        let old_canary = ApiVersion::canary(before, &old);
        let new_canary = ApiVersion::canary(after, &new);
        let [old_settings, new_settings] = [&old, &new].map(|stage| stage.canary_settings.clone().unwrap_or_default());
        compare(&old_served, &new_served);
        // A canary that took every request has hidden the weaker guards of its stage.
        if let Some(old_canary) = old_canary.as_ref().filter(|_| old_settings.percent_traffic() >= 100.0) {
            if new_settings.percent_traffic() < 100.0 {
                compare(old_canary, &new_served);
            }
            new_canary.iter().for_each(|new_canary| compare(old_canary, new_canary));
        }
        let Some(new_canary) = new_canary else { return };
        // A canary was reported when it was created, and again when it got its first requests. A new one is compared with its stage.
        let starts_serving = old_settings.percent_traffic() == 0.0 && new_settings.percent_traffic() > 0.0;
        let is_reported = old_settings.deployment_id == new_settings.deployment_id && !starts_serving;
        compare(old_canary.as_ref().filter(|_| is_reported).unwrap_or(&old_served), &new_canary);
    }

    /// Reports a stage that a restore adds to an existing API. It may have been deleted to close it.
    fn returning_stage(&mut self, key: &[String]) {
        let before = self.states.before;
        let [api_id, stage] = key else { return };
        if read::api_exists(before, api_id) && !read::exists(before, Table::Stage, key) {
            let loss = Loss::possible("stages", "brings back", json!(null));
            self.api(api_id).entry(loss.with_hint("if it was deleted on purpose, delete it again"), Some(stage));
        }
    }

    fn domain(&mut self, key: &[String]) {
        let Comparison { before, after, .. } = self.states;
        let name = key.concat();
        let Some(new) = domains::serving(after, &name) else { return };
        let old = domains::serving(before, &name).unwrap_or_default();
        let targets = domains::targets(&new);
        let mut losses = match (domains::trust_store(before, &old), domains::trust_store(after, &new)) {
            (Some(was), None) => {
                let loss = Loss::certain(MUTUAL_TLS, "turns off mutual TLS on", json!(was.name));
                vec![loss.with_hint(format!("to require certificates, specify the trust store {}", was.name))]
            }
            (Some(was), Some(is)) if was.name != is.name => trust_losses(&was, &is, TrustChange::Replaced),
            _ => Vec::new(),
        };
        if domains::is_private(&old) && !domains::is_private(&new) {
            let loss = Loss::certain(ENDPOINT_TYPE, "lets public listeners serve", json!(null));
            losses.push(loss.with_detail(", which was private"));
        }
        self.add_shared(losses, format!("domain {name}"), || targets.clone());
        for target in targets.difference(&domains::targets(&old)) {
            domains::stages(after, target).iter().for_each(|stage| self.new_entrance(&new, stage));
        }
        for moved in addresses::moves(before, &old, after, &new) {
            self.moved(&name, &moved);
        }
    }

    /// Reports a domain that serves `stage` to clients which all of its earlier entrances reject.
    fn new_entrance(&mut self, domain: &DomainName, stage: &Stage) {
        let Comparison { before, after, cache, .. } = self.states;
        let version = ApiVersion::served(after, stage);
        let settings = version.settings(after, cache, &stage.api_id);
        let mut earlier: Vec<_> = domains::entrances(before, stage).collect();
        if !settings.is_default_endpoint_closed {
            return;
        }
        if earlier.is_empty() {
            // A first domain is intended, unless a restore adds it.
            if self.is_restore && read::exists(before, Table::Stage, &stage.key()) {
                let name = &domain.domain_name;
                let loss = Loss::certain("mappings", format!("lets {name} serve"), json!([name, stage.stage_name]));
                self.api(&stage.api_id)
                    .entry(loss.with_detail(", which no client can reach now"), Some(&stage.stage_name));
            }
            return;
        }
        let trust_store = domains::trust_store_name(after, domain);
        earlier.retain(|known| !known.is_private || settings.is_private || domains::is_private(domain));
        if earlier.iter().any(|known| known.trust_store.is_none() || known.trust_store == trust_store) {
            return;
        }
        let name = &domain.domain_name;
        let hint = "if that is not intended, give the domain the trust store and the endpoint type of the others";
        let loss = match &trust_store {
            _ if earlier.is_empty() => {
                Loss::certain(ENDPOINT_TYPE, format!("lets {name} serve"), json!([name, stage.stage_name]))
                    .with_detail(" on public listeners, although its other domains are private")
            }
            None => Loss::certain(MUTUAL_TLS, format!("lets {name} serve"), json!([name, stage.stage_name]))
                .with_detail(" without the client certificate that its other domains require"),
            Some(store) => Loss::possible(
                MUTUAL_TLS,
                format!("lets {name}, with the trust store {store}, serve"),
                json!([name, stage.stage_name, store]),
            ),
        };
        let routes = Guards::derive(after, cache, &stage.api_id, &version).routes;
        self.api(&stage.api_id)
            .entry(loss.with_hint(hint), Some(&stage.stage_name))
            .routes
            .extend(routes.keys().map(|name| name.to_string()));
    }

    /// Compares the stage that now serves some requests of a domain with the one that did.
    fn moved(&mut self, domain_name: &str, Move { condition, from, to }: &Move) {
        let Comparison { before, after, cache, is_visible, .. } = self.states;
        let stage = |view: &StateView, destination: &Destination| {
            Some(read::find::<Stage>(view, &[destination.api_id.clone(), destination.stage.clone()])?.document)
        };
        let Some((old_stage, new_stage)) = stage(before, from).zip(stage(after, to)) else { return };
        if !is_visible(&from.api_id) {
            return;
        }
        let old = condition
            .routes(from, Guards::derive(before, cache, &from.api_id, &ApiVersion::served(before, &old_stage)));
        let mut comparison = ApiComparison::new(condition.describe(domain_name));
        for version in [ApiVersion::served(after, &new_stage)].into_iter().chain(ApiVersion::canary(after, &new_stage))
        {
            let mut new = condition.routes(to, Guards::derive(after, cache, &to.api_id, &version));
            // The default endpoint is not at this address.
            new.settings.is_default_endpoint_closed = true;
            comparison.compare_moved(Side { view: before, guards: &old }, Side { view: after, guards: &new });
        }
        if from.stage != to.stage && old.settings.policy.as_deref().is_some_and(names_stages) {
            let effect = format!("applies the resource policy for stage {} instead of {} to", to.stage, from.stage);
            comparison.entry(Loss::possible("policy", effect, json!([from.stage, to.stage])), None);
        }
        for mut found in comparison.finish() {
            if !is_visible(&to.api_id) {
                found.loss = Loss::possible("mappings", "lets another owner's API serve", json!(found.loss.field));
            }
            found.loss.hint = "if that is not intended, restore the domain's mapping or routing rule".to_owned();
            self.others.push(found);
        }
    }

    fn trust_store(&mut self, key: &[String]) {
        let after = self.states.after;
        let Some((old, new)) = self.states.versions::<TrustStore>(key) else { return };
        let users = after.refs_to(Table::TrustStore, key, usize::MAX);
        let change = if users.is_empty() { TrustChange::Unused } else { TrustChange::Used };
        let mut losses = trust_losses(&old, &new, change);
        if self.is_restore {
            // A restore names the revived certificates itself.
            losses.retain(|loss| loss.field == "chainSource");
        }
        self.add_shared(losses, format!("trust store {}", new.name), || {
            let users = users.iter().filter_map(|(_, key)| read::referrer::<DomainName>(after, key));
            users.flat_map(|domain| domains::targets(&domain)).collect()
        });
    }

    fn web_acl(&mut self, key: &[String]) {
        let Comparison { before, after, .. } = self.states;
        let Some((old, new)) = self.states.versions::<WebAcl>(key) else { return };
        let mut stages = before.refs_to(Table::WebAcl, key, usize::MAX);
        stages.retain(|(table, _)| *table == Table::Stage);
        if stages.is_empty() {
            return;
        }
        let Some(evidence) = web_acl::compare(before, &old, after, &new) else { return };
        let is_visible = self.states.is_visible;
        let object = match stages.iter().any(|(_, key)| is_visible(&key[0])) {
            true => format!("web ACL {}", new.name),
            false => "a web ACL of another owner's stages".to_owned(),
        };
        let loss = Loss::possible("rules", "edits the rules or sets of", evidence);
        self.add_shared(vec![loss], object, || {
            stages.iter().map(|(_, key)| (key[0].clone(), key.get(1).cloned())).collect()
        });
    }

    /// Adds the losses of an object that guards all routes of the stages that `targets` returns.
    fn add_shared(&mut self, losses: Vec<Loss>, object: String, targets: impl FnOnce() -> BTreeSet<Target>) {
        if losses.is_empty() {
            return;
        }
        let Comparison { after, cache, is_visible, .. } = self.states;
        let visible = targets().into_iter().filter(|(api_id, _)| is_visible(api_id));
        let mut routes = BTreeSet::new();
        for (index, stage) in visible.flat_map(|target| domains::stages(after, &target)).enumerate() {
            let place = format!("stage {} of API {}", stage.stage_name, api_name(after, &stage.api_id));
            if index >= DETAILED_STAGES_MAX {
                routes.insert(format!("all routes on {place}"));
                continue;
            }
            let guards = Guards::derive(after, cache, &stage.api_id, &ApiVersion::served(after, &stage));
            routes.extend(guards.routes.keys().map(|name| format!("{name} on {place}")));
        }
        self.others.extend(
            losses.into_iter().map(|loss| Weakening { routes: routes.clone(), ..Weakening::new(loss, object.clone()) }),
        );
    }
}

/// Returns the keys of the web ACLs that changed, or that use a changed rule group or set.
fn changed_web_acls(view: &StateView, changed: &ChangedObjects) -> BTreeSet<Vec<String>> {
    let tables = [Table::WebAcl, Table::RuleGroup, Table::IpSet, Table::RegexPatternSet];
    let mut pending: Vec<(Table, Vec<String>)> =
        tables.into_iter().flat_map(|table| changed.keys(table).map(move |key| (table, key.to_vec()))).collect();
    let mut acls = BTreeSet::new();
    while let Some((table, key)) = pending.pop() {
        if table == Table::WebAcl {
            acls.insert(key);
        } else if tables.contains(&table) {
            pending.extend(view.refs_to(table, &key, usize::MAX));
        }
    }
    acls
}

pub(super) fn api_name(view: &StateView, api_id: &str) -> String {
    view.api_row(api_id).map_or_else(|| api_id.to_owned(), |(_, row)| row.name)
}
