//! Finds the SSM parameters that a function reads, that a path covers, or in which stacks have stored secrets.

use std::net::SocketAddr;

use sluice_admin::StackSnapshot;
use sluice_proto::sync::{ParameterQuery, StackParameter};
use tonic::Status;

use super::{record::Instance, store::State};

/// The `AWS::SSM::Parameter` resources of all stacks that have secrets. A parameter itself has no such mark.
pub(super) struct SecretParameters(Vec<Instance>);

impl SecretParameters {
    pub(super) fn read(state: &State) -> crate::error::Result<Self> {
        let records = state.of_all_owners();
        let mut parameters = Vec::new();
        for key in state.0.parameter_stacks() {
            let Some(stack) = records.stack_by_key(&key)? else { continue };
            let mut instances = records.instances(&stack)?;
            instances.retain(|instance| instance.resource_type == "AWS::SSM::Parameter" && instance.physical.is_some());
            parameters.extend(instances);
        }
        Ok(Self(parameters))
    }

    /// Returns the secrets in a `value` that was read with `reference`, which contains the names or ARNs of parameters.
    pub(super) fn secrets_in<'a>(&'a self, reference: &'a str, value: &'a str) -> impl Iterator<Item = &'a str> {
        let named =
            self.0.iter().filter(|parameter| reference.contains(parameter.physical_id().trim_start_matches('/')));
        let settings = named.flat_map(|parameter| parameter.attempt.iter().chain([&parameter.settings]));
        settings.flat_map(|settings| settings.secrets.iter()).filter(|secret| value.contains(secret))
    }
}

/// Returns the parameters that `query` selects, for a function on the data node at `address`.
pub(crate) fn read_parameters(
    snapshot: &StackSnapshot,
    mut query: ParameterQuery,
    address: SocketAddr,
) -> Result<Vec<StackParameter>, Status> {
    if !query.path.is_empty() {
        query.names = parameters_below(snapshot, &query.path, query.recursive);
    }
    snapshot.read_parameters(&query, address)
}

/// Returns the names of all owners' parameters below `path`.
pub(crate) fn parameters_below(snapshot: &StackSnapshot, path: &str, is_recursive: bool) -> Vec<String> {
    snapshot.parameter_names().into_iter().filter(|name| is_below(name, path, is_recursive)).collect()
}

fn is_below(name: &str, path: &str, is_recursive: bool) -> bool {
    let name = name.trim_start_matches('/');
    let path = path.trim_matches('/');
    let rest =
        if path.is_empty() { Some(name) } else { name.strip_prefix(path).and_then(|rest| rest.strip_prefix('/')) };
    rest.is_some_and(|rest| is_recursive || !rest.contains('/'))
}
