//! Authenticates IAM principals by their SigV4 signature and evaluates their identity policies.
//!
//! AWS: "How Amazon API Gateway works with IAM". The action is `apigateway:` and the HTTP method, and the resource is
//! `arn:PARTITION:apigateway:REGION::PATH`. As on data nodes, the partition and region in a policy are ignored. A request is
//! denied if a policy cannot be read or tests a condition key that has no source here.

use std::{borrow::Cow, cell::Cell, fmt, net::IpAddr};

use http::{HeaderMap, Method, Uri};
use prost::Message as _;
use sluice_model::{AwsAccount, CredentialKey, ids::ACCOUNT_ID};
use sluice_policy::{Asked, Attached, Facts, Policy, Verdict};
use sluice_proto::{
    admin::ErrorDetails,
    model::{Account, IamAccessKey, IamPolicy, IamRole, IamUser},
    raft::IamCaller,
};
use sluice_sigv4::{BodyHash, Signature, SigningKeys, Unverified};
use sluice_state::{Tables, View};
use tonic::{Code, Status};

use crate::{
    document::{read, resource_kind::ResourceKind},
    error::{Reason, Refused},
    node::clock::now_ms,
};

/// The service name in signatures, actions and ARNs.
const SERVICE: &str = "apigateway";

/// An HTTP request to the AWS management API, as its client signed it.
#[derive(Clone)]
pub struct SignedRequest {
    /// The HTTP method.
    pub method: Method,
    /// The request target, as received.
    pub uri: Uri,
    /// The value of `Host` or `:authority`.
    pub host: String,
    /// All request headers.
    pub headers: HeaderMap,
    /// The hash of the whole body.
    pub body_hash: BodyHash,
    /// Whether the request arrived over TLS.
    pub secure_transport: bool,
}

impl fmt::Debug for SignedRequest {
    /// Omits the headers and the query, which can hold a session token.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "SignedRequest({} {})", self.method, self.uri.path())
    }
}

/// An IAM user or role session with a valid access key; a request extension.
#[derive(Debug, Clone)]
pub(crate) struct IamPrincipal {
    pub(crate) arn: String,
    pub(crate) caller: IamCaller,
    attached_policies: Vec<String>,
}

impl IamPrincipal {
    /// Verifies the signature of `request`. `key` opens stored secrets and session tokens.
    ///
    /// # Errors
    /// The signature or the access key is not valid.
    pub(crate) fn authenticate<T: Tables>(
        view: &View<T>,
        key: &CredentialKey,
        request: &SignedRequest,
        source_ip: IpAddr,
    ) -> Result<Self, Unverified> {
        let signed = sluice_sigv4::Request {
            verb: request.method.as_str(),
            path: request.uri.path(),
            query: request.uri.query().unwrap_or_default(),
            host: &request.host,
            headers: &request.headers,
        };
        let signature = Signature::read_for_service(&signed, SERVICE, now_seconds())?;
        let mut caller = IamCaller {
            access_key_id: signature.access_key_id().to_owned(),
            http_method: signed.verb.to_owned(),
            path: signed.path.to_owned(),
            source_ip: source_ip.to_canonical().to_string(),
            secure_transport: request.secure_transport,
            ..IamCaller::default()
        };
        let secret = match signature.token() {
            None => find(view, &caller.access_key_id).and_then(|access_key| key.secret_of(&access_key)),
            Some(token) => {
                let session = key.open_session(token).filter(|session| session.access_key_id == caller.access_key_id);
                session.map(|session| {
                    caller.role_name = session.role_name;
                    caller.role_id = session.role_id;
                    caller.role_session_name = session.role_session_name;
                    caller.expiration = session.expiration;
                    session.secret_access_key
                })
            }
        };
        let secret = secret.ok_or(Unverified::Unrecognized)?;
        let principal = Self::look_up(view, caller)?;
        SigningKeys::default().verify(&signature, &secret, &signed, request.body_hash.clone())?;
        Ok(principal)
    }

    /// Finds the user or role of `caller` in `view`. The signature must be verified separately.
    ///
    /// # Errors
    /// The access key is unknown, inactive or expired, or its user or role no longer exists.
    pub(crate) fn look_up<T: Tables>(view: &View<T>, caller: IamCaller) -> Result<Self, Unverified> {
        let account = account(view);
        if caller.role_name.is_empty() {
            let access_key = find::<IamAccessKey, _>(view, &caller.access_key_id);
            let active = access_key.filter(|access_key| access_key.status.as_deref() != Some("Inactive"));
            let user = active.and_then(|access_key| find::<IamUser, _>(view, &access_key.user_name));
            let user = user.ok_or(Unverified::Unrecognized)?;
            return Ok(Self {
                arn: account.user_arn(&user.user_name),
                caller,
                attached_policies: user.attached_policies,
            });
        }
        let role = find::<IamRole, _>(view, &caller.role_name);
        let role = role.filter(|role| role.role_id.as_deref().unwrap_or_default() == caller.role_id);
        let role = role.ok_or(Unverified::Unrecognized)?;
        if caller.expiration <= now_seconds() {
            return Err(Unverified::Expired);
        }
        let arn = account.session_arn(&caller.role_name, &caller.role_session_name);
        Ok(Self { arn, caller, attached_policies: role.attached_policies })
    }

    /// Checks that a policy allows the signed request and that none denies it.
    ///
    /// # Errors
    /// `Denied`, with AWS's message.
    pub(crate) fn check_policies<T: Tables>(&self, view: &View<T>) -> Result<(), Refused> {
        let account = account(view);
        let prefix = format!("arn:{}:{SERVICE}:{}:", account.partition(), account.region());
        let action = format!("{SERVICE}:{}", self.caller.http_method);
        let resource = format!("{prefix}:{}", self.caller.path);
        let facts = ConditionKeys { caller: &self.caller, has_unsupported: Cell::new(false) };
        let request = Asked { action: &action, resource: &resource, facts: &facts };
        let verdict =
            |name: &String| read_policy(view, name, &prefix).map_or(Verdict::Denied, |policy| policy.judge(&request));
        let verdicts: Vec<Verdict> = self.attached_policies.iter().map(verdict).collect();
        let why = if !is_canonical(&self.caller.path) {
            "because the path is not in canonical form".to_owned()
        } else if facts.has_unsupported.get() {
            "because a policy uses a condition key that is not supported for management requests".to_owned()
        } else if verdicts.contains(&Verdict::Denied) {
            "with an explicit deny in an identity-based policy".to_owned()
        } else if verdicts.contains(&Verdict::Allowed) {
            return Ok(());
        } else {
            format!("because no identity-based policy allows the {action} action")
        };
        let message =
            format!("User: {} is not authorized to perform: {action} on resource: {resource} {why}", self.arn);
        Err(Refused::new(Reason::Denied, message))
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

/// Returns whether `path` is the only spelling of its resource. Another spelling would bypass a `Deny` statement.
fn is_canonical(path: &str) -> bool {
    let escapes_unreserved = |rest: &str| {
        let byte = rest.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
        byte.is_none_or(|byte| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte))
    };
    !path.split('/').skip(1).any(|segment| matches!(segment, "" | "." | ".."))
        && !path.split('%').skip(1).any(escapes_unreserved)
}

/// Reads a policy and replaces the partition and region of its API Gateway ARNs with those of `prefix`.
fn read_policy<T: Tables>(view: &View<T>, name: &str, prefix: &str) -> Option<Policy> {
    let document = serde_json::from_str(&find::<IamPolicy, _>(view, name)?.policy_document).ok()?;
    let policy = Policy::read(&document, Attached::ToCaller).ok()?;
    Some(policy.with_resources(|pattern| match pattern.splitn(5, ':').collect::<Vec<_>>()[..] {
        ["arn", _, SERVICE, _, rest] => format!("{prefix}{rest}"),
        _ => pattern.to_owned(),
    }))
}

struct ConditionKeys<'a> {
    caller: &'a IamCaller,
    has_unsupported: Cell<bool>,
}

impl Facts for ConditionKeys<'_> {
    fn fact(&self, key: &str) -> Option<Cow<'_, str>> {
        match key {
            "aws:sourceip" => Some(self.caller.source_ip.as_str().into()),
            "aws:securetransport" => Some(self.caller.secure_transport.to_string().into()),
            "aws:currenttime" | "aws:epochtime" => Some(now_seconds().to_string().into()),
            _ => {
                self.has_unsupported.set(true);
                None
            }
        }
    }
}

fn find<N: ResourceKind, T: Tables>(view: &View<T>, id: &str) -> Option<N> {
    let key = [id.to_owned()];
    // An access key ID is client input, and not every text is a valid row key.
    sluice_model::part::key_is_valid(&key).then(|| read::find(view, &key))?.map(|found| found.document)
}

fn account<T: Tables>(view: &View<T>) -> AwsAccount {
    find::<Account, _>(view, ACCOUNT_ID).as_ref().map(AwsAccount::from_document).unwrap_or_default()
}

fn now_seconds() -> i64 {
    i64::try_from(now_ms(0) / 1_000).unwrap_or(i64::MAX)
}
