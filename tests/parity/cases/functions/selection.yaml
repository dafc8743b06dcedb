# Selection patterns and header mappings for the errors of functions.
source: Handle Lambda errors in API Gateway
integration:
  type: aws
  httpMethod: POST
  uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/arn:aws:lambda:eu-west-1:123456789012:function:backend/invocations
request: {line: GET /pets/7}
upstream: {line: POST /2015-03-31/functions/backend/invocations, body: '{}'}
backend: {body: '{"n": 1}'}
answer: {body: '{"n": 1}'}
---
name: success is an empty message, which .* matches
integration: {responses: {'.*': {statusCode: 201}}}
answer: {status: 201}
---
name: a pattern that matches the empty message overrides the default
integration: {responses: {default: {statusCode: 200}, '(\n|.)*': {statusCode: 201}}}
answer: {status: 201}
---
name: a pattern may use look-ahead
integration: {responses: {default: {statusCode: 200}, 'Gone.*': {statusCode: 410}, '^(?!Gone).+': {statusCode: 503}}}
backend: {headers: {X-Amz-Function-Error: Unhandled}, body: '{"errorMessage": "Broken"}'}
answer: {status: 503, body: '{"errorMessage": "Broken"}'}
---
name: a pattern may use Java's quotations and POSIX classes
integration: {responses: {default: {statusCode: 200}, '\Q[404]\E\p{Blank}\p{Alpha}++': {statusCode: 404}}}
backend: {headers: {X-Amz-Function-Error: Unhandled}, body: '{"errorMessage": "[404] gone"}'}
answer: {status: 404, body: '{"errorMessage": "[404] gone"}'}
---
name: headers are mapped from the fields of a JSON error message
integration:
  responses:
    default:
      statusCode: 200
      responseTemplates: {application/json: failed}
      responseParameters:
        method.response.header.X-Reason: integration.response.body.errorMessage.reason
        method.response.header.X-Line: integration.response.body.errorMessage.trace.lines[1]
        method.response.header.X-Trace: integration.response.body.errorMessage.trace
        method.response.header.X-None: integration.response.body.errorMessage.none
        method.response.header.X-Message: integration.response.body.errorMessage
backend:
  headers: {X-Amz-Function-Error: Unhandled}
  body: {json: {errorMessage: '{"reason": "sold-out", "trace": {"lines": [1, 2]}}'}}
answer:
  headers:
    X-Reason: sold-out
    X-Line: 2
    X-Trace: '{"lines":[1,2]}'
    X-None: null
    X-Message: '{"reason": "sold-out", "trace": {"lines": [1, 2]}}'
  body: failed
