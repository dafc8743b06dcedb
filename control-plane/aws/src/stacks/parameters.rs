//! Finds the SSM parameters that a function reads, or that a path covers. A parameter's row has only a hash of its name, so stacks supply the names below a path.

use std::{collections::BTreeSet, net::SocketAddr};

use sluice_admin::StackSnapshot;
use sluice_proto::sync::{ParameterQuery, StackParameter};
use tonic::Status;

use super::store::State;
use crate::error::Result;

/// Returns the parameters that `query` selects, for a function on the data node at `address`.
pub(crate) fn read_parameters(
    snapshot: StackSnapshot,
    mut query: ParameterQuery,
    address: SocketAddr,
) -> Result<Vec<StackParameter>, Status> {
    let state = State(snapshot);
    if !query.path.is_empty() {
        query.names = names_below(&state, &query.path, query.recursive)?;
    }
    state.0.read_parameters(&query, address)
}

/// Returns the names of all teams' parameters below `path`.
pub(crate) fn parameters_below(snapshot: StackSnapshot, path: &str, is_recursive: bool) -> Result<Vec<String>, Status> {
    names_below(&State(snapshot), path, is_recursive)
}

fn names_below(state: &State, path: &str, is_recursive: bool) -> Result<Vec<String>, Status> {
    let names = all_names(state).map_err(|_| Status::data_loss("a stack record cannot be read"))?;
    Ok(names.into_iter().filter(|name| is_below(name, path, is_recursive)).collect())
}

fn all_names(state: &State) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for key in state.0.parameter_stacks() {
        let Some(stack) = state.stack_by_key(&key)? else { continue };
        let parameters =
            state.resources(&stack)?.into_values().filter(|one| one.resource_type == "AWS::SSM::Parameter");
        names.extend(parameters.map(|one| one.physical_id().to_owned()));
    }
    Ok(names)
}

fn is_below(name: &str, path: &str, is_recursive: bool) -> bool {
    let (name, path) = (name.trim_start_matches('/'), path.trim_matches('/'));
    let rest =
        if path.is_empty() { Some(name) } else { name.strip_prefix(path).and_then(|rest| rest.strip_prefix('/')) };
    rest.is_some_and(|rest| is_recursive || !rest.contains('/'))
}
