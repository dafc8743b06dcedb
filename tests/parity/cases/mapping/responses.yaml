name: the backend's status selects the response, whose template reads the backend's body
source: Set up an integration response using the API Gateway console
integration:
  type: http
  httpMethod: GET
  uri: http://${stageVariables.backend}/pets
  responses:
    default: {statusCode: 200}
    '4\d{2}':
      statusCode: 400
      responseTemplates:
        application/json: |-
          {"error": "$input.path('$.message')"}
request: {line: GET /pets/7}
upstream: {line: GET /pets}
backend:
  status: 404
  headers: {Content-Type: application/json}
  body: '{"message":"no such pet"}'
answer: {status: 400, body: '{"error": "no such pet"}'}
---
name: a status that no response is for is an error of the configuration
source: Gateway response types for API Gateway
integration:
  type: http
  httpMethod: GET
  uri: http://${stageVariables.backend}/pets
  responses: {200: {statusCode: 200}}
request: {line: GET /pets/7}
upstream: {line: GET /pets}
backend: {status: 201}
answer: {status: 500, body: '{"message": "Internal server error"}'}
---
name: headers of the response come from the backend's headers and body, or are constant; some are remapped
source: Parameter mapping source reference; Amazon API Gateway important notes
integration:
  type: http
  httpMethod: GET
  uri: http://${stageVariables.backend}/pets
  responses:
    default:
      statusCode: 200
      responseParameters:
        method.response.header.X-Renamed: integration.response.header.X-Id
        method.response.header.X-Tag: integration.response.body.pet.tags[1]
        method.response.header.X-Tags: integration.response.body.pet.tags
        method.response.header.X-Fixed: "'yes'"
        method.response.header.X-Stage: context.stage
        method.response.header.Content-Type: integration.response.header.Content-Type
        method.response.header.Server: integration.response.header.Server
        method.response.header.X-None: integration.response.header.X-None
request: {line: GET /pets/7}
upstream: {line: GET /pets}
backend:
  status: 200
  headers: {Server: backend, X-Id: 5, Content-Type: text/css}
  body: '{"pet":{"tags":["a","b"]}}'
answer:
  status: 200
  headers:
    x-renamed: 5
    x-tag: b
    x-tags: '["a","b"]'
    x-fixed: 'yes'
    x-stage: dev
    content-type: text/css
    x-amzn-remapped-server: backend
    x-none: null
  body: '{"pet":{"tags":["a","b"]}}'
