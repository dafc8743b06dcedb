# The model of a request is found by its content type. Forms are validated by their fields, which AWS does not do.
source: OpenAPI 3.1, Request Body Object and Media Type Object
api:
  x-amazon-apigateway-request-validators: {bodies: {validateRequestBody: true}}
  x-amazon-apigateway-request-validator: bodies
  paths:
    /orders:
      post:
        requestBody:
          content:
            application/vnd.shop+json; charset=utf-8: &order
              schema: {type: object, required: [price], properties: {price: {type: number, exclusiveMinimum: 0}}}
            application/x-www-form-urlencoded: *order
        x-amazon-apigateway-integration: {type: http_proxy, httpMethod: POST, uri: 'http://${stageVariables.backend}/orders'}
request: {line: POST /orders, headers: {Content-Type: application/vnd.shop+json}, body: '{"price": 0}'}
answer: {status: 400, body: '{"message": "Invalid request body"}'}
---
name: a parameter in the media type of a model does not turn validation off
---
name: a non-ASCII parameter of the content type does not turn validation off
request: {headers: {Content-Type: application/vnd.shop+json; note=é}}
---
name: a content type without a model does not hide a second one
request: {headers: {Content-Type: [text/plain, application/vnd.shop+json]}}
---
name: an invalid form is rejected
request: {headers: {Content-Type: application/x-www-form-urlencoded}, body: price=0}
---
name: a valid form is forwarded unchanged
request: {headers: {Content-Type: application/x-www-form-urlencoded}, body: price=2.50&note=a+b}
upstream: {line: POST /orders, headers: {content-type: application/x-www-form-urlencoded}, body: price=2.50&note=a+b}
answer: {status: 200, body: ''}
