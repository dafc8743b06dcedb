//! The custom domains through which a stage can be reached.

use std::collections::BTreeSet;

use sluice_model::domain::RoutingMode;
use sluice_proto::{
    model::{DomainName, Stage, TrustStore},
    raft::Table,
};

use crate::{StateView, document::read};

/// An API, and one of its stages. Without a stage, it stands for all of them.
pub(super) type Target = (String, Option<String>);

/// A domain that serves a stage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Entrance {
    pub(super) domain_name: String,
    /// The name of the trust store, if the domain requires client certificates.
    pub(super) trust_store: Option<String>,
    pub(super) is_private: bool,
}

/// Returns whether only private listeners serve `domain`.
pub(super) fn is_private(domain: &DomainName) -> bool {
    domain.endpoint_type() == "PRIVATE"
}

/// Returns the domains that serve `stage`. Each is read only when the caller gets to it.
pub(super) fn entrances<'a>(view: &'a StateView<'a>, stage: &'a Stage) -> impl Iterator<Item = Entrance> + 'a {
    let Stage { api_id, stage_name, .. } = stage;
    let mut users = view.refs_to(Table::Stage, &[api_id, stage_name], usize::MAX);
    users.extend(view.refs_to(Table::RestApi, &[api_id], usize::MAX));
    let names: BTreeSet<Vec<String>> =
        users.into_iter().filter(|(table, _)| *table == Table::DomainName).map(|(_, key)| key).collect();
    names.into_iter().filter_map(move |key| {
        let domain: DomainName = read::referrer(view, &key)?;
        let is_stage = |(api, name): &Target| api == api_id && name.as_ref().is_none_or(|name| name == stage_name);
        let serves = targets(&domain).iter().any(is_stage);
        serves.then(|| Entrance {
            trust_store: trust_store_name(view, &domain),
            is_private: is_private(&domain),
            domain_name: domain.domain_name,
        })
    })
}

/// Returns the targets of the mappings and rules that a domain's routing mode uses.
pub(super) fn targets(domain: &DomainName) -> BTreeSet<Target> {
    let mode = RoutingMode::from_domain(domain);
    let mappings = domain.mappings.iter().filter(|_| mode != RoutingMode::RoutingRuleOnly);
    let rules = domain.routing_rules.iter().filter(|_| mode.uses_rules());
    let of_rules = rules.map(|rule| (rule.api_id.clone(), Some(rule.stage.clone())));
    mappings.map(|mapping| (mapping.api_id.clone(), mapping.stage.clone())).chain(of_rules).collect()
}

/// Returns the domain that serves the host `name`: the one with that name, or else a wildcard domain.
pub(super) fn serving(view: &StateView, name: &str) -> Option<DomainName> {
    read::by_id(view, name).or_else(|| read::by_id(view, &format!("*.{}", name.split_once('.')?.1)))
}

/// Returns the stages of a target.
pub(super) fn stages(view: &StateView, (api_id, name): &Target) -> Vec<Stage> {
    let found = match name {
        Some(name) => Vec::from_iter(read::find::<Stage>(view, &[api_id.clone(), name.clone()])),
        None => read::all_of_api::<Stage>(view, api_id),
    };
    found.into_iter().map(|found| found.document).collect()
}

pub(super) fn trust_store_name(view: &StateView, domain: &DomainName) -> Option<String> {
    let refs = view.refs_from(Table::DomainName, &[&domain.domain_name]);
    refs.into_iter().find(|row| row.table() == Table::TrustStore).map(|row| row.key.concat())
}

pub(super) fn trust_store(view: &StateView, domain: &DomainName) -> Option<TrustStore> {
    read::referrer(view, &[trust_store_name(view, domain)?])
}
