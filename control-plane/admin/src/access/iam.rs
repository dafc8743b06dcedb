//! IAM principals: the users and role sessions that sign requests to the AWS management API.
//!
//! A principal's rights are those of the operator role that an admin granted to its access key, narrowed by its user's
//! policies. A temporary key has no grant. A function has the grant of its role, narrowed by the role's policies.

use prost::Message as _;
use sluice_identity::OperatorRole;
use sluice_model::{
    AwsAccount,
    limits::ACTOR_BYTES_MAX,
    owner::{Owner, OwnerId},
};
use sluice_plan::{
    StateView,
    document::read,
    error::{AdminError, Attempted, Reason},
};
use sluice_proto::{
    admin::ErrorDetails,
    model::{IamAccessKey, IamRole, IamUser},
    raft::{IamAction, IamCaller},
};
use sluice_sigv4::Unverified;
use tonic::{Code, Status};

use super::{
    grants::{self, Grantee},
    outside_actions::OutsideAction,
    policies::{self, PolicyHolder},
    restrictions::require_team,
};
use crate::node::clock::now_seconds;

/// The length at which the audit trail truncates a denied action.
const ACTION_CHARS_MAX: usize = 200;

/// An IAM user or role session with a valid access key; a request extension.
#[derive(Debug, Clone)]
pub(crate) struct IamPrincipal {
    pub(crate) arn: String,
    /// AWS's unique ID of the user or role session.
    pub(crate) user_id: String,
    pub(crate) account: AwsAccount,
    /// The name in commands and in the audit trail: the access key ID, then the ARN in parentheses.
    pub(crate) actor: String,
    pub(crate) caller: IamCaller,
    /// The role that is granted to the access key.
    pub(crate) role: Option<OperatorRole>,
    /// The team to which the grant is limited or, for a function, the owner of its role.
    pub(crate) owner: Owner,
    /// The ID of `owner`. A restore may have removed that team.
    pub(crate) owner_id: OwnerId,
    /// The user of the access key or the role of the function. `None` for a temporary key.
    holder: Option<PolicyHolder>,
}

impl IamPrincipal {
    /// Finds the user or role of `caller` in `view`. The signature must be verified separately.
    ///
    /// # Errors
    /// The access key is unknown, inactive, replaced or expired, or its user or role does not exist.
    pub(crate) fn look_up(view: &StateView, caller: IamCaller) -> Result<Self, Unverified> {
        let account = read::aws_account(view);
        let (arn, user_id, grant, holder) = if caller.role_name.is_empty() {
            let key = read::by_id::<IamAccessKey>(view, &caller.access_key_id).filter(grants::is_active);
            let key = key.filter(|key| grants::fingerprint(view, key) == caller.key_fingerprint);
            let user = key.and_then(|key| read::by_id::<IamUser>(view, &key.user_name));
            let user = user.ok_or(Unverified::Unrecognized)?;
            let grant = grants::find(view, &caller.access_key_id);
            let grant = grant.filter(|grant| grant.key_fingerprint == caller.key_fingerprint);
            (
                account.user_arn(&user.user_name),
                user.user_id.clone().unwrap_or_default(),
                grant,
                Some(PolicyHolder::User(user)),
            )
        } else {
            let role = read::by_id::<IamRole>(view, &caller.role_name);
            let role = role.filter(|role| role.role_id() == caller.role_id).ok_or(Unverified::Unrecognized)?;
            if !caller.is_function && caller.expiration <= now_seconds() {
                return Err(Unverified::Expired);
            }
            let grant =
                caller.is_function.then(|| grants::find(view, &grants::roles::grant_id(&caller.role_name))).flatten();
            let grant = grant.filter(|grant| grants::roles::is_current(view, grant));
            let holder =
                caller.is_function.then(|| PolicyHolder::Role { role, arn: account.role_arn(&caller.role_name) });
            let user_id = format!("{}:{}", caller.role_id, caller.role_session_name);
            (account.session_arn(&caller.role_name, &caller.role_session_name), user_id, grant, holder)
        };
        // Key IDs and names are ASCII.
        let actor = format!("{} ({arn})", caller.access_key_id).chars().take(ACTOR_BYTES_MAX).collect();
        let role = grant.as_ref().and_then(|grant| OperatorRole::parse(&grant.role));
        let owner_id = match &grant {
            Some(grant) => grants::team_id(view, grant),
            None if caller.is_function => view.team_id(Grantee::Role(&caller.role_name).owner(view).name()),
            None => OwnerId::platform(),
        };
        Ok(Self { arn, user_id, account, actor, caller, role, owner: owner_id.named_owner(), owner_id, holder })
    }

    /// Checks that the access key has a grant and that the policies allow every action of the request. Returns the granted role.
    ///
    /// # Errors
    /// `Denied`, with a message in AWS's form.
    pub(crate) fn authorize(&self, view: &StateView) -> Result<OperatorRole, AdminError> {
        let role = self.require_grant(view)?;
        self.check_actions(view, &self.caller.actions).map(|()| role)
    }

    /// Checks that the access key is granted the role `deployer`, and that the policies allow a call to an outside service.
    ///
    /// # Errors
    /// `Denied`, with a message in AWS's form.
    pub(crate) fn authorize_outside(&self, view: &StateView, actions: &[OutsideAction]) -> Result<(), AdminError> {
        if self.require_grant(view)? < OperatorRole::Deployer {
            return Err(self.lacking(OperatorRole::Deployer));
        }
        match policies::first_outside_denial(view, self.require_holder()?, &self.arn, &self.caller, actions) {
            Some((action, reason)) => Err(self.denied_action(&action, &reason)),
            None => Ok(()),
        }
    }

    /// Returns the granted role, for a request that has at least one action.
    fn require_grant(&self, view: &StateView) -> Result<OperatorRole, AdminError> {
        let holder = self.require_holder()?;
        let Some(role) = self.role else {
            return Err(self.denied(&match holder {
                PolicyHolder::User(user) => format!(
                    "because the access key has no management grant; ask an admin to run `sluice iam grant create \
                     --user {} --role ROLE --management-only`",
                    user.user_name
                ),
                PolicyHolder::Role { role, .. } => format!(
                    "because the function's role has no management grant; ask an admin to run `sluice iam grant create \
                     --function-role {} --role deployer`",
                    role.role_name
                ),
            }));
        };
        if self.caller.actions.is_empty() {
            return Err(self.denied("because the request has no IAM action"));
        }
        require_team(view, &self.owner_id)?;
        Ok(role)
    }

    /// Returns whether any policy can narrow the grant.
    pub(crate) fn has_policies(&self) -> bool {
        self.holder.as_ref().is_some_and(PolicyHolder::has_policies)
    }

    /// Checks that the user's policies allow `actions`.
    ///
    /// # Errors
    /// `Denied`, with a message in AWS's form.
    pub(crate) fn check_actions(&self, view: &StateView, actions: &[IamAction]) -> Result<(), AdminError> {
        match policies::first_denial(view, self.require_holder()?, &self.arn, &self.caller, actions) {
            Some((action, reason)) => Err(self.denied_action(action, &reason)),
            None => Ok(()),
        }
    }

    fn require_holder(&self) -> Result<&PolicyHolder, AdminError> {
        self.holder.as_ref().ok_or_else(|| self.denied("because temporary access keys have no management rights"))
    }

    /// Returns the error for a request that needs the role `least`.
    pub(crate) fn lacking(&self, least: OperatorRole) -> AdminError {
        let granted = self.role.map_or("none", OperatorRole::as_str);
        let grantee = if self.caller.is_function { "function" } else { "access key" };
        self.denied(&format!("because it needs the role {least}, but the {grantee} is granted the role {granted}"))
    }

    /// Returns a `Denied` error that names the request's first IAM action.
    pub(crate) fn denied(&self, reason: &str) -> AdminError {
        let unknown = IamAction { action: "this request".to_owned(), resource: "*".to_owned() };
        self.denied_action(self.caller.actions.first().unwrap_or(&unknown), reason)
    }

    fn denied_action(&self, IamAction { action, resource }: &IamAction, reason: &str) -> AdminError {
        let message =
            format!("User: {} is not authorized to perform: {action} on resource: {resource} {reason}", self.arn);
        let row = format!("{action} on {resource}");
        let row = row.chars().filter(|c| !c.is_control()).take(ACTION_CHARS_MAX);
        let attempted = Attempted::new(vec![row.collect()], 0);
        AdminError::new(Reason::Denied, message).attempting(attempted)
    }
}

/// Returns the status for a failed authentication: AWS's message, and a code that identifies AWS's error type.
pub(crate) fn unauthenticated(error: &Unverified) -> Status {
    let code = match error {
        Unverified::Unsigned => "missing-authentication-token",
        Unverified::Incomplete(_) => "incomplete-signature",
        Unverified::Invalid(_) => "invalid-signature",
        Unverified::Unrecognized => "unrecognized-client",
        Unverified::Expired => "expired-token",
    };
    let details = ErrorDetails { code: code.to_owned(), ..ErrorDetails::default() };
    Status::with_details(Code::Unauthenticated, error.to_string(), details.encode_to_vec().into())
}
