//! The diagnostic codes that the CLI raises, with their effects, and those of the cluster.

pub(crate) use sluice_model::codes::*;

/// Returns the code that the CLI or the cluster declares as `name`.
pub(crate) fn find_any(name: &str) -> Option<sluice_model::Code> {
    find(name).or_else(|| sluice_model::codes::find(name))
}

sluice_model::declare_codes! {
    pub(crate),

    // Reading from AWS, and calls to the cluster
    AWS_DENIED = "aws-denied": Unknown, Source;
    AWS_ERROR = "aws-error": Unknown, Source;
    AWS_UNREACHABLE = "aws-unreachable": Unknown, Source;
    DEADLINE_EXCEEDED = "deadline-exceeded": Unknown, Source;
    OUTCOME_UNKNOWN = "outcome-unknown": Unknown, Source;
    UNAVAILABLE = "unavailable": Unknown, Source;

    // `check`
    CLOUDFRONT_HEADER_REQUIRED = "cloudfront-header-required": RequestsFail, Source;
    ENDPOINT_NOT_PRIVATE = "endpoint-not-private": ProtectionLost, Source;
    ENDPOINT_TYPE_UNKNOWN = "endpoint-type-unknown": Unknown, Source;
    ROUTE_FAILS = "route-fails": RequestsFail, Source;

    // `migrate`: APIs and stages
    AUTHORIZER_ID_DIFFERS = "authorizer-id-differs": RequestsFail, Step;
    CONNECTIONS_API = "connections-api": RequestsFail, Step;
    IDENTITIES_NOT_COPIED = "identities-not-copied": RequestsFail, Step;
    INVOCATION_ROLE_MISSING = "invocation-role-missing": RequestsFail, Step;
    NOT_DEPLOYED = "not-deployed": RequestsFail, Step;
    PRIVATE_API = "private-api": RequestsFail, Step;
    ROLE_NOT_COPIED = "role-not-copied": RequestsFail, Step;
    STAGE_NOT_COPIED = "stage-not-copied": RequestsFail, Step;
    STAGE_VARIABLE_MISSING = "stage-variable-missing": RequestsFail, Step;
    LEVEL_TOO_LOW = "level-too-low": Either, Step;
    COPY_OUTDATED = "copy-outdated": Unknown, Source;
    LOCAL_CHANGE_RETAINED = "local-change-retained": Unknown, Source;
    NOT_IN_AWS = "not-in-aws": Unknown, Source;
    SETTING_UNKNOWN = "setting-unknown": Unknown, Source;
    CANARY_NOT_COPIED = "canary-not-copied": Neither, Source;
    EXPORT_INCOMPLETE = "export-incomplete": Neither, Source;
    KEY_DISABLED = "key-disabled": Neither, Source;
    KEY_REMOVED = "key-removed": Neither, Source;
    SETTING_NOT_COPIED = "setting-not-copied": Neither, Source;
    UNDEPLOYED_CHANGES_INCLUDED = "undeployed-changes-included": Neither, Source;
    USAGE_NOT_COPIED = "usage-not-copied": Neither, Source;
    /// The copy enforces the policy that the API has on AWS.
    POLICY_NOT_DEPLOYED = "policy-not-deployed": Neither, Source;
    /// A statement that cannot work has a warning of its own.
    POLICY_REVIEW = "policy-review": Neither, Source;

    // `migrate`: domains and web ACLs
    CERTIFICATE_MISSING = "certificate-missing": RequestsFail, Step;
    CLIENT_CERTIFICATE_NOT_COPIED = "client-certificate-not-copied": RequestsFail, Step;
    CLIENT_CERTIFICATE_REPLACED = "client-certificate-replaced": RequestsFail, Step;
    PRIVATE_KEY_NOT_COPIED = "private-key-not-copied": RequestsFail, Step;
    SECURITY_POLICY_NOT_COPIED = "security-policy-not-copied": ProtectionLost, Source;
    WAF_RULE_OMITTED = "waf-rule-omitted": ProtectionLost, Step;
    TRUST_STORE_LOCAL = "trust-store-local": Unknown, Source;
    WEB_ACL_LOCAL = "web-acl-local": Unknown, Source;

    // `migrate`: functions
    FUNCTION_FEATURE_UNSUPPORTED = "function-feature-unsupported": RequestsFail, Source;
    ACCOUNT_DIFFERS = "account-differs": RequestsFail, Step;
    CODE_NOT_EXPORTED = "code-not-exported": RequestsFail, Step;
    FUNCTION_SETTING_MISSING = "function-setting-missing": RequestsFail, Step;
    FUNCTIONS_REMOTE = "functions-remote": RequestsFail, Step;
    VPC_NOT_COPIED = "vpc-not-copied": RequestsFail, Step;
    MAPPING_DISABLED = "mapping-disabled": Neither, Step;
    MAPPING_NOT_COPIED = "mapping-not-copied": Neither, Step;
    FUNCTION_LOCAL = "function-local": Unknown, Source;
    MAPPING_ENABLED = "mapping-enabled": Neither, Source;
    PROVISIONED_PER_NODE = "provisioned-per-node": Neither, Source;
    /// Clients gain no access; only another API's author could call the function.
    FUNCTION_UNRESTRICTED = "function-unrestricted": Neither, Source;
}
