//! Identifies the function for which a data node calls, and reads the parameters of stacks for it.
//!
//! The data node's certificate is the only proof that the function made the call.

use std::net::SocketAddr;

use http::request::Parts;
use sluice_model::ssm;
use sluice_plan::{StateView, document::read};
use sluice_proto::{
    model::{Function, IamRole},
    raft::{IamAction, IamCaller, Table},
    sync::{CallingFunction, ParameterQuery, StackParameter},
};
use tonic::Status;

use super::{EntryPoint, signature::IamIdentity, stack_store::StackSnapshot};
use crate::{
    access::{
        grants::roles::{grant_id, role_of_version},
        iam::{IamPrincipal, unauthenticated},
    },
    outside::{parameter_stacks, parameter_value},
};

impl EntryPoint {
    /// Returns the identity of a function that sent `request` through the data node at `address`.
    ///
    /// # Errors
    /// `PermissionDenied` if the function has no role. `Unavailable` without a leader. `ResourceExhausted` if its team exceeds its
    /// call rate.
    pub async fn identify_function(
        &self,
        function: &CallingFunction,
        request: &Parts,
        address: SocketAddr,
    ) -> Result<IamIdentity, Status> {
        let caller = IamCaller {
            http_method: request.method.to_string(),
            path: request.uri.path().to_owned(),
            ..IamCaller::default()
        };
        let principal = self.stacks.fresh_snapshot().await?.read(|view| principal(view, function, caller, address))?;
        IamIdentity::from_principal(principal, address, self.verifier.clone())
    }
}

impl StackSnapshot {
    /// Returns the keys of the stacks that have SSM parameters.
    pub fn parameter_stacks(&self) -> Vec<String> {
        self.read(parameter_stacks)
    }

    /// Returns the parameters in `query.names` that belong to the function's owner.
    ///
    /// # Errors
    /// `PermissionDenied` unless the function's role may read them all. `InvalidArgument` if a name selects a version, or if the
    /// operation is not one that reads them.
    pub fn read_parameters(&self, query: &ParameterQuery, address: SocketAddr) -> Result<Vec<StackParameter>, Status> {
        let function = query.function.clone().unwrap_or_default();
        self.read(|view| {
            let (team, account) = (owner(view, &function)?, read::aws_account(view));
            let arn = |name: &str| {
                format!(
                    "arn:{}:ssm:{}:{}:parameter/{}",
                    account.partition(),
                    function.region,
                    account.id(),
                    name.trim_start_matches('/')
                )
            };
            let mut found = Vec::new();
            for requested in &query.names {
                let (name, has_selector) = ssm::parameter_name(requested);
                let Some(value) = parameter_value(view, team.as_deref(), self.key(), name) else { continue };
                if !matches!(query.operation.as_str(), "GetParameter" | "GetParameters" | "GetParametersByPath") {
                    return Err(Status::invalid_argument(ssm::owned_by_stack(&query.operation, name)));
                }
                if has_selector {
                    return Err(Status::invalid_argument(ssm::has_no_versions(name)));
                }
                found.push(StackParameter {
                    requested: requested.clone(),
                    name: name.to_owned(),
                    arn: arn(name),
                    value,
                });
            }
            if found.is_empty() {
                return Ok(found);
            }
            // The operation becomes the IAM action, so a data node must not substitute another one that the role has.
            let resources = match (query.operation.as_str(), query.path.as_str()) {
                ("GetParameter" | "GetParameters", "") => found.iter().map(|one| one.arn.clone()).collect(),
                ("GetParametersByPath", path) if !path.is_empty() => vec![arn(path)],
                _ => return Err(Status::invalid_argument("The operation does not match the query for parameters")),
            };
            let action = |resource| IamAction { action: format!("ssm:{}", query.operation), resource };
            let actions: Vec<_> = resources.into_iter().map(action).collect();
            principal(view, &function, IamCaller::default(), address)?.check_actions(view, &actions)?;
            Ok(found)
        })
    }
}

/// Returns the function's team, if the function still has the role and the owner that the data node reports.
fn owner(view: &StateView, function: &CallingFunction) -> Result<Option<String>, Status> {
    let CallingFunction { name, version, role_name, owner_id, .. } = function;
    let stored = read::by_id::<Function>(view, name);
    let is_current = stored.is_some_and(|stored| role_of_version(&stored, version).unwrap_or_default() == role_name)
        && view.owner_id(&view.owner(Table::Function, name)).is_some_and(|id| id.as_str() == owner_id);
    if !is_current {
        return Err(Status::permission_denied(format!(
            "The function {name} was deleted, or has another role or owner"
        )));
    }
    Ok(view.owner_of(Table::Function, &[name]))
}

/// Returns the function's role as the caller of `request`.
fn principal(
    view: &StateView,
    function: &CallingFunction,
    request: IamCaller,
    address: SocketAddr,
) -> Result<IamPrincipal, Status> {
    let (team, CallingFunction { name, role_name, region, .. }) = (owner(view, function)?, function);
    let role = read::by_id::<IamRole>(view, role_name);
    let role = role.filter(|_| view.owner_of(Table::IamRole, &[role_name]) == team).ok_or_else(|| {
        Status::permission_denied(format!(
            "The function {name} has no IAM role in the cluster; create a role that allows the action, in the function's team, and \
             pass it to `sluice function set {name} --role`"
        ))
    })?;
    let caller = IamCaller {
        is_function: true,
        access_key_id: grant_id(role_name),
        role_name: role.role_name,
        role_id: role.role_id.unwrap_or_default(),
        role_session_name: name.clone(),
        source_ip: address.ip().to_canonical().to_string(),
        secure_transport: true,
        region: region.clone(),
        ..request
    };
    IamPrincipal::look_up(view, caller).map_err(|error| unauthenticated(&error))
}
