//! `kind: IamPolicy`, `IamUser`, `IamRole` and `IamAccessKey`: IAM identities and their permissions.
//!
//! ```yaml
//! kind: IamPolicy
//! name: pets
//! spec:
//!   policyDocument:
//!     Version: "2012-10-17"
//!     Statement: [{ Effect: Allow, Action: execute-api:Invoke, Resource: "arn:aws:execute-api:*:*:*/prod/GET/*" }]
//! ---
//! kind: IamUser
//! name: ann
//! spec: { attachedPolicies: [pets] }
//! ---
//! kind: IamAccessKey
//! name: AKIAIOSFODNN7EXAMPLE
//! spec: { userName: ann, secretAccessKey: { valueFrom: { env: ANNS_SECRET } } }
//! ```

use std::collections::BTreeMap;

use serde_json::Value;
use sluice_proto::{
    model::{IamAccessKey, IamPolicy, IamRole, IamUser},
    raft::Table,
};

use super::{
    document::FileDocument,
    export::{json_of, set},
    names::Names,
    spec::Spec,
};
use crate::{StateView, document::read, error::AdminError};

const SET_AT_CREATION: &str = "this field is set by the server when the object is created";
const VERSIONED: &str = "policy versions are managed through the AWS management API; set policyDocument instead";

impl FileDocument for IamPolicy {
    const NAME_FIELD: &str = "policyName";
    const SERVER_FIELDS: &[(&str, &str)] = &[
        ("createDate", SET_AT_CREATION),
        ("defaultVersion", VERSIONED),
        ("otherVersions", VERSIONED),
        ("lastVersionNumber", VERSIONED),
    ];

    fn prepare(spec: &mut Spec<'_>, _: &str, _: &StateView, _: &Names) -> Result<(), AdminError> {
        spec.write_out("policyDocument");
        Ok(())
    }

    /// Sets the policy's name and copies its stored version history, because a file contains only the default version.
    fn identify(&mut self, name: &str, view: &StateView) -> Result<Option<u64>, AdminError> {
        let stored = read::by_id::<Self>(view, name).unwrap_or_default();
        name.clone_into(&mut self.policy_name);
        self.default_version = stored.default_version;
        self.other_versions = stored.other_versions;
        self.last_version_number = stored.last_version_number;
        Ok(None)
    }

    fn into_json(self, _: &StateView) -> Value {
        let mut spec = json_of(&self);
        set(&mut spec, "policyDocument", parse(&self.policy_document));
        spec
    }
}

impl FileDocument for IamUser {
    const NAME_FIELD: &str = "userName";
    const SERVER_FIELDS: &[(&str, &str)] = &[("userId", SET_AT_CREATION), ("createDate", SET_AT_CREATION)];

    fn prepare(spec: &mut Spec<'_>, _: &str, _: &StateView, _: &Names) -> Result<(), AdminError> {
        spec.write_out_values("inlinePolicies");
        Ok(())
    }

    fn into_json(self, _: &StateView) -> Value {
        with_inline_policies(json_of(&self), &self.inline_policies)
    }
}

fn with_inline_policies(mut spec: Value, policies: &BTreeMap<String, String>) -> Value {
    if !policies.is_empty() {
        set(&mut spec, "inlinePolicies", policies.iter().map(|(name, text)| (name, parse(text))).collect());
    }
    spec
}

impl FileDocument for IamRole {
    const NAME_FIELD: &str = "roleName";
    const SERVER_FIELDS: &[(&str, &str)] = &[("roleId", SET_AT_CREATION), ("createDate", SET_AT_CREATION)];

    fn prepare(spec: &mut Spec<'_>, _: &str, _: &StateView, _: &Names) -> Result<(), AdminError> {
        spec.write_out("assumeRolePolicyDocument");
        spec.write_out_values("inlinePolicies");
        Ok(())
    }

    fn into_json(self, _: &StateView) -> Value {
        let mut spec = json_of(&self);
        if let Some(document) = &self.assume_role_policy_document {
            set(&mut spec, "assumeRolePolicyDocument", parse(document));
        }
        with_inline_policies(spec, &self.inline_policies)
    }
}

impl FileDocument for IamAccessKey {
    const NAME_FIELD: &str = "accessKeyId";
    const SERVER_FIELDS: &[(&str, &str)] = &[("createDate", SET_AT_CREATION)];

    fn prepare(spec: &mut Spec<'_>, name: &str, view: &StateView, _: &Names) -> Result<(), AdminError> {
        if spec.contains("secretAccessKey") || read::by_id::<Self>(view, name).is_some() {
            return Ok(());
        }
        // A generated secret would appear in the output of `apply`.
        let hint = "write secretAccessKey: {valueFrom: {env: NAME}}, or use `sluice iam access-key create`";
        Err(AdminError::invalid("spec.secretAccessKey", "a new access key requires secretAccessKey", hint))
    }

    /// A new key gets the owner of its user, so the user's name must be one that the files may select.
    fn identify(&mut self, name: &str, view: &StateView) -> Result<Option<u64>, AdminError> {
        name.clone_into(&mut self.access_key_id);
        crate::team::check_definition(view, Table::IamUser, &self.user_name, "spec.userName").map(|_| None)
    }

    /// Excludes management-only access keys from exports, because configuration files cannot create them.
    fn is_exported(&self) -> bool {
        !self.management_only()
    }
}

/// Parses a stored policy's JSON text, because configuration files show policies as objects.
fn parse(policy: &str) -> Value {
    serde_json::from_str(policy).unwrap_or_default()
}
