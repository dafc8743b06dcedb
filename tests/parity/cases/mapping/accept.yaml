# The client's Accept header selects the response template.
source: Amazon API Gateway API request and response data mapping reference, selecting a template
integration:
  type: http
  httpMethod: GET
  uri: http://${stageVariables.backend}/pets
  responses:
    default:
      statusCode: 200
      responseTemplates: {application/atom+xml: atom, application/json: json $input.body, text/xml: xml $input.body}
request: {line: GET /pets/7}
upstream: {line: GET /pets}
backend: {headers: {Content-Type: text/xml}, body: cat}
answer: {status: 200, headers: {Content-Type: application/json}, body: json cat}
---
name: without Accept the JSON template is used, whatever the backend's content type
---
name: a media type without a template selects the JSON template
request: {headers: {Accept: '*/*'}}
---
name: the first media type counts, without its parameters and in any case
request: {headers: {Accept: 'Text/XML; charset=utf-8, application/json'}}
answer: {headers: {Content-Type: text/xml}, body: xml cat}
---
name: a cached response is mapped for each client's Accept
stage: {cacheClusterEnabled: true, methodSettings: {'~1pets~1{id}/GET': {cachingEnabled: true}}}
before: [{line: GET /pets/7, headers: {Accept: application/json}}]
request: {headers: {Accept: text/xml}}
upstream: null
answer: {headers: {Content-Type: text/xml}, body: xml cat}
---
source: Amazon API Gateway API request and response data mapping reference, selecting a template
integration:
  type: mock
  requestTemplates: {application/json: '{"statusCode": 200}'}
  responses: {default: {statusCode: 200, responseTemplates: {text/csv: csv, text/xml: xml}}}
---
name: Accept selects among the constant templates of a mock
request: {line: GET /pets/7, headers: {Accept: text/xml}}
answer: {status: 200, headers: {Content-Type: text/xml}, body: xml}
---
name: without a match and without a JSON template the first template is used
request: {line: GET /pets/7, headers: {Accept: text/html}}
answer: {status: 200, headers: {Content-Type: text/csv}, body: csv}
