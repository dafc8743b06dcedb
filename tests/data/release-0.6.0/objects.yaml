# One object of every kind that has a file form. generate.sh replaces the @NAMES@ and adds further objects.
kind: Account
name: account
spec:
  throttleSettings: { rateLimit: 10000, burstLimit: 5000 }
  accountId: "123456789012"
  redactedNames: [iban]
  additionalAccountIds: ["210987654321"]
  defaultCredential: main
  dataNodesInVpc: true
  stackOverrides:
    skipped: [regional/Schedule]
    mapped: { regional@us-east-1/Files: american, regional@eu-west-1/Files: european }
---
kind: Team
name: orders
spec:
  maxObjects: 100
  allowedDomains: ["*.orders.example.com"]
  deniedNetworks: [192.0.2.0/24]
  rateLimit: 1000
  burstLimit: 1000
  allowDefaultCredential: true
---
kind: Team
name: billing
spec: { description: Owns an API that an admin assigned, maxCapacityPercent: 5, maxStoredBytes: 1048576 }
---
kind: VpcLink
name: orders
spec: { id: ab12cd, targetArns: ["127.0.0.1:9"] }
---
kind: Credential
name: shop
spec:
  accessKeyId: AKIAIOSFODNN7EXAMPLE
  secretAccessKey: example-secret-of-the-credential
  endpoints: { sqs: "http://127.0.0.1:9" }
---
kind: Credential
name: main
spec:
  accessKeyId: AKIADEFAULT00EXAMPLE
  secretAccessKey: example-secret-of-the-default
  endpoints: { "*": "http://127.0.0.1:9" }
  forFunctions: true
---
kind: Credential
name: backups
spec:
  accessKeyId: AKIABACKUPS00EXAMPLE
  secretAccessKey: example-secret-of-the-backups
  endpoints: { s3: "http://127.0.0.1:17500" }
---
kind: Layer
name: tools
spec:
  versions:
    "1": { code: { path: @LAYER@ }, compatibleRuntimes: [nodejs20.x] }
---
kind: Function
name: hello
spec:
  code: { zipFile: { valueFrom: { env: HELLO_ZIP } } }
  runtime: nodejs20.x
  handler: index.handler
  timeout: 20
  environment: { variables: { GREETING: hello-from-0.6.0 } }
---
kind: IamPolicy
name: shop
spec:
  policyDocument:
    Version: "2012-10-17"
    Statement: { Effect: Allow, Action: "execute-api:Invoke", Resource: "arn:aws:execute-api:*:*:*/prod/GET/*" }
---
kind: IamUser
name: reader
spec: { attachedPolicies: [shop] }
---
kind: IamAccessKey
name: AKIAI44QH8DHBEXAMPLE
spec: { userName: reader, secretAccessKey: example-secret-of-the-user-0123456789abc, status: Active }
---
kind: IamRole
name: shop
spec: { attachedPolicies: [shop] }
---
kind: RestApi
name: shop
spec:
  policy: >-
    {"Version": "2012-10-17", "Statement": [
    {"Effect": "Allow", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "*"},
    {"Effect": "Deny", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "arn:aws:execute-api:*:*:*/GET/admin"}]}
  models:
    Item:
      contentType: application/json
      schema: >-
        {"type": "object", "required": ["name"],
        "properties": {"name": {"type": "string", "pattern": "^[\\w-_]+$"}, "price": {"minimum": 0}}}
  requestValidators:
    body: { validateRequestBody: true }
  authorizers:
    token:
      type: TOKEN
      identitySource: method.request.header.Authorization
      authorizerUri: arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/arn:aws:lambda:us-east-1:123456789012:function:hello/invocations
  gatewayResponses:
    THROTTLED:
      responseParameters: { gatewayresponse.header.Retry-After: "'1'" }
  resources:
    /version:
      methods:
        GET:
          methodIntegration: &mock
            type: MOCK
            requestTemplates: { application/json: '{"statusCode": 200}' }
            integrationResponses:
              "200": { statusCode: "200", responseTemplates: { application/json: first } }
    /orders:
      methods:
        GET: { apiKeyRequired: true, methodIntegration: *mock }
    /items:
      methods:
        POST: { requestValidator: body, requestModels: { application/json: Item }, methodIntegration: *mock }
    /signed:
      methods:
        GET: { authorizationType: AWS_IAM, methodIntegration: *mock }
    /admin:
      methods:
        GET: { methodIntegration: *mock }
    /guarded:
      methods:
        GET: { authorizationType: CUSTOM, authorizer: token, methodIntegration: *mock }
    /hello:
      methods:
        GET:
          methodIntegration:
            type: AWS_PROXY
            httpMethod: POST
            uri: arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/arn:aws:lambda:us-east-1:123456789012:function:hello/invocations
  stages:
    prod:
      deploy: true
      webAclArn: firewall
      accessLogSettings: { format: "$context.requestId $context.httpMethod $context.resourcePath $context.status" }
---
kind: RestApi
name: invoices
spec:
  resources:
    /version:
      methods:
        GET:
          methodIntegration:
            type: MOCK
            requestTemplates: { application/json: '{"statusCode": 200}' }
            integrationResponses:
              "200": { statusCode: "200", responseTemplates: { application/json: $stageVariables.version } }
    /unreachable:
      methods:
        GET: { methodIntegration: { type: HTTP_PROXY, httpMethod: GET, uri: "http://127.0.0.1:9/" } }
  stages:
    prod:
      deploy: true
      variables: { version: baseline }
      rolloutPolicy: { steps: [10, 50], stepSeconds: 60 }
      methodSettings:
        "*/*":
          protection: { maxInFlight: 100, breakerFailures: 1, breakerOpenSeconds: 600 }
---
kind: ApiKey
name: mobile
spec: { value: example-key-0123456789-0123456789 }
---
kind: UsagePlan
name: gold
spec:
  throttle: { rateLimit: 100, burstLimit: 200 }
  quota: { limit: 10, period: MONTH }
  apiStages: [{ api: shop, stage: prod }]
  keys: [mobile]
---
kind: Alarm
name: errors
spec: { metricName: 5XXError, statistic: Sum, period: 60, evaluationPeriods: 1, threshold: 1, comparisonOperator: GreaterThanOrEqualToThreshold }
---
kind: IpSet
name: blocked
spec: { addresses: [192.0.2.0/24] }
---
kind: RegexPatternSet
name: scanners
spec: { regularExpressionList: [{ RegexString: "^sqlmap " }] }
---
kind: RuleGroup
name: shared
spec:
  capacity: 100
  rules:
    - Name: scanners
      Priority: 0
      Action: { Block: { CustomResponse: { ResponseCode: 451 } } }
      Statement:
        RegexPatternSetReferenceStatement:
          { ARN: scanners, FieldToMatch: { SingleHeader: { Name: x-tool } }, TextTransformations: [{ Priority: 0, Type: LOWERCASE }] }
---
kind: WebAcl
name: firewall
spec:
  defaultAction: { Allow: {} }
  rules:
    - { Name: addresses, Priority: 1, Statement: { IPSetReferenceStatement: { ARN: blocked } }, Action: { Block: {} } }
    - { Name: shared, Priority: 2, Statement: { RuleGroupReferenceStatement: { ARN: shared } }, OverrideAction: { None: {} } }
---
kind: HttpApi
name: store
spec:
  routes:
    GET /hello: { integration: uploaded }
    GET /signed: { authorizationType: AWS_IAM, integration: uploaded }
  integrations:
    uploaded:
      { integrationType: AWS_PROXY, payloadFormatVersion: "2.0", integrationUri: "arn:aws:lambda:us-east-1:123456789012:function:uploaded" }
  stages:
    $default: { autoDeploy: true }
---
kind: WebSocketApi
name: chat
spec:
  routeSelectionExpression: $request.body.action
  routes:
    hello:
      integration: { integrationType: MOCK, requestTemplates: { $default: '{"statusCode": 200}' } }
  stages:
    prod: { deploy: true }
---
kind: Certificate
name: example
spec: { certificate: @CERTIFICATE@, privateKey: @PRIVATE_KEY@ }
---
kind: TrustStore
name: partners
spec: { certificates: @AUTHORITY@, uri: "s3://example/partners.pem" }
---
kind: ClientCertificate
name: gateway
spec: { description: For the order service }
---
kind: DomainName
name: partners.example.com
spec:
  certificateId: example
  mutualTlsAuthentication: { truststoreUri: partners }
  mappings: [{ api: shop, stage: prod }]
---
kind: DomainName
name: store.localhost
spec: { mappings: [{ api: store, stage: $default }] }
---
kind: DomainName
name: chat.localhost
spec: { mappings: [{ api: chat, stage: prod }] }
---
kind: DomainName
name: developer.localhost
spec: {}
---
kind: Portal
name: docs
spec: { domainName: developer.localhost, title: Example APIs, accentColor: "#0b7285", footer: Example, stages: [{ api: shop, stage: prod }] }
---
kind: IamRole
name: provider
spec:
  assumeRolePolicyDocument:
    Version: "2012-10-17"
    Statement: [{ Effect: Allow, Principal: { Service: lambda.amazonaws.com }, Action: "sts:AssumeRole" }]
---
kind: Function
name: identify
spec:
  code: { path: @AUTHORIZER@ }
  runtime: nodejs20.x
  handler: identify.handler
  timeout: 20
  lambdaSettings:
    vpcConfig: { subnetIds: [subnet-0123abcd], securityGroupIds: [sg-0123abcd] }
  eventInvokeConfigs:
    $LATEST: { maximumRetryAttempts: 0, maximumEventAgeInSeconds: 60 }
  eventSourceMappings:
    - { eventSourceArn: "arn:aws:sqs:us-east-1:123456789012:jobs", enabled: false, batchSize: 5, maximumConcurrency: 2 }
---
kind: Alarm
name: function-errors
spec:
  metricName: Errors
  dimensions: { FunctionName: identify }
  statistic: Sum
  period: 60
  evaluationPeriods: 1
  threshold: 1
  comparisonOperator: GreaterThanOrEqualToThreshold
---
kind: RestApi
name: tenants
spec:
  authorizers:
    name:
      type: TOKEN
      identitySource: method.request.header.Authorization
      authorizerResultTtlInSeconds: 0
      authorizerUri: arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/arn:aws:lambda:us-east-1:123456789012:function:identify/invocations
  resources:
    /by-caller:
      methods:
        GET:
          authorizationType: CUSTOM
          authorizer: name
          methodIntegration: &empty
            type: MOCK
            requestTemplates: { application/json: '{"statusCode": 200}' }
            integrationResponses: { "200": { statusCode: "200" } }
    /by-key:
      methods:
        GET: { apiKeyRequired: true, methodIntegration: *empty }
  stages:
    prod: { deploy: true }
---
kind: UsagePlan
name: callers
spec:
  per: principal
  when: principal
  maxCallers: 2
  quota: { limit: 20, period: MONTH }
  apiStages: [{ api: tenants, stage: prod }]
---
kind: ApiKey
name: rotated
spec: { value: example-key-0123456789-revoked }
---
kind: ApiKey
name: expired
spec: { value: example-key-0123456789-expired }
---
kind: UsagePlan
name: keys
spec:
  apiStages: [{ api: tenants, stage: prod }]
  keys: [rotated, expired]
---
kind: Credential
name: payments
spec:
  accessKeyId: AKIAPAYMENTS0EXAMPLE
  secretAccessKey: example-secret-of-the-payments
  forFunctions: true
  endpoints: { "*": "http://127.0.0.1:9" }
---
kind: Team
name: payments
spec: { allowDefaultCredential: true, defaultCredential: payments }
---
kind: Function
name: charge
spec:
  code: { path: @CHARGE@ }
  runtime: nodejs20.x
  handler: charge.handler
  timeout: 20
  reservedConcurrentExecutions: 1
  recursiveLoop: Allow
  eventInvokeConfigs:
    $LATEST:
      maximumRetryAttempts: 0
      onSuccess: arn:aws:sns:us-east-1:123456789012:charged
      onFailure: arn:aws:sqs:us-east-1:123456789012:declined
---
kind: RestApi
name: payments
spec:
  resources:
    /charges:
      methods:
        POST:
          methodIntegration:
            type: AWS
            httpMethod: POST
            uri: arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/arn:aws:lambda:us-east-1:123456789012:function:charge/invocations
            requestParameters: { integration.request.header.X-Amz-Invocation-Type: "'Event'" }
            integrationResponses: { "202": { statusCode: "202" } }
  stages:
    prod: { deploy: true }
---
kind: RestApi
name: uploads
spec:
  resources:
    /files:
      methods:
        GET:
          authorizationType: AWS_IAM
          methodIntegration:
            type: MOCK
            requestTemplates: { application/json: '{"statusCode": 200}' }
            integrationResponses: { "200": { statusCode: "200" } }
        POST:
          authorizationType: AWS_IAM
          methodIntegration: { type: HTTP_PROXY, httpMethod: POST, uri: "http://127.0.0.1:9/", requestTransferMode: STREAM }
  stages:
    prod: { deploy: true }
---
kind: UsagePlan
name: uploaders
spec:
  per: iam
  quota: { limit: 20, period: MONTH }
  apiStages: [{ api: uploads, stage: prod }]
---
kind: Alarm
name: declined-charges
spec:
  metricName: Errors
  dimensions: { FunctionName: charge }
  statistic: Sum
  period: 60
  evaluationPeriods: 1
  threshold: 100
  comparisonOperator: GreaterThanOrEqualToThreshold
  alarmActions: ["arn:aws:sns:us-east-1:123456789012:alarms"]
---
kind: HttpApi
name: protected
spec:
  openapi: @OPENAPI@
  defaults:
    authorizer:
      type: URL
      urlConfiguration: { url: "http://127.0.0.1:9/auth", responseHeaders: [X-User], timeoutInMillis: 2000 }
    exceptions: { authorizer: [GET /health] }
    backend: { url: "http://orders.internal", vpcLink: orders }
    cors: { allowOrigins: ["https://app.example"] }
    requestHeaders: { X-Gateway: sluice }
  stages:
    prod: { deploy: true, reverseProxy: true }
---
kind: RestApi
name: metered
spec:
  relaxedChecks: [head-as-get]
  defaults:
    apiKeyRequired: true
    exceptions: { apiKeyRequired: [GET /open] }
    responseHeaders: { X-Frame-Options: DENY }
  resources:
    /open:
      methods:
        GET:
          methodIntegration: &accepted
            type: MOCK
            requestTemplates: { application/json: '{"statusCode": 200}' }
            integrationResponses: { "200": { statusCode: "200" } }
    /closed:
      methods:
        GET: { methodIntegration: *accepted }
  stages:
    prod: { deploy: true }
---
kind: DomainName
name: secure.example.com
spec:
  certificateId: example
  redirectToHttps: true
  mappings: [{ api: metered, stage: prod }]
