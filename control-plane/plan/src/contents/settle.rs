//! Assigns IDs to documents that still refer to each other by path or name.

use std::collections::{BTreeMap, BTreeSet};

use sluice_model::level::Leveled as _;

use crate::{
    contents::{Contents, routes},
    document::ids::Ids,
};

/// The API that the contents will belong to.
#[derive(Debug, Clone)]
pub struct Owner {
    pub(crate) api_id: String,
    /// The creation time for a new API, in Unix seconds.
    pub(crate) now: i64,
}

impl Owner {
    /// Creates the owner for the API `api_id`. `now` is in Unix seconds.
    pub fn new(api_id: String, now: i64) -> Self {
        Self { api_id, now }
    }
}

/// Assigns each document the ID of the document with the same name in `present`, or a new ID.
///
/// `desired` has the placeholder IDs that `sluice-openapi` produces: paths for resources, and names for validators and authorizers.
pub fn settled(mut desired: Contents, present: Option<&Contents>, owner: &Owner, ids: &mut Ids) -> Contents {
    let none = Contents::default();
    let present = present.unwrap_or(&none);
    let resources =
        names(present.resources.iter().map(|one| (&one.path, &one.id)), &desired.resources, |one| &one.id, ids);
    let validators =
        names(present.validators.iter().map(|one| (&one.name, &one.id)), &desired.validators, |one| &one.id, ids);
    let authorizers =
        names(present.authorizers.iter().map(|one| (&one.name, &one.id)), &desired.authorizers, |one| &one.id, ids);
    let models = names(present.models.iter().map(|one| (&one.name, &one.id)), &desired.models, |one| &one.name, ids);

    let root = desired.resources.iter().find(|one| one.path == "/").map_or("/", |one| one.id.as_str());
    desired.rest_api.root_resource_id = resources.get(root).cloned().unwrap_or_default();
    desired.rest_api.created_date = present.rest_api.created_date.or(Some(owner.now));
    desired.rest_api.region = desired.rest_api.region.take().or_else(|| present.rest_api.region.clone());
    for one in &mut desired.resources {
        replace(&mut one.id, &resources);
        one.parent_id.as_mut().into_iter().for_each(|parent| replace(parent, &resources));
    }
    for one in &mut desired.methods {
        replace(&mut one.resource_id, &resources);
        one.request_validator_id.as_mut().into_iter().for_each(|name| replace(name, &validators));
        one.authorizer_id.as_mut().into_iter().for_each(|name| replace(name, &authorizers));
    }
    for one in &mut desired.routes {
        one.authorizer_id.as_mut().into_iter().for_each(|name| replace(name, &authorizers));
    }
    routes::assign_ids(&mut desired, present, ids);
    desired.validators.iter_mut().for_each(|one| replace(&mut one.id, &validators));
    desired.authorizers.iter_mut().for_each(|one| replace(&mut one.id, &authorizers));
    desired.models.iter_mut().for_each(|one| one.id = models.get(&one.name).cloned().unwrap_or_default());
    owned(&mut desired, &owner.api_id);
    desired
}

/// Maps each name to its existing ID, or to a new ID that is unused in the API.
fn names<'a, N>(
    present: impl Iterator<Item = (&'a String, &'a String)>,
    desired: &[N],
    name_of: impl Fn(&N) -> &String,
    ids: &mut Ids,
) -> BTreeMap<String, String> {
    let mut found: BTreeMap<String, String> = present.map(|(name, id)| (name.clone(), id.clone())).collect();
    let mut taken: BTreeSet<String> = found.values().cloned().collect();
    for name in desired.iter().map(name_of) {
        if !found.contains_key(name) {
            let id = ids.short(|id| taken.contains(id));
            taken.insert(id.clone());
            found.insert(name.clone(), id);
        }
    }
    found
}

/// Replaces a name with its ID. An unknown name is left for validation or compilation to report.
fn replace(name: &mut String, ids: &BTreeMap<String, String>) {
    if let Some(id) = ids.get(name) {
        id.clone_into(name);
    }
}

/// Sets the API ID and feature level on every document.
fn owned(contents: &mut Contents, api_id: &str) {
    *contents.rest_api.level_mut() = contents.rest_api.level_needed();
    api_id.clone_into(&mut contents.rest_api.id);
    macro_rules! own {
        ($($field:ident),+) => {
            $(for one in &mut contents.$field {
                *one.level_mut() = one.level_needed();
                api_id.clone_into(&mut one.api_id);
            })+
        };
    }
    own!(resources, methods, models, validators, authorizers, gateway_responses, routes, integrations);
}
