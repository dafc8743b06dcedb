# Functions behind mappings: integrations of the type AWS.
source: Set up Lambda custom integrations in API Gateway
integration:
  type: aws
  httpMethod: POST
  uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/arn:aws:lambda:eu-west-1:123456789012:function:backend/invocations
  responses:
    default: {statusCode: 200}
    'Not found.*': {statusCode: 404, responseTemplates: {application/json: '{"why": $input.json("$.errorMessage")}'}}
    '.+': {statusCode: 500}
request: {line: GET /pets/7}
upstream: {line: POST /2015-03-31/functions/backend/invocations}
---
name: a template makes what a function is sent, and another what the client sees
integration:
  requestTemplates: {application/json: '{"id": $input.params("id")}'}
  responses: {default: {responseTemplates: {application/json: 'pet $input.path("$.name")'}}}
upstream: {body: '{"id": 7}'}
backend: {body: '{"name": "Rex"}'}
answer: {status: 200, headers: {Content-Type: application/json}, body: pet Rex}
---
name: without a template the body is passed on, and the answer comes back
request: {line: POST /pets/7, headers: {Content-Type: application/json}, body: '{"id": 7}'}
upstream: {body: '{"id": 7}'}
backend: {body: '[1, 2]'}
answer: {status: 200, body: '[1, 2]'}
---
name: the message of an error selects the response, by the whole of it
source: Handle Lambda errors in API Gateway
upstream: {body: '{}'}
backend: {headers: {X-Amz-Function-Error: Handled}, body: '{"errorMessage": "Not found: 7", "errorType": "Error"}'}
answer: {status: 404, body: '{"why": "Not found: 7"}'}
---
name: patterns are not matched against a successful result, and .+ does not match its empty message
source: Handle Lambda errors in API Gateway
upstream: {body: '{}'}
backend: {body: '"Not found: 7"'}
answer: {status: 200, body: '"Not found: 7"'}
---
name: a function is invoked asynchronously by a header that is mapped
source: Set up asynchronous invocation of the backend Lambda function
integration: {requestParameters: {integration.request.header.X-Amz-Invocation-Type: "'Event'"}}
upstream: {headers: {X-Amz-Invocation-Type: Event}, body: '{}'}
backend: {status: 202}
answer: {status: 200}
