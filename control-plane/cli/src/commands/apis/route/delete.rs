//! `route delete`: removes a method, and the resources that exist only for it.

use clap::Args;
use serde_json::json;
use sluice_model::protocol::Protocol;
use sluice_proto::{
    admin::{self, RouteLine, operation},
    model::{Resource, document},
};

use super::{
    METHOD, RESOURCE, all_routes,
    keyed::KeyedRoute,
    note_undeployed,
    route_key::{RouteArgument, RouteKey},
    unknown,
};
use crate::{
    args::Confirmation,
    client::{
        kinds::API,
        session::{Session, ShowValue},
    },
    error::CliError,
    output::ChangeSummary,
};

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  sluice route delete pets 'GET /pets/{id}' --yes")]
pub(crate) struct Delete {
    /// ID or name of the API
    api: String,
    #[command(flatten)]
    route: RouteArgument,
    #[command(flatten)]
    consent: Confirmation,
}

impl Delete {
    pub(super) async fn run(self, session: &Session) -> Result<(), CliError> {
        let api_id = session.id_of(&API, &self.api).await?;
        let protocol = session.protocol_of(&api_id).await?;
        if protocol != Protocol::Rest {
            let route = KeyedRoute { api: &self.api, api_id: &api_id, key: self.route.key(protocol) };
            return route.delete(session, self.consent).await;
        }
        let route = self.route.parse()?;
        let version = session.get(&API, &[&api_id], ShowValue::No).await?.version;
        let mut others = all_routes(session, &api_id).await?;
        let position = others.iter().position(|line| line.path == route.path && line.http_method == route.method);
        let deleted = others.swap_remove(position.ok_or_else(|| unknown(&self.api, &route.method, &route.path))?);
        let what = format!("route {route} of api {}", self.api);
        session.consent(self.consent, &format!("delete {what}"))?;

        let stored = session.list_all(&RESOURCE, &api_id).await?;
        let resources = stored.into_iter().filter_map(|stored| match stored.document?.kind? {
            document::Kind::Resource(resource) => Some(resource),
            _ => None,
        });
        let resources: Vec<_> = resources.collect();
        let emptied = unused_resources(&route, &resources, &others);
        let ids = [api_id.as_str(), deleted.resource_id.as_str(), route.method.as_str()];
        let delete = match emptied.last() {
            // This deletes the whole subtree. The version protects a route that was added to it in the meantime.
            Some(top) => admin::Delete {
                target: Some(RESOURCE.named(&[&api_id, &top.id])),
                expected_version: Some(version),
                ..admin::Delete::default()
            },
            None => {
                admin::Delete { target: Some(METHOD.named(&ids)), expected_version: None, ..admin::Delete::default() }
            }
        };
        let reply = session.change(vec![operation::Kind::Delete(delete)]).await?;
        let paths: Vec<_> = emptied.iter().map(|resource| &resource.path).collect();
        let document = json!({"deleted": {"kind": METHOD.word, "ids": ids}, "deletedResources": paths});
        session.output.changed(ChangeSummary { verb: "deleted", what, document, revision: reply.revision });
        note_undeployed(session, &self.api);
        Ok(())
    }
}

/// Returns the resources on the route's path that have no other method or child, deepest first.
fn unused_resources<'a>(route: &RouteKey, resources: &'a [Resource], others: &[RouteLine]) -> Vec<&'a Resource> {
    let mut emptied: Vec<&Resource> = Vec::new();
    for path in route.paths_below_root().rev() {
        let Some(resource) = resources.iter().find(|resource| resource.path == path) else { break };
        let children = resources.iter().filter(|child| child.parent_id() == resource.id).count();
        if children > usize::from(!emptied.is_empty()) || others.iter().any(|line| line.path == path) {
            break;
        }
        emptied.push(resource);
    }
    emptied
}
