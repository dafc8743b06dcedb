# The headers, parameters and context that templates and parameter mappings see.
source: recorded on AWS
integration:
  type: http
  httpMethod: POST
  uri: http://${stageVariables.backend}/pets
  responses: {default: {statusCode: 200}}
request: {line: GET /pets/7}
upstream: {line: POST /pets}
answer: {status: 200}
---
name: headers that AWS drops are hidden from templates
integration:
  requestTemplates:
    application/json: >-
      [$input.params('Max-Forwards')][$input.params('connection')][$input.params('Pragma')]
      $input.params().header.containsKey('Max-Forwards')
request: {headers: {Max-Forwards: 4, Connection: keep-alive, Pragma: p}}
upstream: {body: '[][][p] false'}
---
name: request and response templates see the headers that the gateway adds
source: a public report of a template's header map on AWS
integration:
  requestTemplates:
    application/json: $input.params('X-Forwarded-For') $input.params().header.X-Forwarded-Proto $input.params().header.keySet()
  responses: {default: {responseTemplates: {application/json: $input.params('x-forwarded-for')}}}
request: {headers: {X-Forwarded-For: 192.0.2.1, X-Forwarded-Proto: https}}
upstream: {body: '192.0.2.1, 127.0.0.1 http [Host, X-Amzn-Trace-Id, X-Forwarded-For, X-Forwarded-Port, X-Forwarded-Proto]'}
answer: {body: '192.0.2.1, 127.0.0.1'}
---
name: $context.identity lists unset members as empty
integration:
  requestTemplates:
    application/json: '#foreach($key in $context.identity.keySet())$key=$context.identity.get($key) #end'
upstream:
  body: "accessKey= accountId= caller= cognitoAuthenticationProvider= cognitoAuthenticationType= cognitoIdentityId= \
    cognitoIdentityPoolId= principalOrgId= sourceIp=127.0.0.1 user= userAgent= userArn= "
---
name: custom members of the overrides reach the response template
integration:
  requestTemplates:
    application/json: '#set($context.responseOverride.note = "kept")#set($context.requestOverride.ids = [1, 2])'
  responses:
    default:
      responseTemplates: {application/json: '$context.responseOverride.note $context.requestOverride.ids[1]'}
answer: {body: kept 2}
---
name: $method.request has all values of repeated parameters
source: public templates for API Gateway
integration:
  requestTemplates:
    application/json: >-
      #foreach($tag in $method.request.multivaluequerystring.get('tag'))$tag;#end
      $method.request.multivalueheader.X-Color $method.request.path.id
request: {line: 'GET /pets/7?tag=a&tag=b+c', headers: {X-Color: [red, blue]}}
upstream: {body: 'a;b c; ["red","blue"] 7'}
---
name: parseInt on an integer converts a parameter to a status
source: Velocity 1.7, static methods called on a value
integration:
  responses:
    default:
      responseTemplates:
        application/json: '#set($i = 0)#set($context.responseOverride.status = $i.parseInt($input.params("s")))ok'
request: {line: 'GET /pets/7?s=409'}
answer: {status: 409, body: ok}
---
name: the trace ID and the account ID are available to parameter mappings and templates
source: API Gateway mapping template and access logging variable reference
stage: {tracingEnabled: true}
integration:
  requestParameters:
    integration.request.header.X-Trace: context.xrayTraceId
    integration.request.header.X-Account: context.accountId
  requestTemplates: {application/json: $context.xrayTraceId $context.accountId $context.get('accountId')}
  responses: {default: {responseParameters: {method.response.header.X-Status: context.integration.status}}}
request: {headers: {X-Amzn-Trace-Id: Root=1-5759e988-bd862e3fe1be46a994272793}}
upstream:
  headers: {X-Trace: 1-5759e988-bd862e3fe1be46a994272793, X-Account: '000000000000'}
  body: 1-5759e988-bd862e3fe1be46a994272793 000000000000 000000000000
answer: {headers: {X-Status: 200}}
---
name: without tracing a proxy omits a header that is mapped from the trace ID
source: API Gateway mapping template and access logging variable reference
integration:
  type: http_proxy
  requestParameters: {integration.request.header.X-Trace: context.xrayTraceId}
upstream: {headers: {X-Trace: null}}
---
name: a gateway response has the account ID and the trace ID
source: API Gateway mapping template and access logging variable reference
stage: {tracingEnabled: true}
api:
  x-amazon-apigateway-gateway-responses:
    DEFAULT_4XX: {responseTemplates: {application/json: $context.accountId $context.xrayTraceId}}
request: {line: GET /none, headers: {X-Amzn-Trace-Id: Root=1-5759e988-bd862e3fe1be46a994272793}}
upstream: null
answer: {status: 403, body: 000000000000 1-5759e988-bd862e3fe1be46a994272793}
