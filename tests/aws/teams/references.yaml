# Classifies every field that can hold text. test_team_reference_matrix.py compares the documents with the protobuf descriptors, and a unit
# test of the stack engine compares the resources with its tables.
#
# reference: names another object of the cluster, or a queue that a credential signs for. It needs a case in support/reference_*cases.py.
# caller:    a policy or condition that is matched against requests. test_team_callers.py tests these.
# artifact:  names uploaded code or a staged object, which cannot be shared or moved by itself.
# setting:   names another object, but only an admin or the server writes it, or it is the inactive copy of a reference.
# part:      names the parent or a part of the same object, or a part of an object that another field refers to.
# outside:   names something outside the cluster.
# inert:     a name that is stored without effect.
# value:     the object's own name or ID, or no name at all.

documents:
  AccessLogSettings: { reference: destination_arn, value: format }
  Account:
    setting: default_credential layer_mappings
    inert: cloudwatch_role_arn
    outside: user_pools
    value: id redacted_names account_id region execute_api_url foreign_accounts additional_account_ids relay_services stack_resource_types
  AcmeChallenge: { outside: domain_name, value: type token key_authorization }
  AcmeIssuer: { outside: directory_url, value: email ca_certificates external_account_key_id external_account_key profile }
  AcmeOrder: { outside: account_url url, value: private_key }
  AcmeSettings: { outside: domain_names, value: challenge }
  AcmeStatus: { value: failure_reason }
  AggregateCall:
    reference: uri connection_id integration_target credentials
    part: depends_on
    value: name type http_method connection_type request_parameters request_template response_format
  Aggregation: { value: mode response_template }
  Alarm:
    reference: dimensions
    outside: alarm_actions ok_actions insufficient_data_actions
    value: alarm_name alarm_description metric_name statistic extended_statistic comparison_operator treat_missing_data signing_secret tags
      namespace unit evaluate_low_sample_count_percentile dimension_order signed_region
  ApiDefaults: { value: authorization_scopes request_headers response_headers }
  ApiKey: { inert: stage_keys, value: id name description customer_id value sealed_value value_hash tags last_used_day }
  ApiMapping: { reference: api_id, part: stage, value: id base_path }
  ApiStage: { reference: api_id, part: stage throttle }
  Authorizer:
    reference: authorizer_uri authorizer_credentials
    outside: provider_arns
    part: api_id
    value: id name type auth_type identity_source identity_validation_expression authorizer_payload_format_version
  CanarySettings: { reference: stage_variable_overrides, part: deployment_id }
  Certificate: { outside: domain_names, value: id certificate certificate_chain private_key tags validation_method }
  ClientCertificate: { value: id description pem_encoded_certificate private_key tags }
  CloudMapSettings: { reference: credential, value: region }
  CorsConfiguration: { value: allow_origins allow_methods allow_headers expose_headers }
  Credential:
    outside: profile role_arn endpoints
    value: name description access_key_id secret_access_key session_token credential_source external_id tags
  DefaultBackend: { reference: vpc_link, outside: url }
  DefaultExceptions: { part: authorizer api_key_required }
  Deployment: { part: api_id, value: id description }
  DocumentationVersion: { part: api_id, value: id version description documentation }
  DomainName:
    reference: certificate_id
    inert: certificate_name ownership_verification_certificate_arn
    value: domain_name security_policy endpoint_access_mode endpoint_type ip_address_type routing_mode tags
  EndpointConfiguration: { outside: vpc_endpoint_ids, value: types ip_address_type }
  Environment: { value: variables }
  EventInvokeConfig: { reference: on_success on_failure }
  EventSourceMapping: { reference: event_source_arn, part: qualifier, value: uuid function_response_types tags }
  Function:
    reference: credential policy
    setting: former_log_groups
    outside: endpoint
    part: event_invoke_configs provisioned_concurrency_configs
    value: function_name description tags runtime handler sealed_variables versions aliases region recursive_loop
  FunctionAlias: { caller: policy, part: function_version additional_version_weights, value: description }
  FunctionCode: { artifact: sha256, outside: directory, value: zip_file }
  FunctionLayer: { reference: arn }
  FunctionVersion: { caller: policy, value: description runtime handler sealed_variables }
  GatewayResponse: { part: api_id, value: response_type status_code response_parameters response_templates }
  HeaderCondition: { value: header value_glob }
  HealthCheck: { value: health_check_protocol health_check_path }
  IamAccessKey: { reference: user_name, value: access_key_id secret_access_key status }
  IamPolicy: { reference: policy_document, value: policy_name description tags path }
  IamPolicyVersion: { setting: document, value: version_id }
  IamRole:
    reference: attached_policies inline_policies
    caller: assume_role_policy_document
    outside: aws_managed_policies
    value: role_name description role_id tags path
  IamUser: { reference: attached_policies, caller: inline_policies, value: user_name user_id tags }
  Integration:
    reference: uri connection_id credentials integration_target
    part: cache_namespace
    value: type http_method connection_type request_parameters request_templates passthrough_behavior content_handling cache_key_parameters
      integration_responses response_transfer_mode backend_protocol request_transfer_mode
  IntegrationResponse: { value: status_code selection_pattern response_parameters response_templates content_handling }
  IpSet: { value: id name description tags ip_address_version addresses }
  JwtAdditionalClaim: { value: claim_name format expected_values }
  JwtConfiguration: { value: default_algorithms }
  JwtIssuer: { outside: issuer, value: audiences }
  LambdaSettings:
    reference: role dead_letter_target_arn log_group
    value: architecture tracing_mode snap_start_apply_on log_format application_log_level system_log_level
  Layer: { value: layer_name versions description tags region }
  LayerVersion: { inert: policy, value: description license_info compatible_runtimes compatible_architectures }
  LogGroup: { value: log_group_name log_group_class tags }
  LogResourcePolicy: { inert: policy_document, value: policy_name }
  Matcher: { value: http_code }
  McpSettings: { part: methods, value: allowed_origins }
  Method:
    part: api_id resource_id authorizer_id request_validator_id request_models
    value: http_method authorization_type authorization_scopes operation_name request_parameters method_responses empty_maps
  MethodResponse: { part: response_models, value: status_code response_parameters }
  MethodSetting: { value: logging_level unauthorized_cache_control_header_strategy }
  MigrationRecord: { inert: object, value: id source digests }
  Model: { part: api_id, value: id name description schema content_type }
  MutualTlsAuthentication: { reference: truststore_uri, part: truststore_version }
  ParameterMappings: { value: mappings }
  Portal:
    reference: domain_name
    outside: webhook_url
    value: name title description url tags logo dark_logo favicon accent_color footer signing_secret
  PortalEvent: { value: status }
  PortalLink: { value: label url }
  PortalPage: { value: slug title content }
  PortalPlan: { reference: plan_id }
  PortalSignIn: { outside: issuer, value: client_id client_secret scopes allowed_email_domains required_claims }
  PortalStage: { reference: api_id, part: stage, value: url visibility required_claims }
  PortalSubscription:
    setting: plan_id key_ids
    outside: issuer
    part: portal_name
    value: id subject email developer_name status request_message status_message
  PreviousApiKeyValue: { value: sealed_value value_hash }
  PreviousVariables: { setting: values, value: added }
  QuotaSettings: { value: period }
  RegexPatternSet: { value: id name description tags }
  RequestValidator: { part: api_id, value: id name }
  Resource: { part: api_id parent_id, value: id path_part path }
  RestApi:
    caller: policy
    part: root_resource_id
    value: id name description version api_key_source binary_media_types tags warnings documentation security_policy endpoint_access_mode
      protocol_type route_selection_expression api_key_selection_expression import_info region relaxed_checks trailing_slash_paths
  Rollout: { setting: removed_variables, part: deployment_id baseline_deployment_id, value: state reason generation }
  RolloutPolicy: { reference: alarms }
  RolloutWebhook: { outside: url, value: signing_secret }
  Route:
    part: api_id target authorizer_id request_models
    value: id route_key authorization_type authorization_scopes operation_name model_selection_expression request_parameters
      route_response_selection_expression route_responses
  RouteIntegration:
    reference: integration_uri connection_id credentials_arn
    part: api_id
    value: id integration_type integration_subtype integration_method description connection_type payload_format_version request_parameters
      response_parameters request_templates template_selection_expression passthrough_behavior content_handling_strategy
      integration_responses response_transfer_mode backend_protocol cache_key_parameters request_transfer_mode
  RouteIntegrationResponse:
    value: integration_response_key template_selection_expression response_templates response_parameters content_handling_strategy
  RouteResponse: { part: response_models, value: route_response_key model_selection_expression response_parameters }
  RoutingRule: { reference: api_id, part: stage, value: id base_path }
  RuleGroup: { value: id name description tags custom_response_bodies }
  StackOverrides: { setting: skipped mapped }
  Stage:
    reference: variables web_acl_arn client_certificate_id lambda_credential
    part: api_id deployment_id method_settings documentation_version previous_deployment_id route_settings earlier_deployment_ids
    value: stage_name description cache_cluster_size tags redacted_names last_deployment_status_message
  Team: { setting: allowed_domains default_credential, value: name description allowed_networks denied_networks id }
  TlsConfig: { value: server_name_to_verify }
  TrustStore: { value: name certificates revocation_lists uri tags chain_source }
  UrlAuthorizerConfiguration: { reference: vpc_link, outside: url, value: response_headers }
  UsagePlan: { caller: when, value: id name description product_code tags mode on_isolation quota_on_unavailable per }
  UsagePlanKey: { reference: plan_id key_id }
  VpcConfig: { inert: subnet_ids security_group_ids }
  VpcLink: { reference: load_balancer_arns, outside: target_arns mapped_arns, value: id name description tags }
  VpcLinkNetwork: { inert: subnet_ids security_group_ids }
  WafActionCondition: { value: action }
  WafAssociationConfig: { value: request_body }
  WafBodyLimit: { value: default_size_inspection_limit }
  WafBotControlConfig: { value: inspection_level }
  WafByteMatch: { value: search_string search_string_base64 positional_constraint }
  WafCustomResponse: { part: custom_response_body_key }
  WafCustomResponseBody: { value: content_type content }
  WafFallback: { value: fallback_behavior }
  WafForwardedIpConfig: { value: header_name fallback_behavior position }
  WafGeoMatch: { value: country_codes }
  WafHeader: { value: name value }
  WafIpSetReference: { reference: arn }
  WafJsonBody: { value: match_scope invalid_fallback_behavior oversize_handling }
  WafLabelMatch: { value: scope key }
  WafLabelNameCondition: { value: label_name }
  WafLabelNamespace: { value: namespace }
  WafLogFilter: { value: behavior requirement }
  WafLoggingConfiguration: { inert: log_destination_configs, value: log_type log_scope }
  WafLoggingFilter: { value: default_behavior }
  WafManagedRuleGroup: { value: vendor_name name version }
  WafMapField: { value: match_scope oversize_handling }
  WafMatchPattern: { value: included_headers excluded_headers included_cookies excluded_cookies included_paths }
  WafName: { value: name }
  WafNamedRateKey: { value: name }
  WafOversize: { value: oversize_handling }
  WafRateBased: { value: aggregate_key_type }
  WafRegex: { value: regex_string }
  WafRegexMatch: { value: regex_string }
  WafRegexSetReference: { reference: arn }
  WafRule: { value: name }
  WafRuleActionOverride: { part: name }
  WafRuleGroupReference: { reference: arn }
  WafSizeConstraint: { value: comparison_operator }
  WafSqliMatch: { value: sensitivity_level }
  WafTextTransformation: { value: type }
  WafVisibilityConfig: { value: metric_name }
  WebAcl: { value: id name description tags custom_response_bodies }

resources:
  ApiGateway::Account: { inert: CloudWatchRoleArn }
  ApiGateway::AccountRole: { inert: ServiceToken RoleArn, value: ServiceTimeout }
  ApiGateway::ApiKey: { inert: StageKeys.RestApiId StageKeys.StageName, value: Name Value CustomerId Description Tags }
  ApiGateway::Authorizer:
    reference: RestApiId AuthorizerCredentials AuthorizerUri
    outside: ProviderARNs JwtConfiguration.Issuers.Issuer
    value: Name Type AuthType IdentitySource IdentityValidationExpression JwtConfiguration.DefaultAlgorithms
      JwtConfiguration.Issuers.Audiences JwtConfiguration.Issuers.AdditionalClaims.ClaimName
      JwtConfiguration.Issuers.AdditionalClaims.ExpectedValues JwtConfiguration.Issuers.AdditionalClaims.Format
  ApiGateway::BasePathMapping: { reference: DomainName RestApiId, part: Stage, value: BasePath }
  ApiGateway::ClientCertificate: { value: Description Tags }
  ApiGateway::Deployment:
    reference: RestApiId DeploymentCanarySettings.StageVariableOverrides StageDescription.AccessLogSetting.DestinationArn
      StageDescription.CanarySetting.StageVariableOverrides StageDescription.ClientCertificateId StageDescription.Variables
    part: StageName StageDescription.DocumentationVersion StageDescription.MethodSettings.ResourcePath
    value: Description StageDescription.AccessLogSetting.Format StageDescription.CacheClusterSize StageDescription.Description
      StageDescription.Tags StageDescription.MethodSettings.HttpMethod StageDescription.MethodSettings.LoggingLevel
      StageDescription.LoggingLevel
  ApiGateway::DocumentationPart:
    reference: RestApiId
    value: Location.Method Location.Name Location.Path Location.StatusCode Location.Type Properties
  ApiGateway::DocumentationVersion: { reference: RestApiId, value: DocumentationVersion Description }
  ApiGateway::DomainName:
    reference: CertificateArn RegionalCertificateArn MutualTlsAuthentication.TruststoreUri
    inert: OwnershipVerificationCertificateArn
    part: MutualTlsAuthentication.TruststoreVersion
    value: DomainName EndpointAccessMode EndpointConfiguration.IpAddressType EndpointConfiguration.Types RoutingMode SecurityPolicy Tags
  ApiGateway::GatewayResponse: { reference: RestApiId, value: ResponseType StatusCode ResponseParameters ResponseTemplates }
  ApiGateway::Method:
    reference: RestApiId Integration.Uri Integration.ConnectionId Integration.Credentials Integration.IntegrationTarget
    part: ResourceId AuthorizerId RequestModels RequestValidatorId MethodResponses.ResponseModels Integration.CacheNamespace
    value: HttpMethod AuthorizationScopes AuthorizationType OperationName RequestParameters MethodResponses.StatusCode
      MethodResponses.ResponseParameters Integration.Type Integration.IntegrationHttpMethod Integration.CacheKeyParameters
      Integration.ConnectionType Integration.ContentHandling Integration.PassthroughBehavior Integration.RequestParameters
      Integration.RequestTemplates Integration.ResponseTransferMode Integration.IntegrationResponses.StatusCode
      Integration.IntegrationResponses.SelectionPattern Integration.IntegrationResponses.ContentHandling
      Integration.IntegrationResponses.ResponseParameters Integration.IntegrationResponses.ResponseTemplates
  ApiGateway::Model: { reference: RestApiId, value: Name ContentType Description Schema }
  ApiGateway::RequestValidator: { reference: RestApiId, value: Name }
  ApiGateway::Resource: { reference: RestApiId, part: ParentId, value: PathPart }
  ApiGateway::RestApi:
    reference: Body
    caller: Policy
    artifact: BodyS3Location.Bucket BodyS3Location.Key
    outside: EndpointConfiguration.VpcEndpointIds
    value: Name Description Version ApiKeySourceType BinaryMediaTypes EndpointAccessMode SecurityPolicy EndpointConfiguration.IpAddressType
      EndpointConfiguration.Types Tags BodyS3Location.Version BodyS3Location.ETag Mode Parameters
  ApiGateway::Stage:
    reference: RestApiId AccessLogSetting.DestinationArn ClientCertificateId Variables CanarySetting.StageVariableOverrides
    part: DeploymentId DocumentationVersion MethodSettings.ResourcePath CanarySetting.DeploymentId
    value: StageName Description AccessLogSetting.Format Tags CacheClusterSize MethodSettings.HttpMethod MethodSettings.LoggingLevel
  ApiGateway::UsagePlan:
    reference: ApiStages.ApiId
    part: ApiStages.Stage ApiStages.Throttle
    value: UsagePlanName Description Quota.Period Tags
  ApiGateway::UsagePlanKey: { reference: UsagePlanId KeyId, value: KeyType }
  ApiGateway::VpcLink: { reference: TargetArns, value: Name Description Tags }
  ApiGatewayV2::Api:
    reference: Target CredentialsArn Body
    artifact: BodyS3Location.Bucket BodyS3Location.Key
    value: Name Description Version ProtocolType RouteSelectionExpression ApiKeySelectionExpression Tags IpAddressType RouteKey
      CorsConfiguration.AllowHeaders CorsConfiguration.AllowMethods CorsConfiguration.AllowOrigins CorsConfiguration.ExposeHeaders
      BodyS3Location.Version BodyS3Location.Etag BasePath
  ApiGatewayV2::ApiGatewayManagedOverrides:
    reference: ApiId Stage.AccessLogSettings.DestinationArn Stage.StageVariables
    part: Route.AuthorizerId Route.Target Stage.RouteSettings
    value: Integration.Description Integration.IntegrationMethod Integration.PayloadFormatVersion Route.AuthorizationScopes
      Route.AuthorizationType Route.OperationName Stage.AccessLogSettings.Format Stage.Description Stage.DefaultRouteSettings.LoggingLevel
      Stage.RouteSettings.LoggingLevel
  ApiGatewayV2::ApiMapping: { reference: DomainName ApiId, part: Stage, value: ApiMappingKey }
  ApiGatewayV2::Authorizer:
    reference: ApiId AuthorizerCredentialsArn AuthorizerUri
    outside: JwtConfiguration.Issuer
    value: Name AuthorizerType AuthorizerPayloadFormatVersion IdentitySource IdentityValidationExpression JwtConfiguration.Audience
  ApiGatewayV2::Deployment: { reference: ApiId, part: StageName, value: Description }
  ApiGatewayV2::DomainName:
    reference: MutualTlsAuthentication.TruststoreUri DomainNameConfigurations.CertificateArn
    inert: DomainNameConfigurations.CertificateName DomainNameConfigurations.OwnershipVerificationCertificateArn
    part: MutualTlsAuthentication.TruststoreVersion
    value: DomainName RoutingMode Tags DomainNameConfigurations.EndpointType DomainNameConfigurations.IpAddressType
      DomainNameConfigurations.SecurityPolicy
  ApiGatewayV2::Integration:
    reference: ApiId IntegrationUri ConnectionId CredentialsArn
    value: IntegrationType IntegrationSubtype IntegrationMethod ConnectionType ContentHandlingStrategy Description PassthroughBehavior
      PayloadFormatVersion RequestParameters RequestTemplates TemplateSelectionExpression ResponseParameters
      ResponseParameters.ResponseParameters.Destination ResponseParameters.ResponseParameters.Source TlsConfig.ServerNameToVerify
  ApiGatewayV2::IntegrationResponse:
    reference: ApiId
    part: IntegrationId
    value: IntegrationResponseKey ContentHandlingStrategy ResponseParameters ResponseTemplates TemplateSelectionExpression
  ApiGatewayV2::Model: { reference: ApiId, value: Name Schema ContentType Description }
  ApiGatewayV2::Route:
    reference: ApiId
    part: Target AuthorizerId RequestModels
    value: RouteKey AuthorizationScopes AuthorizationType ModelSelectionExpression OperationName RequestParameters
      RouteResponseSelectionExpression
  ApiGatewayV2::RouteResponse:
    reference: ApiId
    part: RouteId ResponseModels
    value: RouteResponseKey ModelSelectionExpression ResponseParameters
  ApiGatewayV2::RoutingRule:
    reference: DomainNameArn Actions.InvokeApi.ApiId
    part: Actions.InvokeApi.Stage
    value: Conditions.MatchBasePaths.AnyOf Conditions.MatchHeaders.AnyOf.Header Conditions.MatchHeaders.AnyOf.ValueGlob
  ApiGatewayV2::Stage:
    reference: ApiId AccessLogSettings.DestinationArn ClientCertificateId StageVariables
    part: DeploymentId RouteSettings
    value: StageName Description AccessLogSettings.Format DefaultRouteSettings.LoggingLevel RouteSettings.LoggingLevel Tags
  ApiGatewayV2::VpcLink: { inert: SubnetIds SecurityGroupIds, value: Name Tags }
  CDK::Metadata: { inert: "*" }
  CertificateManager::Certificate:
    inert: DomainValidationOptions.HostedZoneId
    outside: DomainName SubjectAlternativeNames DomainValidationOptions.DomainName DomainValidationOptions.ValidationDomain
    value: ValidationMethod Tags.Key Tags.Value
  CloudFormation::Stack: { artifact: TemplateURL, value: Parameters Tags.Key Tags.Value }
  CloudWatch::Alarm:
    reference: Dimensions.Value
    outside: AlarmActions OKActions InsufficientDataActions
    value: AlarmName AlarmDescription Tags.Key Tags.Value Namespace MetricName Dimensions.Name Statistic Unit ExtendedStatistic
      ComparisonOperator TreatMissingData EvaluateLowSampleCountPercentile
  CodeDeploy::Application: { value: ApplicationName Tags.Key Tags.Value }
  CodeDeploy::DeploymentGroup:
    inert: ApplicationName ServiceRoleArn TriggerConfigurations AlarmConfiguration.Alarms
    value: DeploymentGroupName DeploymentConfigName Tags.Key Tags.Value AutoRollbackConfiguration.Events
  ECR::Repository: { inert: "*" }
  IAM::AccessKey: { reference: UserName, value: Status }
  IAM::ManagedPolicy: { reference: PolicyDocument Roles Users, value: ManagedPolicyName Path Description }
  IAM::Policy: { reference: PolicyDocument Roles Users, value: PolicyName }
  IAM::Role:
    reference: ManagedPolicyArns Policies.PolicyDocument
    caller: AssumeRolePolicyDocument
    value: RoleName Path Description Tags.Key Tags.Value Policies.PolicyName
  IAM::RolePolicy: { reference: PolicyDocument RoleName, value: PolicyName }
  IAM::User: { reference: ManagedPolicyArns, caller: Policies.PolicyDocument, value: UserName Policies.PolicyName Tags.Key Tags.Value }
  IAM::UserPolicy: { reference: UserName, caller: PolicyDocument, value: PolicyName }
  Lambda::Alias:
    reference: FunctionName
    part: FunctionVersion RoutingConfig.AdditionalVersionWeights.FunctionVersion
    value: Name Description
  Lambda::EventInvokeConfig:
    reference: FunctionName DestinationConfig.OnSuccess.Destination DestinationConfig.OnFailure.Destination
    part: Qualifier
  Lambda::EventSourceMapping:
    reference: FunctionName EventSourceArn
    value: FunctionResponseTypes Tags FilterCriteria.Filters StartingPosition
  Lambda::Function:
    reference: Role Layers LoggingConfig.LogGroup DeadLetterConfig.TargetArn
    artifact: Code.S3Bucket Code.S3Key
    inert: VpcConfig.SubnetIds VpcConfig.SecurityGroupIds
    value: FunctionName Runtime Handler Description Architectures Code.S3ObjectVersion Code.ZipFile Tags Environment.Variables
      LoggingConfig.ApplicationLogLevel LoggingConfig.LogFormat LoggingConfig.SystemLogLevel TracingConfig.Mode SnapStart.ApplyOn
      RecursiveLoop
  Lambda::Layer: { value: LayerName Description Tags }
  Lambda::LayerVersion:
    reference: LayerName
    artifact: Content.S3Bucket Content.S3Key
    value: Description LicenseInfo CompatibleArchitectures CompatibleRuntimes Content.S3ObjectVersion
  Lambda::LayerVersionPermission: { reference: LayerVersionArn, inert: Principal OrganizationId, value: Action }
  Lambda::Permission:
    reference: FunctionName
    caller: Principal SourceArn
    value: Action SourceAccount PrincipalOrgID EventSourceToken FunctionUrlAuthType
  Lambda::Version: { reference: FunctionName, part: CodeSha256, value: Description }
  Logs::LogGroup: { value: LogGroupName LogGroupClass Tags }
  Logs::LogRetention: { reference: LogGroupName, inert: ServiceToken, value: ServiceTimeout LogGroupRegion RemovalPolicy SdkRetry }
  Logs::ResourcePolicy: { inert: PolicyDocument, value: PolicyName }
  Logs::ResourcePolicyCall: { inert: ServiceToken, value: ServiceTimeout Create Update Delete InstallLatestAwsSdk }
  S3::Bucket:
    inert: BucketEncryption
    value: BucketName LifecycleConfiguration Tags.Key Tags.Value PublicAccessBlockConfiguration VersioningConfiguration
  S3::BucketPolicy: { artifact: Bucket, inert: PolicyDocument }
  SSM::Parameter: { value: Name Value Description Tags }
  WAFv2::IPSet: { value: Name Description IPAddressVersion Addresses Tags.Key Tags.Value }
  WAFv2::LoggingConfiguration: { reference: ResourceArn, inert: LogDestinationConfigs, value: LoggingFilter RedactedFields }
  WAFv2::RegexPatternSet: { value: Name Description RegularExpressionList Tags.Key Tags.Value }
  WAFv2::RuleGroup:
    reference: Rules
    value: Name Description VisibilityConfig.MetricName CustomResponseBodies CustomResponseBodies.Content CustomResponseBodies.ContentType
      Tags.Key Tags.Value
  WAFv2::WebACL:
    reference: Rules
    value: Name Description DefaultAction VisibilityConfig.MetricName CustomResponseBodies CustomResponseBodies.Content
      CustomResponseBodies.ContentType AssociationConfig Tags.Key Tags.Value
  WAFv2::WebACLAssociation: { reference: ResourceArn WebACLArn }

templates:
  Template: { reference: DynamicReference GetStackOutput ImportValue ParameterValue ServiceToken }
