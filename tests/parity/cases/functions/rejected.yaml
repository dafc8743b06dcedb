# Custom integrations whose invocation Lambda rejects: no integration response is selected.
source: Handling errors with an API Gateway API, in the Lambda guide
integration:
  type: aws
  httpMethod: POST
  uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/backend/invocations
  responses: {default: {statusCode: 200}}
request: {line: POST /pets/7, headers: {Content-Type: text/plain}, body: a=1}
upstream: {line: POST /2015-03-31/functions/backend/invocations, body: a=1}
---
name: a denied invocation gives 500
backend: {status: 403, headers: {X-Amzn-ErrorType: AccessDeniedException}, body: '{"Message": "not allowed"}'}
answer: {status: 500, body: '{"message": "Internal server error"}'}
---
name: the client gets the message about input that is not JSON
source: Serverless Framework, issue 2270
backend:
  status: 400
  headers: {X-Amzn-ErrorType: InvalidRequestContentException}
  body: '{"Type": "User", "message": "Could not parse request body into json: bad \"token\""}'
answer: {status: 400, body: '{"message": "Could not parse request body into json: bad \"token\""}'}
