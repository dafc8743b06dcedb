name: the variable of a greedy path has no slash at its end
source: Set up Lambda proxy integrations in API Gateway, events recorded on AWS
api:
  paths:
    /files/{proxy+}:
      x-amazon-apigateway-any-method:
        responses: {}
        x-amazon-apigateway-integration:
          type: aws_proxy
          httpMethod: POST
          uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/backend/invocations
request: {line: GET /files/a/b/}
upstream:
  line: POST /2015-03-31/functions/backend/invocations
  body: {json: {resource: '/files/{proxy+}', path: /files/a/b/, pathParameters: {proxy: a/b}}}
backend: {body: '{}'}
answer: {status: 200}
---
name: an extra slash after the stage is skipped, and stays in the path of the request context
source: Set up Lambda proxy integrations in API Gateway, events recorded on AWS
api:
  paths:
    /{proxy+}:
      x-amazon-apigateway-any-method:
        responses: {}
        x-amazon-apigateway-integration:
          type: aws_proxy
          httpMethod: POST
          uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/backend/invocations
request: {line: GET //items}
upstream:
  line: POST /2015-03-31/functions/backend/invocations
  body: {json: {path: /items, pathParameters: {proxy: items}, requestContext: {path: /dev//items}}}
backend: {body: '{}'}
answer: {status: 200}
