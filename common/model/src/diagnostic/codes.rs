//! The codes of all warnings about a configuration, and of the errors that an admin's step removes.
//!
//! A harmful case and a harmless one never share a code.

crate::declare_codes! {
    pub,

    // Import
    INTEGRATION_MISSING = "integration-missing": RequestsFail, Source;
    INTEGRATION_UNSUPPORTED = "integration-unsupported": RequestsFail, Source;
    PATH_LEFT_OUT = "path-left-out": RequestsFail, Source;
    VERB_LEFT_OUT = "verb-left-out": RequestsFail, Source;
    VARIABLE_UNRESOLVED = "variable-unresolved": RequestsFail, Step;
    MODEL_LEFT_OUT = "model-left-out": ProtectionLost, Source;
    PROTECTION_IGNORED = "protection-ignored": ProtectionLost, Source;
    SECURITY_NOT_ENFORCED = "security-not-enforced": ProtectionLost, Source;
    AWS_LIMIT = "aws-limit": Neither, Source;
    BASE_PATH_IGNORED = "base-path-ignored": Neither, Source;
    DESCRIPTION_CUT = "description-cut": Neither, Source;
    DOCUMENTATION_IGNORED = "documentation-ignored": Neither, Source;
    DOCUMENTATION_REDUCED = "documentation-reduced": Neither, Source;
    EXTENSION_IGNORED = "extension-ignored": Neither, Source;
    FIELD_IGNORED = "field-ignored": Neither, Source;
    MAPPING_IGNORED = "mapping-ignored": Neither, Source;
    MODEL_RENAMED = "model-renamed": Neither, Source;
    PARAMETER_LEFT_OUT = "parameter-left-out": Neither, Source;
    PARAMETER_UNUSED = "parameter-unused": Neither, Source;
    PATCH_UNUSED = "patch-unused": Neither, Source;
    PATHS_MISSING = "paths-missing": Neither, Source;
    RESPONSE_REPLACED = "response-replaced": Neither, Source;
    SERVERS_INVALID = "servers-invalid": Neither, Source;
    /// The stricter setting is enforced.
    AUTH_CONFLICT = "auth-conflict": Neither, Source;
    /// AWS also validates only the presence of parameters.
    PARAMETER_NOT_ENFORCED = "parameter-not-enforced": Neither, Source;
    /// A deployment rejects the model if a validator uses it.
    REFERENCE_MISSING = "reference-missing": Neither, Source;
    /// The authorizer still decides, as on AWS.
    SCOPES_NOT_ENFORCED = "scopes-not-enforced": Neither, Source;
    /// AWS's exports use this form to require both an API key and an authorizer.
    SECURITY_ALTERNATIVES = "security-alternatives": Neither, Source;

    // Routes, integrations and validation
    AUTO_DEPLOY_FAILED = "auto-deploy-failed": RequestsFail, Source;
    BINARY_MOCK = "binary-mock": RequestsFail, Source;
    PATH_PARAMETER_MISSING = "path-parameter-missing": RequestsFail, Source;
    TEMPLATE_CALL_FAILS = "template-call-fails": RequestsFail, Source;
    CREDENTIAL_MISSING = "credential-missing": RequestsFail, Step;
    CREDENTIAL_RESTRICTED = "credential-restricted": RequestsFail, Step;
    FUNCTION_DENIED = "function-denied": RequestsFail, Step;
    FUNCTION_MISSING = "function-missing": RequestsFail, Step;
    VPC_LINK_MISSING = "vpc-link-missing": RequestsFail, Step;
    VPC_LINK_UNMAPPED = "vpc-link-unmapped": RequestsFail, Step;
    FORMAT_NOT_ENFORCED = "format-not-enforced": ProtectionLost, Source;
    MODEL_UNUSED = "model-unused": ProtectionLost, Source;
    DEFAULT_CREDENTIAL_USED = "default-credential-used": ProtectionLost, Step;
    MODEL_MEDIA_TYPE = "model-media-type": Either, Source;
    SCHEMA_LOOP = "schema-loop": Unknown, Source;
    AMBIGUOUS_VARIABLE = "ambiguous-variable": Neither, Source;
    CREDENTIALS_UNUSED = "credentials-unused": Neither, Source;
    HEALTH_CHECK_UNUSED = "health-check-unused": Neither, Source;
    INVALID_MAPPING = "invalid-mapping": Neither, Source;
    INVALID_MEDIA_TYPE = "invalid-media-type": Neither, Source;
    MAPPING_UNUSED = "mapping-unused": Neither, Source;
    NOT_EVALUATED = "not-evaluated": Neither, Source;
    PATTERN_NONSTANDARD = "pattern-nonstandard": Neither, Source;
    QUALIFIER_IGNORED = "qualifier-ignored": Neither, Source;
    SIBLING_VARIABLES = "sibling-variables": Neither, Source;
    /// The authorizer still decides, as on AWS.
    EXPRESSION_UNUSED = "expression-unused": Neither, Source;
    /// AWS does not enforce the keyword either.
    SCHEMA_NOT_ENFORCED = "schema-not-enforced": Neither, Source;
    /// The certificate is verified against the URL's host.
    SERVER_NAME_IGNORED = "server-name-ignored": Neither, Source;

    // Stages, usage plans and keys
    CLOSED = "closed": RequestsFail, Step;
    CALLER_LIMITS_REMOVED = "caller-limits-removed": ProtectionLost, Source;
    KEY_EXPIRY_REMOVED = "key-expiry-removed": ProtectionLost, Source;
    PROTECTION_REMOVED = "protection-removed": ProtectionLost, Source;
    NO_CALLER_IDENTITY = "no-caller-identity": Either, Source;
    CACHE_DISABLED = "cache-disabled": Neither, Source;
    CACHE_UNUSED = "cache-unused": Neither, Source;
    DELETION_DEFERRED = "deletion-deferred": Neither, Source;
    KEY_ROTATED = "key-rotated": Neither, Source;
    MCP_COOKIE = "mcp-cookie": Neither, Source;
    MCP_NO_METHOD = "mcp-no-method": Either, Source;
    METHOD_NOT_SERVED = "method-not-served": Neither, Source;
    ROUTE_NOT_SERVED = "route-not-served": Neither, Source;
    UNKNOWN_VARIABLE = "unknown-variable": Neither, Source;
    /// The cache uses the configured key, as on AWS. Only the author knows whether callers may share responses.
    CACHE_KEY = "cache-key": Neither, Source;
    /// The configuration asks for the rejection.
    KEY_EXPIRED = "key-expired": Neither, Source;
    /// No route asks for a key.
    NO_KEY_NEEDED = "no-key-needed": Neither, Source;
    /// The setting belongs to retries or a circuit breaker that are off.
    PROTECTION_UNUSED = "protection-unused": Neither, Source;

    // Policies. A statement that does not match as written can lock callers out, or let them in.
    POLICY_IAM_PATH = "policy-iam-path": RequestsFail, Source;
    POLICY_CALLER_MISSING = "policy-caller-missing": RequestsFail, Step;
    POLICY_FOREIGN_ACCOUNT = "policy-foreign-account": RequestsFail, Step;
    POLICY_ACTION_UNCHECKED = "policy-action-unchecked": ProtectionLost, Source;
    POLICY_ACCOUNTS_MERGED = "policy-accounts-merged": ProtectionLost, Step;
    POLICY_KEY_ABSENT = "policy-key-absent": Either, Source;
    POLICY_NEVER_MATCHES = "policy-never-matches": Either, Source;
    POLICY_CALLER_UNREVIEWED = "policy-caller-unreviewed": Unknown, Source;
    POLICY_PARTIAL_API_ID = "policy-partial-api-id": Unknown, Source;
    POLICY_ADMITS_TEAM = "policy-admits-team": Neither, Source;

    // Domains and web ACLs
    DATABASE_REQUIRED = "database-required": RequestsFail, Step;
    REVOCATION_REMOVED = "revocation-removed": ProtectionLost, Source;
    SEARCH_STRING_ENCODING = "search-string-encoding": ProtectionLost, Source;
    CLIENT_INTERMEDIATES = "client-intermediates": ProtectionLost, Step;
    BOT_CONTROL = "bot-control": Neither, Source;
    NO_EFFECT = "no-effect": Neither, Source;
    ROUTING_MODE = "routing-mode": Neither, Source;
    UNUSED_CERTIFICATE = "unused-certificate": Neither, Source;
    /// The configuration asks for certificates only at the domain, as on AWS.
    DEFAULT_ENDPOINT_ENABLED = "default-endpoint-enabled": Neither, Source;
    /// The configuration asks for no certificate at the other domain, as on AWS.
    UNPROTECTED_DOMAIN = "unprotected-domain": Neither, Source;

    // Functions
    FUNCTION_EXTENSION_UNSUPPORTED = "function-extension-unsupported": RequestsFail, Source;
    API_ADDRESS_UNREACHABLE = "api-address-unreachable": RequestsFail, Step;
    FUNCTION_ARCHITECTURE_MISMATCH = "function-architecture-mismatch": RequestsFail, Step;
    FUNCTION_RUNTIME_MISSING = "function-runtime-missing": RequestsFail, Step;
    FUNCTION_VPC_UNDECLARED = "function-vpc-undeclared": RequestsFail, Step;
    FUNCTION_HOSTS_UNKNOWN = "function-hosts-unknown": Unknown, Step;
    FUNCTIONS_DISABLED = "functions-disabled": RequestsFail, Step;
    LAYER_MISSING = "layer-missing": RequestsFail, Step;
    LAYER_NOT_MAPPED = "layer-not-mapped": RequestsFail, Step;
    FUNCTION_OPENED = "function-opened": ProtectionLost, Source;
    VARIABLES_NOT_SEALED = "variables-not-sealed": ProtectionLost, Step;
    FUNCTION_CONCURRENCY_PER_NODE = "function-concurrency-per-node": Neither, Source;
    FUNCTION_DEAD_LETTER_UNSUPPORTED = "function-dead-letter-unsupported": Neither, Source;
    FUNCTION_RUNTIME_MISMATCH = "function-runtime-mismatch": Neither, Source;
    FUNCTION_SETTING_UNENFORCED = "function-setting-unenforced": Neither, Source;
    MASKED_VALUE = "masked-value": Neither, Source;
    /// The trigger is no request to an API.
    FUNCTION_TRIGGER_UNSUPPORTED = "function-trigger-unsupported": Neither, Source;
    /// The role serves no request to an API.
    ROLE_UNUSABLE_OUTSIDE = "role-unusable-outside": Neither, Source;

    // Alarms
    ALARM_CREDENTIAL_MISSING = "alarm-credential-missing": Neither, Step;
    ALARM_TOPIC_INACTIVE = "alarm-topic-inactive": Neither, Step;
    ALARM_ACTION_IGNORED = "alarm-action-ignored": Neither, Source;
    ALARM_WITHOUT_DATA = "alarm-without-data": Neither, Source;
    NOTHING_TO_WATCH = "nothing-to-watch": Neither, Source;

    // Teams and the account
    DEFAULT_CREDENTIAL_DENIED = "default-credential-denied": RequestsFail, Step;
    ENTRIES_REMOVED = "entries-removed": RequestsFail, Step;
    STACK_CREDENTIAL_CHANGED = "stack-credential-changed": Unknown, Source;
    UNCHECKED_CALLS = "unchecked-calls": Unknown, Source;
    SECRET_NOT_COMPARED = "secret-not-compared": Neither, Source;
    TEAM_OBJECT = "team-object": Neither, Source;

    // Lists
    /// A full list retains a diagnostic that is as serious as any omitted one.
    MORE = "more": Neither, Source;
}
