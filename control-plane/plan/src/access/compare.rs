//! Compares the guards of two versions of an API.
//!
//! Each old route is compared with the routes that now receive its requests. A protected route that is deleted beside an open catch-all
//! thus counts as opened.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use sluice_model::protocol::DEFAULT;

use super::{
    authorization::{self, Authorization},
    guards::{Guards, RouteGuards},
    mappings::Mappings,
    parts::ApiSettings,
    policy::PolicyChange,
    routing::{self, shape},
    weakening::{Loss, Weakening},
    web_acl,
};
use crate::StateView;

/// One version of an API, in the state that it was derived from.
#[derive(Clone, Copy)]
pub(super) struct Side<'a> {
    pub(super) view: &'a StateView<'a>,
    pub(super) guards: &'a Guards,
}

/// An old route, and a new one that receives some of its requests.
struct RoutePair<'a> {
    /// The name of the route that the change has added or, failing that, of the old one.
    name: &'a str,
    old_name: &'a str,
    new_name: &'a str,
    old: &'a RouteGuards,
    new: &'a RouteGuards,
}

/// Collects the weakenings of one API. Equal losses share one.
pub(super) struct ApiComparison {
    object: String,
    found: Vec<Weakening>,
}

impl ApiComparison {
    /// `object` names the API, or the address of a domain.
    pub(super) fn new(object: String) -> Self {
        Self { object, found: Vec::new() }
    }

    pub(super) fn finish(self) -> Vec<Weakening> {
        self.found
    }

    /// Adds the guards that are weaker in `after`. `stage` serves it, unless it is a definition.
    pub(super) fn compare(&mut self, before: Side<'_>, after: Side<'_>, stage: Option<&str>) {
        let Guards { settings, routes, .. } = before.guards;
        // Without guards of single routes, it does not matter where a request goes.
        let has_guard = |route: &RouteGuards| {
            route.needs_credentials() || route.mappings.as_ref().is_some_and(Mappings::has_identity)
        };
        let is_guarded = settings.policy.is_some() || routes.values().any(has_guard);
        let pairs = if is_guarded { self.pairs(before, after, stage) } else { Vec::new() };
        let all: Vec<&str> = after.guards.routes.keys().map(|name| &**name).collect();
        self.add_losses(before, after, stage, &all, pairs);
    }

    /// Adds the guards that requests lose by moving from one stage to another.
    pub(super) fn compare_moved(&mut self, before: Side<'_>, after: Side<'_>) {
        let mut pairs = self.pairs(before, after, None);
        for pair in &mut pairs {
            pair.name = pair.old_name;
            // A policy sees other paths than the domain's clients, so any statement may apply.
            pair.new_name = DEFAULT;
        }
        let moved: Vec<&str> = pairs.iter().map(|pair| pair.name).collect();
        if !moved.is_empty() {
            self.add_losses(before, after, None, &moved, pairs);
        }
    }

    fn pairs<'a>(&mut self, before: Side<'a>, after: Side<'a>, stage: Option<&str>) -> Vec<RoutePair<'a>> {
        route_pairs(before.guards, after.guards).unwrap_or_else(|reason| {
            let loss = Loss::possible("routes", "edits routes that cannot be compared in", json!(reason));
            self.entry(loss, stage);
            Vec::new()
        })
    }

    /// Adds the losses of `pairs`, and those of the whole API, which concern `routes`.
    fn add_losses(
        &mut self,
        before: Side<'_>,
        after: Side<'_>,
        stage: Option<&str>,
        routes: &[&str],
        pairs: Vec<RoutePair<'_>>,
    ) {
        let old = before.guards;
        let new = after.guards;
        let mut losses = setting_losses(&old.settings, &new.settings);
        losses.extend(web_acl_loss(before, after, stage.unwrap_or_default()));
        for loss in losses {
            self.entry(loss, stage).routes.extend(routes.iter().map(|name| (*name).to_owned()));
        }
        let policy = PolicyChange::new(old.settings.policy.as_deref(), new.settings.policy.as_deref());
        let has_other_keys = old.settings.has_authorizer_keys != new.settings.has_authorizer_keys;
        for pair in pairs {
            let uses_policies =
                |route: &RouteGuards| route.authorization.as_ref().is_some_and(Authorization::uses_policies);
            if let Some(loss) = policy.loss(pair.new_name, uses_policies(pair.old), uses_policies(pair.new)) {
                self.entry(loss.clone(), stage).routes.insert(pair.name.to_owned());
            }
            let of_authorization =
                authorization::compare(pair.old.authorization.as_ref(), pair.new.authorization.as_ref());
            for loss in of_authorization.into_iter().chain(key_loss(&pair, has_other_keys)).chain(mapping_losses(&pair))
            {
                self.add_route(loss, stage, pair.name);
            }
        }
    }

    /// Adds the new routes without a guard, if every earlier route has one.
    pub(super) fn find_open_routes(&mut self, old: &Guards, new: &Guards, stage: Option<&str>) {
        let mut earlier = old.routes.values().filter(|route| !route.is_preflight).peekable();
        if earlier.peek().is_none() || !earlier.all(RouteGuards::needs_credentials) {
            return;
        }
        let known: BTreeSet<String> =
            old.routes.iter().filter(|(_, route)| !route.is_preflight).map(|(name, _)| shape(name)).collect();
        for (name, route) in &new.routes {
            let is_open = !route.needs_credentials() && !route.is_preflight;
            let is_reported = || self.found.iter().any(|found| found.is_of_routes && found.routes.contains(&**name));
            if is_open && !known.contains(&shape(name)) && !is_reported() {
                let loss = Loss::certain(
                    "authorizationType",
                    "adds a route without authorization or an API key to",
                    json!("new"),
                )
                .with_detail(", whose other routes all have one")
                .with_hint("if that is not intended, protect the route before you deploy it");
                self.add_route(loss, stage, name);
            }
        }
    }

    fn add_route(&mut self, loss: Loss, stage: Option<&str>, route: &str) {
        let weakening = self.entry(loss, stage);
        weakening.is_of_routes = true;
        weakening.routes.insert(route.to_owned());
    }

    /// Returns the weakening for `loss`, which is added if it is new.
    pub(super) fn entry(&mut self, loss: Loss, stage: Option<&str>) -> &mut Weakening {
        let index = self.found.iter().position(|found| found.loss == loss).unwrap_or_else(|| {
            self.found.push(Weakening::new(loss, self.object.clone()));
            self.found.len() - 1
        });
        let weakening = &mut self.found[index];
        weakening.stages.extend(stage.map(str::to_owned));
        weakening
    }
}

fn setting_losses(old: &ApiSettings, new: &ApiSettings) -> Vec<Loss> {
    let mut losses = Vec::new();
    if old.is_default_endpoint_closed && !new.is_default_endpoint_closed {
        losses.push(Loss::certain("disableExecuteApiEndpoint", "opens the default endpoint of", json!(null)));
    }
    if old.is_private && !new.is_private {
        let loss = Loss::certain("endpointConfiguration", "lets public listeners serve", json!(null));
        losses.push(loss.with_detail(", which was private"));
    }
    for check in new.relaxed_checks.iter().filter(|check| !old.relaxed_checks.contains(check)) {
        let loss = Loss::certain("relaxedChecks", format!("turns off the check {check} in"), json!(check));
        losses.push(loss.with_hint("if that is not intended, remove it from relaxedChecks"));
    }
    losses
}

fn web_acl_loss(before: Side<'_>, after: Side<'_>, stage: &str) -> Option<Loss> {
    let old = before.guards.web_acl.as_ref()?;
    let Some(new) = &after.guards.web_acl else {
        let loss = Loss::certain("webAclArn", "removes the web ACL from", json!([stage, old.name]));
        return Some(loss.with_hint(format!("to retain it, set webAclArn to {}", old.name)));
    };
    // A change of the same web ACL is reported once, for all of its stages.
    if old.id == new.id {
        return None;
    }
    let evidence = web_acl::compare(before.view, old, after.view, new)?;
    let effect = format!("replaces the web ACL {} with {} on", old.name, new.name);
    Some(Loss::possible("webAclArn", effect, json!([stage, evidence])))
}

fn key_loss(pair: &RoutePair<'_>, has_other_keys: bool) -> Option<Loss> {
    match (pair.old.needs_key, pair.new.needs_key) {
        (true, false) => Some(Loss::certain("apiKeyRequired", "removes the API key requirement from", json!(null))),
        (true, true) if has_other_keys => {
            Some(Loss::possible("apiKeySource", "switches the source of API keys in", json!(null)))
        }
        _ => None,
    }
}

fn mapping_losses(pair: &RoutePair<'_>) -> Vec<Loss> {
    let (Some(old), Some(new)) = (&pair.old.mappings, &pair.new.mappings) else { return Vec::new() };
    let loss = |name| {
        Loss::possible("requestParameters", format!("lets clients set the {name} in"), json!(name))
            .with_detail(", which had the caller's identity")
            .with_hint("if the backend trusts this value, retain its mapping")
    };
    old.opened_by(new).into_iter().map(loss).collect()
}

/// Pairs each old route with the new ones that receive its requests.
fn route_pairs<'a>(old: &'a Guards, new: &'a Guards) -> Result<Vec<RoutePair<'a>>, &'static str> {
    let by_shape = |guards: &'a Guards| -> BTreeMap<String, &'a str> {
        guards.routes.keys().map(|name| (shape(name), &**name)).collect()
    };
    let mut old_names = by_shape(old);
    let new_names = by_shape(new);
    // An open preflight route that gets a backend counts as a new route, which takes the requests of others.
    old_names.retain(|shape, name| {
        let was = &old.routes[*name];
        let has_backend = new_names.get(shape).is_some_and(|name| !new.routes[*name].is_preflight);
        !(was.is_preflight && !was.needs_credentials() && has_backend)
    });
    let mut names: BTreeSet<(&str, &str)> =
        old_names.iter().filter_map(|(shape, name)| Some((*name, *new_names.get(shape)?))).collect();
    if !old_names.keys().eq(new_names.keys()) {
        for (from, to) in routing::moves(new.settings.protocol, &old_names, &new_names)? {
            // A WebSocket API always has a handshake, but the other side may be of another type.
            names.extend(old_names.get(&from).copied().zip(new_names.get(&to).copied()));
        }
    }
    let pairs = names.into_iter().map(|(old_name, new_name)| RoutePair {
        name: if old_names.contains_key(&shape(new_name)) { old_name } else { new_name },
        old_name,
        new_name,
        old: &old.routes[old_name],
        new: &new.routes[new_name],
    });
    // A new preflight route takes requests from a protected `ANY`, but sends nothing to a backend.
    Ok(pairs.filter(|pair| pair.old.is_preflight || !pair.new.is_preflight).collect())
}
