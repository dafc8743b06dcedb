//! The diagnostic codes that the CLI raises, with their effects, and those of the cluster.

pub(crate) use sluice_model::codes::*;

/// Returns the code that the CLI or the cluster declares as `name`.
pub(crate) fn find_any(name: &str) -> Option<sluice_model::Code> {
    find(name).or_else(|| sluice_model::codes::find(name))
}

sluice_model::declare_codes! {
    pub(crate),

    // Reading from AWS, and calls to the cluster
    /// AWS denied a call that reads the configuration.
    AWS_DENIED = "aws-denied": Unknown, Source;
    /// A call to AWS failed.
    AWS_ERROR = "aws-error": Unknown, Source;
    /// AWS could not be reached.
    AWS_UNREACHABLE = "aws-unreachable": Unknown, Source;
    /// A call to the cluster timed out.
    DEADLINE_EXCEEDED = "deadline-exceeded": Unknown, Source;
    /// The cluster did not confirm a change, which may or may not have been applied.
    OUTCOME_UNKNOWN = "outcome-unknown": Unknown, Source;
    /// The cluster could not be reached, or has no leader.
    UNAVAILABLE = "unavailable": Unknown, Source;

    // Checks before a move
    /// A route requires a header that only CloudFront adds.
    CLOUDFRONT_HEADER_REQUIRED = "cloudfront-header-required": RequestsFail, Source;
    /// A policy has VPC conditions, but its API has no endpoint type and is therefore public.
    ENDPOINT_TYPE_UNKNOWN = "endpoint-type-unknown": Unknown, Source;
    /// Clients of a route get an error. The message gives the cause.
    ROUTE_FAILS = "route-fails": RequestsFail, Source;

    // Migration of APIs and stages
    /// An authorizer has another ID than on AWS, and `--skip-functions` left its function's permissions as they are. Give the function a
    /// permission for the local ID.
    AUTHORIZER_ID_DIFFERS = "authorizer-id-differs": RequestsFail, Step;
    /// Functions that stay on Lambda cannot reach the cluster's WebSocket connections with their role's key. Move the API together with its
    /// functions.
    CONNECTIONS_API = "connections-api": RequestsFail, Step;
    /// Methods use IAM authorization, but users and roles are not copied. Create the callers with `sluice iam`.
    IDENTITIES_NOT_COPIED = "identities-not-copied": RequestsFail, Step;
    /// The API invokes functions as a role that is not copied, so functions with a policy deny it.
    INVOCATION_ROLE_MISSING = "invocation-role-missing": RequestsFail, Step;
    /// No credential is named after a function's role, and there is no default one. Its calls to AWS services fail.
    FUNCTION_CREDENTIAL_MISSING = "function-credential-missing": Unknown, Step;
    /// A function's role is not copied. Without it, the function cannot invoke the cluster's functions or publish metrics.
    FUNCTION_ROLE_MISSING = "function-role-missing": Unknown, Step;
    /// No data node has started a function before it was put into service, or neither it nor its earlier copy starts.
    FUNCTION_NOT_INITIALIZED = "function-not-initialized": Unknown, Step;
    /// An API or stage is not deployed on AWS, so it is not copied.
    NOT_DEPLOYED = "not-deployed": RequestsFail, Step;
    /// The API is private, and its VPC endpoints are not copied.
    PRIVATE_API = "private-api": RequestsFail, Step;
    /// The API calls AWS services with roles that are not copied. Provide access keys with `sluice credential create`.
    ROLE_NOT_COPIED = "role-not-copied": RequestsFail, Step;
    /// A usage plan or domain omits a stage that was not copied.
    STAGE_NOT_COPIED = "stage-not-copied": RequestsFail, Step;
    /// An integration or authorizer needs a stage variable that is not set.
    STAGE_VARIABLE_MISSING = "stage-variable-missing": RequestsFail, Step;
    /// Something is not copied until all nodes of the cluster are upgraded.
    LEVEL_TOO_LOW = "level-too-low": Either, Step;
    /// A stage or domain could not be copied again, and its earlier copy is still served.
    COPY_OUTDATED = "copy-outdated": Unknown, Source;
    /// The copy was changed or deleted only in the cluster, and that change remains.
    LOCAL_CHANGE_RETAINED = "local-change-retained": Unknown, Source;
    /// The cluster has a copied domain, a stage of a copied API, or a usage plan for one, that AWS does not have.
    NOT_IN_AWS = "not-in-aws": Unknown, Source;
    /// AWS returned a setting that Sluice does not know, so it is not copied.
    SETTING_UNKNOWN = "setting-unknown": Unknown, Source;
    /// A stage's canary is not copied, because AWS exports only the main deployment. Promote the canary on AWS to copy it.
    CANARY_NOT_COPIED = "canary-not-copied": Neither, Source;
    /// An emulator such as moto exported no integrations, so the API's current definition is copied, including undeployed changes.
    EXPORT_INCOMPLETE = "export-incomplete": Neither, Source;
    /// An API key is disabled, because it is disabled on AWS.
    KEY_DISABLED = "key-disabled": Neither, Source;
    /// An API key is deleted or leaves a usage plan, to match AWS.
    KEY_REMOVED = "key-removed": Neither, Source;
    /// A setting is not copied. The message gives the reason.
    SETTING_NOT_COPIED = "setting-not-copied": Neither, Source;
    /// AWS does not export deployments of WebSocket APIs, so the current definition is copied, including undeployed changes. Check the
    /// authorization of `$connect`.
    UNDEPLOYED_CHANGES_INCLUDED = "undeployed-changes-included": Neither, Source;
    /// The quota usage of some API keys is not copied.
    USAGE_NOT_COPIED = "usage-not-copied": Neither, Source;
    /// The API has a resource policy that the stage's export lacks. The copy enforces the policy that the API has on AWS.
    POLICY_NOT_DEPLOYED = "policy-not-deployed": Neither, Source;
    /// A resource policy is copied. Review its principals and its conditions on addresses and VPCs. A statement that cannot work has a
    /// warning of its own.
    POLICY_REVIEW = "policy-review": Neither, Source;

    // Migration of domains and web ACLs
    /// A domain has no certificate in the cluster, so it is not served over HTTPS.
    CERTIFICATE_MISSING = "certificate-missing": RequestsFail, Step;
    /// A stage's client certificate is not copied, so backends that require it reject requests.
    CLIENT_CERTIFICATE_NOT_COPIED = "client-certificate-not-copied": RequestsFail, Step;
    /// AWS does not provide a client certificate's private key, so the copy is a new certificate. Make the backends trust it.
    CLIENT_CERTIFICATE_REPLACED = "client-certificate-replaced": RequestsFail, Step;
    /// AWS does not provide the private key of a domain's certificate. Import the certificate, or obtain one with ACME.
    PRIVATE_KEY_NOT_COPIED = "private-key-not-copied": RequestsFail, Step;
    /// Sluice cannot enforce a domain's TLS security policy.
    SECURITY_POLICY_NOT_COPIED = "security-policy-not-copied": ProtectionLost, Source;
    /// A WAF rule is omitted, so it neither blocks nor labels requests.
    WAF_RULE_OMITTED = "waf-rule-omitted": ProtectionLost, Step;
    /// The cluster's trust store is used instead of the one on AWS. Check that it has the same certificates.
    TRUST_STORE_LOCAL = "trust-store-local": Unknown, Source;
    /// The cluster's web ACL is used, and its rules are not compared with those on AWS.
    WEB_ACL_LOCAL = "web-acl-local": Unknown, Source;

    // Migration of functions
    /// A function uses a feature that Sluice lacks, such as durable executions.
    FUNCTION_FEATURE_UNSUPPORTED = "function-feature-unsupported": RequestsFail, Source;
    /// A function's policy is for another account ID, so it may deny the cluster's APIs. Run `sluice account set --account-id`.
    ACCOUNT_DIFFERS = "account-differs": RequestsFail, Step;
    /// A function is skipped, because it is a container image, `lambda:GetFunction` is denied, or the source offers no download.
    CODE_NOT_EXPORTED = "code-not-exported": RequestsFail, Step;
    /// A function needs something that you must provide on the data nodes, such as a mounted file system.
    FUNCTION_SETTING_MISSING = "function-setting-missing": RequestsFail, Step;
    /// A stage invokes its functions on Lambda, and needs a credential that may invoke them.
    FUNCTIONS_REMOTE = "functions-remote": RequestsFail, Step;
    /// A function's `VpcConfig` is not copied. The function uses its data node's network, without security groups.
    VPC_NOT_COPIED = "vpc-not-copied": RequestsFail, Step;
    /// An event source mapping is copied as disabled, so that it takes no messages from the function on AWS.
    MAPPING_DISABLED = "mapping-disabled": Neither, Step;
    /// An event source mapping is not copied, for example because it has a filter or its source is not an SQS queue.
    MAPPING_NOT_COPIED = "mapping-not-copied": Neither, Step;
    /// The cluster already has a function of this name, which is used without a comparison. To replace it, pass `--replace-function`.
    FUNCTION_LOCAL = "function-local": Unknown, Source;
    /// The copy of a function still polls its queue, although the stages invoke the function on Lambda. It is an error if AWS has replaced the mapping.
    MAPPING_ENABLED = "mapping-enabled": Neither, Source;
    /// Every data node starts the function's whole provisioned concurrency. Later runs retain a number that you change.
    PROVISIONED_PER_NODE = "provisioned-per-node": Neither, Source;
    /// A function has no resource policy, so every API of the cluster can invoke it. Clients gain no access; only another API's author
    /// could call the function.
    FUNCTION_UNRESTRICTED = "function-unrestricted": Neither, Source;
}
