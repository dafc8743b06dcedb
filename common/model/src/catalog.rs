//! The single declaration of every resource kind and every table of the replicated state.
//!
//! Other crates generate their per-kind code from [`with_kinds!`](crate::with_kinds) and look up table properties with
//! [`describe`]. Both lists expand to exhaustive matches, so a kind or table that is missing here does not compile.

mod tables;

pub use tables::{TABLES, describe};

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
                }, SIXTH: |api| {
                    !api.relaxed_checks.is_empty() || api.defaults.is_some() || !api.trailing_slash_paths.is_empty()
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
                levels: [SECOND: $crate::check::authorizer::needs_level_2, SIXTH: |authorizer| {
                    authorizer.url_configuration.is_some()
                }],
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
                FIFTH: $crate::function::qualifier_settings::has_destinations,
                SIXTH: |function| function.incarnation != 0 || !function.former_log_groups.is_empty()],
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
                FIFTH: $crate::check::alarm::cloudwatch::needs_level_5,
                SIXTH: |alarm| !alarm.signed_region.is_empty()],
                key: [alarm_name], id: Client, name: alarm_name, indexed: true,
                read_only: ["alarmName", "alarmConfigurationUpdatedTimestamp"],
            }
            LogGroup {
                table: LogGroup, check: log_group::check, put: put_log_group,
                levels: [THIRD: |group| group.retention_enforced.is_some(), SIXTH: |group| group.retention_shortened_time.is_some()],
                key: [log_group_name], id: Client, name: log_group_name, indexed: false,
                read_only: ["logGroupName", "creationTime", "retentionShortenedTime"],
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
                levels: [SIXTH: |domain| domain.redirect_to_https.is_some()],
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
