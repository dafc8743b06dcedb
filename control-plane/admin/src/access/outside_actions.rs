//! The IAM actions of a call to an outside service, which may be known only in part.

use std::fmt;

use sluice_policy::Policy;
use sluice_proto::raft::IamAction;

/// The name of an action, or an ARN without its region and account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Name {
    Exact(String),
    /// Only the start is known. An `Allow` must cover every such name, and a `Deny` applies if it could cover one.
    Prefix(String),
}

impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exact(name) => out.write_str(name),
            Self::Prefix(start) => write!(out, "{start}*"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OutsideAction {
    pub(crate) action: Name,
    pub(crate) resource: Name,
    /// False for an alternative reading of the request, which only `Deny` statements affect.
    pub(crate) needs_allow: bool,
}

impl OutsideAction {
    pub(crate) fn new(action: Name, resource: Name) -> Self {
        Self { action, resource, needs_allow: true }
    }

    pub(crate) fn deny_only(self) -> Self {
        Self { needs_allow: false, ..self }
    }

    pub(crate) fn is_exact(&self) -> bool {
        matches!((&self.action, &self.resource), (Name::Exact(_), Name::Exact(_)))
    }

    pub(crate) fn to_iam(&self) -> IamAction {
        IamAction { action: self.action.to_string(), resource: self.resource.to_string() }
    }

    /// Returns a version of `policy` that fails closed on the unknown parts of this action.
    pub(super) fn narrow(&self, mut policy: Policy) -> Policy {
        if let Name::Prefix(start) = &self.action {
            policy = policy.for_unknown_action(start);
        }
        let Name::Prefix(start) = &self.resource else { return policy };
        if start.starts_with("arn:aws:secretsmanager:::secret:") {
            // The unknown part is the six random characters of a secret's ARN.
            let any_suffix = format!("{start}??????");
            policy = policy.with_resources(|pattern| if pattern == any_suffix { "*" } else { pattern }.to_owned());
        }
        policy.for_unknown_resource(start)
    }
}
