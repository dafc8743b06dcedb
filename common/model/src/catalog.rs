//! The single declaration of every resource kind and every table of the replicated state.
//!
//! Other crates generate their per-kind code from [`with_kinds!`](crate::with_kinds) and look up table properties with
//! [`describe`]. Both lists expand to exhaustive matches, so a kind or table that is missing here does not compile.

use sluice_proto::raft::Table;

use crate::{
    level::{FIFTH, FIRST, FOURTH, SECOND, THIRD},
    table::{ChangeRule, OnRestore, TableDescriptor, Visibility, table},
};

/// Invokes the macro `$callback` with the list of resource kinds, preceded by any further arguments.
///
/// Each entry starts with the name that the protobuf message, its `Kind` and its `Document` variant share.
///
/// | field | meaning |
/// |---|---|
/// | `table` | The [`Table`] that stores the documents. |
/// | `check` | The validation function, relative to [`check`](crate::check). |
/// | `put` | The method of the admin service's planner that turns a document into rows. |
/// | `levels` | For each [feature level](crate::level) above the table's, whether a document uses a field or value of it. |
/// | `key` | The fields that form the row key, parents first. |
/// | `id` | The [`IdSource`](crate::kind::IdSource) of the last key field. |
/// | `name` | The field that a list request's name filter compares. |
/// | `indexed` | Whether that field is stored in the name index. |
/// | `read_only` | The JSON fields that a patch cannot change. |
#[macro_export]
macro_rules! with_kinds {
    ($callback:path $(, $arguments:tt)?) => {
        $callback! {
            $($arguments)?
            RestApi {
                table: RestApi, check: rest_api::check, put: put_rest_api,
                levels: [SECOND: $crate::check::rest_api::is_extended, FOURTH: |api| {
                    api.region.is_some()
                        || api.policy.as_deref().is_some_and($crate::iam::has_team_condition)
                        || $crate::check::rest_api::has_long_cors_age(api)
                }],
                key: [id], id: Api, name: name, indexed: true,
                read_only: ["id", "rootResourceId", "createdDate", "warnings", "protocolType", "importInfo"],
            }
            Resource {
                table: Resource, check: resource::check, put: put_resource,
                // Control nodes of release 0.1.0 reject a comma whenever they check the resource again.
                levels: [SECOND: |resource| resource.path_part().contains(',')],
                key: [api_id, id], id: Short, name: path, indexed: false,
                read_only: ["id", "apiId", "path"],
            }
            Method {
                table: Method, check: method::check, put: put_method,
                levels: [SECOND: $crate::check::method::needs_level_2, FIFTH: |method| {
                    method.method_integration.as_ref().is_some_and(|integration| integration.request_transfer_mode.is_some())
                }],
                key: [api_id, resource_id, http_method], id: Client, name: http_method, indexed: false,
                read_only: ["apiId", "resourceId", "httpMethod"],
            }
            Model {
                table: Model, check: model::check, put: put_model,
                levels: [],
                key: [api_id, name], id: Client, name: name, indexed: true,
                read_only: ["id", "apiId", "name"],
            }
            RequestValidator {
                table: RequestValidator, check: request_validator::check, put: put_request_validator,
                levels: [],
                key: [api_id, id], id: Short, name: name, indexed: true,
                read_only: ["id", "apiId"],
            }
            Authorizer {
                table: Authorizer, check: authorizer::check, put: put_authorizer,
                levels: [SECOND: $crate::check::authorizer::needs_level_2],
                key: [api_id, id], id: Short, name: name, indexed: true,
                read_only: ["id", "apiId"],
            }
            GatewayResponse {
                table: GatewayResponse, check: gateway_response::check, put: put_gateway_response,
                levels: [],
                key: [api_id, response_type], id: Client, name: response_type, indexed: false,
                read_only: ["apiId", "responseType"],
            }
            DocumentationVersion {
                table: DocumentationVersion, check: rest_api::documentation_version, put: put_documentation_version,
                levels: [],
                key: [api_id, id], id: Client, name: version, indexed: false,
                read_only: ["id", "apiId", "version", "createdDate", "documentation"],
            }
            Route {
                table: Route, check: route::check, put: put_route,
                levels: [],
                key: [api_id, id], id: Short, name: route_key, indexed: false,
                read_only: ["id", "apiId", "apiGatewayManaged"],
            }
            RouteIntegration {
                table: RouteIntegration, check: route_integration::check, put: put_route_integration,
                levels: [FIFTH: |integration| integration.request_transfer_mode.is_some()],
                key: [api_id, id], id: Short, name: id, indexed: false,
                read_only: ["id", "apiId", "apiGatewayManaged"],
            }
            Deployment {
                table: Deployment, check: deployment::check, put: put_deployment,
                levels: [SECOND: |deployment| {
                    deployment.allow_invalid_integrations.is_some() || deployment.auto_deployed.is_some()
                }],
                key: [api_id, id], id: Client, name: id, indexed: false,
                read_only: ["id", "apiId", "createdDate", "allowInvalidIntegrations", "autoDeployed"],
            }
            Stage {
                table: Stage, check: stage::check, put: put_stage,
                levels: [SECOND: |stage| {
                    stage.previous_variables.is_some()
                        || stage.reverse_proxy.is_some()
                        || stage.allow_missing_backends.is_some()
                        || stage.authorizer_cache_epoch.is_some()
                        || stage.web_acl_arn.is_some()
                        || stage.client_certificate_id.is_some()
                        || $crate::check::stage::has_level_2_settings(stage)
                        || $crate::check::stage::has_v2_settings(stage)
                        || stage.access_log_settings.as_ref().is_some_and(|settings| settings.escape_formulas.is_some())
                }, THIRD: $crate::check::stage::needs_level_3, FOURTH: |stage| {
                    !stage.earlier_deployment_ids.is_empty() || stage.lambda_credential.is_some()
                }],
                key: [api_id, stage_name], id: Client, name: stage_name, indexed: true,
                read_only: [
                    "apiId", "stageName", "createdDate", "lastUpdatedDate", "previousDeploymentId",
                    "previousVariables", "cacheEpoch", "authorizerCacheEpoch", "lastDeploymentStatusMessage",
                    "apiGatewayManaged", "rollout", "pendingRolloutEvents", "earlierDeploymentIds"
                ],
            }
            ApiKey {
                table: ApiKey, check: api_key::check, put: put_api_key,
                levels: [SECOND: $crate::check::api_key::needs_level_2, FOURTH: $crate::check::api_key::needs_level_4],
                key: [id], id: ApiKey, name: name, indexed: true,
                read_only: ["id", "value", "createdDate", "lastUpdatedDate", "previousValues", "lastUsedDay"],
            }
            UsagePlan {
                table: Plan, check: usage_plan::check, put: put_usage_plan,
                levels: [SECOND: $crate::check::usage_plan::needs_level_2, FOURTH: $crate::check::usage_plan::needs_level_4],
                key: [id], id: Short, name: name, indexed: true,
                read_only: ["id", "apiId"],
            }
            UsagePlanKey {
                table: PlanKey, check: usage_plan_key::check, put: put_usage_plan_key,
                levels: [],
                key: [plan_id, key_id], id: Client, name: key_id, indexed: false,
                read_only: ["planId", "keyId"],
            }
            Account {
                table: Account, check: account::check, put: put_account,
                levels: [SECOND: |account| {
                    account.account_id.is_some()
                        || account.region.is_some()
                        || account.cloudwatch_role_arn.is_some()
                        || account.execute_api_url.is_some()
                        || account.acme_issuer.is_some()
                }, THIRD: |account| {
                    account.acme_issuer.as_ref().is_some_and(|issuer| issuer.profile.is_some())
                        || account.foreign_accounts.is_some()
                        || !account.additional_account_ids.is_empty()
                        || account.default_credential.is_some()
                        || !account.relay_services.is_empty()
                        || !account.layer_mappings.is_empty()
                        || !account.stack_resource_types.is_empty()
                }, FOURTH: |account| {
                    $crate::check::account::stack_types::needs_level_4(account) || account.data_nodes_in_vpc.is_some()
                }, FIFTH: |account| account.stack_overrides.is_some()],
                key: [id], id: Account, name: id, indexed: false,
                read_only: ["id"],
            }
            Team {
                table: Team, check: team::check, put: put_team,
                levels: [FOURTH: |team| {
                    !team.id.is_empty() || team.max_capacity_percent.is_some() || team.max_stored_bytes.is_some()
                }, FIFTH: |team| team.default_credential.is_some()],
                key: [name], id: Client, name: name, indexed: true,
                read_only: ["name", "id"],
            }
            VpcLink {
                table: VpcLink, check: vpc_link::check, put: put_vpc_link,
                levels: [SECOND: $crate::check::vpc_link::needs_level_2],
                key: [id], id: Short, name: name, indexed: true,
                read_only: ["id"],
            }
            Function {
                table: Function, check: function::check, put: put_function,
                levels: [SECOND: |function| {
                    $crate::function::needs_level_2(function) || function.code.as_ref().is_some_and($crate::code::is_uploaded)
                }, THIRD: $crate::function::needs_level_3, FOURTH: $crate::function::needs_level_4,
                FIFTH: |function| function.recursive_loop.is_some(),
                FIFTH: |function| function.reservation_caps_queues,
                FIFTH: $crate::function::qualifier_settings::has_destinations],
                key: [function_name], id: Client, name: function_name, indexed: true,
                read_only: ["functionName"],
            }
            Layer {
                table: Layer, check: layer::check, put: put_layer,
                levels: [],
                key: [layer_name], id: Client, name: layer_name, indexed: true,
                read_only: ["layerName"],
            }
            Credential {
                table: Credential, check: credential::check, put: put_credential,
                levels: [THIRD: |credential| credential.for_functions.is_some() || credential.endpoints.contains_key("*")],
                key: [name], id: Client, name: name, indexed: true,
                read_only: ["name"],
            }
            IamPolicy {
                table: IamPolicy, check: iam::policy, put: put_iam_policy,
                levels: [SECOND: |policy| {
                    policy.path.is_some()
                        || policy.default_version.is_some()
                        || !policy.other_versions.is_empty()
                        || policy.last_version_number.is_some()
                }],
                key: [policy_name], id: Client, name: policy_name, indexed: true,
                read_only: ["policyName", "createDate"],
            }
            IamUser {
                table: IamUser, check: iam::user, put: put_iam_user,
                levels: [FOURTH: |user| !user.inline_policies.is_empty()],
                key: [user_name], id: Client, name: user_name, indexed: true,
                read_only: ["userName", "userId", "createDate"],
            }
            IamAccessKey {
                table: IamAccessKey, check: iam::access_key, put: put_iam_access_key,
                levels: [THIRD: |key| key.management_only.is_some()],
                key: [access_key_id], id: AccessKey, name: access_key_id, indexed: true,
                read_only: ["accessKeyId", "userName", "createDate", "managementOnly"],
            }
            IamRole {
                table: IamRole, check: iam::role, put: put_iam_role,
                levels: [SECOND: |role| {
                    role.path.is_some()
                        || role.assume_role_policy_document.is_some()
                        || !role.inline_policies.is_empty()
                        || !role.aws_managed_policies.is_empty()
                }, FOURTH: |role| {
                    role.assume_role_policy_document.as_deref().is_some_and($crate::iam::has_team_condition)
                }],
                key: [role_name], id: Client, name: role_name, indexed: true,
                read_only: ["roleName", "roleId", "createDate"],
            }
            Portal {
                table: Portal, check: portal::check, put: put_portal,
                levels: [THIRD: $crate::portal::needs_level_3],
                key: [name], id: Client, name: name, indexed: true,
                read_only: ["name", "createdDate"],
            }
            PortalSubscription {
                table: PortalSubscription, check: portal::subscription, put: put_portal_subscription,
                levels: [THIRD: |subscription| !subscription.pending_events.is_empty()],
                key: [portal_name, id], id: Client, name: status, indexed: false,
                read_only: ["portalName", "id", "planId", "issuer", "subject", "keyIds", "pendingEvents", "createdDate", "lastUpdatedDate"],
            }
            Alarm {
                table: Alarm, check: alarm::check, put: put_alarm,
                levels: [SECOND: |alarm| {
                    $crate::check::alarm::is_extended(alarm)
                        || alarm.namespace.is_some()
                        || alarm.unit.is_some()
                        || alarm.evaluate_low_sample_count_percentile.is_some()
                        || !alarm.dimension_order.is_empty()
                }, THIRD: $crate::check::alarm::has_level_3_metric, FOURTH: $crate::check::alarm::has_level_4_metric,
                FIFTH: $crate::check::alarm::cloudwatch::needs_level_5],
                key: [alarm_name], id: Client, name: alarm_name, indexed: true,
                read_only: ["alarmName", "alarmConfigurationUpdatedTimestamp"],
            }
            LogGroup {
                table: LogGroup, check: log_group::check, put: put_log_group,
                levels: [THIRD: |group| group.retention_enforced.is_some()],
                key: [log_group_name], id: Client, name: log_group_name, indexed: false,
                read_only: ["logGroupName", "creationTime"],
            }
            LogResourcePolicy {
                table: LogResourcePolicy, check: log_group::resource_policy, put: put_log_resource_policy,
                levels: [],
                key: [policy_name], id: Client, name: policy_name, indexed: false,
                read_only: ["policyName", "lastUpdatedTime"],
            }
            MigrationRecord {
                table: MigrationRecord, check: migration_record::check, put: put_migration_record,
                levels: [],
                key: [id], id: Client, name: object, indexed: false,
                read_only: ["id", "object"],
            }
            DomainName {
                table: DomainName, check: domain::check, put: put_domain_name,
                levels: [],
                key: [domain_name], id: Client, name: domain_name, indexed: true,
                read_only: ["domainName", "createdDate"],
            }
            Certificate {
                table: Certificate, check: certificate::check, put: put_certificate,
                levels: [THIRD: |certificate| {
                    certificate.acme.iter().flat_map(|acme| &acme.issuer).any(|issuer| issuer.profile.is_some())
                }],
                key: [id], id: Short, name: id, indexed: true,
                read_only: ["id", "domainNames", "notBefore", "notAfter", "createdDate", "updatedDate"],
            }
            TrustStore {
                table: TrustStore, check: certificate::trust_store, put: put_trust_store,
                levels: [THIRD: |store| store.chain_source.is_some()],
                key: [name], id: Client, name: name, indexed: true,
                read_only: ["name"],
            }
            ClientCertificate {
                table: ClientCertificate, check: certificate::client_certificate, put: put_client_certificate,
                levels: [],
                key: [id], id: Short, name: id, indexed: true,
                read_only: ["id", "createdDate", "expirationDate"],
            }
            WebAcl {
                table: WebAcl, check: waf::web_acl, put: put_web_acl,
                levels: [THIRD: |acl| $crate::check::waf::needs_level_3(&acl.rules)],
                key: [id], id: Short, name: name, indexed: true,
                read_only: ["id", "name"],
            }
            IpSet {
                table: IpSet, check: waf::ip_set, put: put_ip_set,
                levels: [],
                key: [id], id: Short, name: name, indexed: true,
                read_only: ["id", "name"],
            }
            RegexPatternSet {
                table: RegexPatternSet, check: waf::regex_pattern_set, put: put_regex_pattern_set,
                levels: [],
                key: [id], id: Short, name: name, indexed: true,
                read_only: ["id", "name"],
            }
            RuleGroup {
                table: RuleGroup, check: waf::rule_group, put: put_rule_group,
                levels: [THIRD: |group| $crate::check::waf::needs_level_3(&group.rules)],
                key: [id], id: Short, name: name, indexed: true,
                read_only: ["id", "name"],
            }
        }
    };
}

/// Generates [`TABLES`] and [`describe`] from one list.
macro_rules! tables {
    ($($table:ident: $descriptor:expr,)+) => {
        /// Every table. The tables that data nodes receive are in snapshot order.
        pub const TABLES: &[Table] = &[$(Table::$table),+];

        /// Returns the properties of a table.
        pub const fn describe(id: Table) -> &'static TableDescriptor {
            match id {
                $(Table::$table => &const { $descriptor },)+
            }
        }
    };
}

// Arguments: display name, feature level, number of key parts, visibility, change rule, restore rule. The state machine's output
// depends on all but the display name, so they never change once a table is released.
tables! {
    // Tables that data nodes receive, in snapshot order: a table follows the tables that it refers to.
    Content: table("content", FIRST, None, Visibility::WhenReferenced, ChangeRule::Rejected, OnRestore::Replaced),
    Part: table("part", FIRST, None, Visibility::WhenReferenced, ChangeRule::Rejected, OnRestore::Replaced),
    Deployment:
        table("deployment", FIRST, Some(2), Visibility::WhenReferenced, ChangeRule::Deployment, OnRestore::Replaced),
    Team: table("team", THIRD, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced).owned_as("Team"),
    TeamObject: table("team ownership", THIRD, Some(2), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced),
    VpcLink: table("VPC link", FIRST, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("VpcLink"),
    Credential: table("credential", FIRST, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("Credential"),
    IamPolicy: table("policy", FIRST, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("IamPolicy"),
    IamUser: table("user", FIRST, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("IamUser"),
    IamAccessKey: table("access key", FIRST, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("IamAccessKey"),
    IamRole: table("role", FIRST, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("IamRole"),
    Function: table("function", FIRST, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("Function"),
    Certificate: table("certificate", SECOND, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("Certificate"),
    TrustStore: table("trust store", SECOND, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("TrustStore"),
    ClientCertificate:
        table("client certificate", SECOND, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("ClientCertificate"),
    IpSet: table("IP set", SECOND, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("IpSet"),
    RegexPatternSet:
        table("regex pattern set", SECOND, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("RegexPatternSet"),
    RuleGroup: table("rule group", SECOND, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("RuleGroup"),
    WebAcl: table("web ACL", SECOND, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("WebAcl"),
    Stage: table("stage", FIRST, Some(2), Visibility::Always, ChangeRule::Stage, OnRestore::Replaced),
    DomainName: table("domain", SECOND, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("DomainName"),
    Plan: table("usage plan", FIRST, Some(1), Visibility::Always, ChangeRule::Plan, OnRestore::Replaced)
        .owned_as("UsagePlan"),
    KeyView: table("row", FIRST, Some(1), Visibility::Always, ChangeRule::Rejected, OnRestore::Derived),
    Domain: table("row", FIRST, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced),
    Setting: table("row", FIRST, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced),
    Account: table("account", FIRST, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced),

    // Developer portals. Data nodes receive the first two tables.
    PortalReference:
        table("API reference", SECOND, Some(2), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced),
    Portal: table("portal", SECOND, Some(1), Visibility::Always, ChangeRule::Plain, OnRestore::Replaced)
        .owned_as("Portal"),
    PortalSubscription:
        table("subscription", SECOND, Some(2), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),

    // The entries of an editable API.
    RestApi: table("api", FIRST, Some(1), Visibility::Never, ChangeRule::Api, OnRestore::Replaced).owned_as("RestApi"),
    Resource: table("resource", FIRST, Some(2), Visibility::Never, ChangeRule::ApiEntry, OnRestore::Replaced),
    Method: table("method", FIRST, Some(3), Visibility::Never, ChangeRule::ApiEntry, OnRestore::Replaced),
    Model: table("model", FIRST, Some(2), Visibility::Never, ChangeRule::ApiEntry, OnRestore::Replaced),
    RequestValidator:
        table("request validator", FIRST, Some(2), Visibility::Never, ChangeRule::ApiEntry, OnRestore::Replaced),
    Authorizer: table("authorizer", FIRST, Some(2), Visibility::Never, ChangeRule::ApiEntry, OnRestore::Replaced),
    GatewayResponse:
        table("gateway response", FIRST, Some(2), Visibility::Never, ChangeRule::ApiEntry, OnRestore::Replaced),
    Route: table("route", SECOND, Some(2), Visibility::Never, ChangeRule::ApiEntry, OnRestore::Replaced),
    RouteIntegration:
        table("integration", SECOND, Some(2), Visibility::Never, ChangeRule::ApiEntry, OnRestore::Replaced),

    // Configuration that only control nodes use.
    ApiKey: table("api key", FIRST, Some(1), Visibility::Never, ChangeRule::ApiKey, OnRestore::Replaced)
        .owned_as("ApiKey"),
    PlanKey: table("key of a usage plan", FIRST, Some(2), Visibility::Never, ChangeRule::PlanKey, OnRestore::Replaced),
    DocumentationVersion:
        table("documentation version", SECOND, Some(2), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    LogGroup: table("log group", SECOND, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    LogResourcePolicy:
        table("log resource policy", THIRD, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    MigrationRecord:
        table("migration record", FIFTH, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    Layer: table("layer", THIRD, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced).owned_as("Layer"),
    // A restore must not bring deleted events back.
    LogDeletion:
        table("deletion of log events", THIRD, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Kept),
    AcmeAccount: table("ACME account", SECOND, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    TeamLoggingRole: table("logging role", THIRD, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    InitialDefault: table("default", THIRD, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    Owned: table("ownership", FIRST, Some(2), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    Alarm: table("alarm", FIRST, Some(1), Visibility::Never, ChangeRule::Alarm, OnRestore::Replaced).owned_as("Alarm"),

    // Function code. A restore uploads the backup's rows ahead of its switch, so that they need not fit in memory.
    CodeChunk:
        table("chunk of code", SECOND, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Kept),
    CodeArchive:
        table("code archive", SECOND, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Kept),

    // CloudFormation stacks and their artifacts.
    StackExport: table("stack export", THIRD, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    Stack: table("stack", THIRD, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    StackRecord: table("stack record", THIRD, Some(3), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    StackObject: table("stack ownership", THIRD, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    StagingBucket: table("staging bucket", THIRD, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    StagedObject: table("staged object", THIRD, Some(2), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    StagingParameter: table("parameter", THIRD, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),

    // The records of teams that only control nodes use.
    TeamControlObject: table("team ownership", THIRD, Some(2), Visibility::Never, ChangeRule::Plain, OnRestore::Replaced),
    TeamObjectCount: table("object count", THIRD, Some(1), Visibility::Never, ChangeRule::Rejected, OnRestore::Replaced),
    TeamUsage: table("usage of a team", FOURTH, Some(2), Visibility::Never, ChangeRule::Rejected, OnRestore::Replaced),
    TeamUpload: table("upload of a team", THIRD, Some(2), Visibility::Never, ChangeRule::Plain, OnRestore::Kept),
    TeamReservation: table("reserved ID", THIRD, Some(2), Visibility::Never, ChangeRule::Plain, OnRestore::Kept),

    // Alarm evaluation.
    AlarmState: table("state of alarm", FIRST, Some(1), Visibility::Never, ChangeRule::AlarmHistory, OnRestore::Merged),
    AlarmTransition:
        table("transition", FIRST, Some(2), Visibility::Never, ChangeRule::AlarmHistory, OnRestore::Merged),
    AlarmsJudged: table("progress of alarms", FIRST, Some(1), Visibility::Never, ChangeRule::PutOnly, OnRestore::Kept),

    // Cluster membership, operators and the audit trail.
    Node: table("node", FIRST, Some(1), Visibility::Never, ChangeRule::Rejected, OnRestore::Kept),
    JoinToken: table("join token", FIRST, Some(1), Visibility::Never, ChangeRule::Rejected, OnRestore::Kept),
    RemovedNode: table("removed node", FIRST, Some(1), Visibility::Never, ChangeRule::Rejected, OnRestore::Kept),
    Operator: table("operator", FIRST, Some(1), Visibility::Never, ChangeRule::Rejected, OnRestore::Kept),
    ManagementGrant:
        table("management grant", SECOND, Some(1), Visibility::Never, ChangeRule::Plain, OnRestore::Kept),
    BackupSchedule: table("backup schedule", THIRD, Some(2), Visibility::Never, ChangeRule::Plain, OnRestore::Kept),
    Audit: table("entry of the audit trail", FIRST, Some(1), Visibility::Never, ChangeRule::Rejected, OnRestore::Kept)
        .history(),
    RefusedCall:
        table("entry of the audit trail", FIRST, Some(1), Visibility::Never, ChangeRule::Rejected, OnRestore::Kept)
        .history(),

    // Usage survives a restore: an older count would let clients spend the same quota twice.
    Usage: table("usage", FIRST, Some(3), Visibility::Never, ChangeRule::Rejected, OnRestore::Kept).history(),
    Quota: table("quota", FIRST, Some(2), Visibility::Never, ChangeRule::Rejected, OnRestore::Kept).history(),
    UsageProcess:
        table("process of a data node", FIRST, Some(1), Visibility::Never, ChangeRule::Rejected, OnRestore::Kept)
        .history(),
    UsageAnswer:
        table("process of a data node", FIRST, Some(1), Visibility::Never, ChangeRule::Rejected, OnRestore::Kept),

    // Written only by the `Probe` command of upgrade tests, which has its own level.
    Probe: table("probe", FIRST, Some(1), Visibility::Never, ChangeRule::Rejected, OnRestore::Kept),

    // Stands for every table number that this release does not know.
    Unspecified: table("row", FIRST, None, Visibility::Never, ChangeRule::Rejected, OnRestore::Kept),
}
