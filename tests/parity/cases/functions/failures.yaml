# Functions of proxy integrations that do not answer as they must: the client is told no more.
source: Set up Lambda proxy integrations in API Gateway, output format
integration:
  type: aws_proxy
  httpMethod: POST
  uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/arn:aws:lambda:eu-west-1:123456789012:function:backend/invocations
request: {line: GET /pets/7}
upstream: {line: POST /2015-03-31/functions/backend/invocations, body: {json: {}}}
answer:
  status: 502
  headers: {Content-Type: application/json, X-Amzn-ErrorType: InternalServerErrorException}
  body: '{"message": "Internal server error"}'
---
name: an answer with a field that AWS does not know fails
backend: {body: '{"statusCode": 200, "message": "hi"}'}
---
name: an answer that is no object fails
backend: {body: '"hi"'}
---
name: no answer at all fails
backend: {body: ''}
---
name: a status that is none fails
backend: {body: '{"statusCode": "fine"}'}
---
name: a body that is an object fails
backend: {body: '{"statusCode": 200, "body": {"id": 7}}'}
---
name: a function that ends with an error fails
backend: {headers: {X-Amz-Function-Error: Unhandled}, body: '{"errorMessage": "boom", "errorType": "Error"}'}
---
name: an invocation of a function that Lambda does not know gives 500
source: Handling errors with an API Gateway API, in the Lambda guide
backend: {status: 404, body: '{"Message": "Function not found"}'}
answer: {status: 500}
---
name: an invocation that Lambda throttles gives 500
source: Handling errors with an API Gateway API, in the Lambda guide
backend: {status: 429, headers: {X-Amzn-ErrorType: TooManyRequestsException}, body: '{"message": "Rate Exceeded."}'}
answer: {status: 500}
---
name: a gateway response of the API is in the place of the failure
source: Gateway response types for API Gateway
api:
  x-amazon-apigateway-gateway-responses:
    DEFAULT_5XX: {responseTemplates: {application/json: '{"own": $context.error.messageString}'}}
backend: {body: '"hi"'}
answer: {body: '{"own": "Internal server error"}'}
