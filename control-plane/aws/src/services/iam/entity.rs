//! Reads and changes the role, user or policy that a request names.

use std::collections::BTreeMap;

use http::StatusCode;
use sluice_model::AwsAccount;
use sluice_proto::{
    admin::{Delete, Operation, operation},
    model::{IamPolicy, IamRole, IamUser},
};
use tonic::Code;

use super::{
    errors::no_such_entity,
    input::{self, Members},
};
use crate::{
    client::{AdminClient, Document, Versioned, reference},
    error::{AwsError, OperationError, Result},
};

/// A role, user or customer-managed policy.
pub(super) trait Entity: Document {
    /// Whether tag keys are case-insensitive. As on AWS, they are for users and roles, but not for policies.
    const FOLDS_TAG_KEYS: bool = true;

    /// Returns the name of the entity that a request addresses.
    fn addressed_name(members: &Members) -> Result<&str, AwsError>;

    /// Returns whether this entity, found by name, also matches the rest of the request, such as the path in a policy ARN.
    fn is_addressed(&self, _members: &Members) -> bool {
        true
    }

    fn not_found(members: &Members) -> AwsError;

    fn tags(&mut self) -> &mut BTreeMap<String, String>;
}

impl Entity for IamRole {
    fn addressed_name(members: &Members) -> Result<&str, AwsError> {
        input::name("roleName", &members.role_name)
    }

    fn not_found(members: &Members) -> AwsError {
        let name = members.role_name.as_deref().unwrap_or_default();
        no_such_entity(format!("The role with name {name} cannot be found."))
    }

    fn tags(&mut self) -> &mut BTreeMap<String, String> {
        &mut self.tags
    }
}

impl Entity for IamUser {
    fn addressed_name(members: &Members) -> Result<&str, AwsError> {
        input::name("userName", &members.user_name)
    }

    fn not_found(members: &Members) -> AwsError {
        let name = members.user_name.as_deref().unwrap_or_default();
        no_such_entity(format!("The user with name {name} cannot be found."))
    }

    fn tags(&mut self) -> &mut BTreeMap<String, String> {
        &mut self.tags
    }
}

impl Entity for IamPolicy {
    const FOLDS_TAG_KEYS: bool = false;

    fn addressed_name(members: &Members) -> Result<&str, AwsError> {
        let arn = members.policy_arn()?;
        if arn.is_aws_managed {
            let message = format!("This operation is not allowed on the AWS-managed policy {}.", arn.text);
            return Err(AwsError::new(StatusCode::FORBIDDEN, "AccessDenied", message));
        }
        Ok(arn.name)
    }

    fn is_addressed(&self, members: &Members) -> bool {
        members.policy_arn().is_ok_and(|arn| arn.path == self.path.as_deref().unwrap_or("/"))
    }

    fn not_found(members: &Members) -> AwsError {
        let arn = members.policy_arn.as_deref().unwrap_or_default();
        no_such_entity(match &members.version_id {
            Some(version) => format!("Policy {arn} version {version} does not exist or is not attachable."),
            None => format!("Policy {arn} was not found."),
        })
    }

    fn tags(&mut self) -> &mut BTreeMap<String, String> {
        &mut self.tags
    }
}

/// Returns the ARN of an entity. `kind` is `role`, `user` or `policy`.
pub(super) fn arn(account: &AwsAccount, kind: &str, path: Option<&str>, name: &str) -> String {
    format!("arn:{}:iam::{}:{kind}{}{name}", account.partition(), account.id(), path.unwrap_or("/"))
}

pub(super) async fn get<E: Entity>(admin: &AdminClient, members: &Members) -> Result<E> {
    Ok(get_versioned(admin, members).await?.document)
}

async fn get_versioned<E: Entity>(admin: &AdminClient, members: &Members) -> Result<Versioned<E>> {
    let found = admin.get_versioned::<E>(&[E::addressed_name(members)?]).await;
    let found = found.map_err(|error| with_aws_message::<E>(error, members))?;
    if found.document.is_addressed(members) { Ok(found) } else { Err(E::not_found(members).into()) }
}

pub(super) async fn update<E: Entity>(
    admin: &AdminClient,
    members: &Members,
    mut edit: impl FnMut(&mut E) -> Result<(), AwsError> + Send,
) -> Result<E> {
    let edit = |entity: &mut E| {
        if entity.is_addressed(members) { Ok(edit(entity)?) } else { Err(E::not_found(members).into()) }
    };
    admin.update(&[E::addressed_name(members)?], edit).await.map_err(|error| with_aws_message::<E>(error, members))
}

/// Deletes an entity, unless `conflict` returns a reason or the entity changes in the meantime.
pub(super) async fn delete<E: Entity>(
    admin: &AdminClient,
    members: &Members,
    conflict: fn(&E) -> Option<&'static str>,
) -> Result<()> {
    let Versioned { document, version } = get_versioned::<E>(admin, members).await?;
    if let Some(reason) = conflict(&document) {
        return Err(super::errors::delete_conflict(reason).into());
    }
    let target = Some(reference::<E>(&[E::addressed_name(members)?]));
    let kind = Some(operation::Kind::Delete(Delete { target, expected_version: Some(version), ..Delete::default() }));
    admin.change(vec![Operation { kind }]).await.map(drop).map_err(|error| with_aws_message::<E>(error, members))
}

fn with_aws_message<E: Entity>(error: OperationError, members: &Members) -> OperationError {
    if error.is(Code::NotFound) { E::not_found(members).into() } else { error }
}
