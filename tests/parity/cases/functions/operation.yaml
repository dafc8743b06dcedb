name: an event has the operationId as operationName
source: AWS SAM CLI, issue 2457
api:
  paths:
    /things:
      get:
        operationId: listThings
        responses: {}
        x-amazon-apigateway-integration:
          type: aws_proxy
          httpMethod: POST
          uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/backend/invocations
request: {line: GET /things}
upstream:
  line: POST /2015-03-31/functions/backend/invocations
  body: {json: {requestContext: {operationName: listThings}}}
backend: {body: '{}'}
answer: {status: 200}
