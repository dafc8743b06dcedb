# Empty templates, and bodies that are empty or not JSON.
source: Amazon API Gateway API request and response data mapping reference, selecting a template
integration:
  type: http
  httpMethod: POST
  uri: http://${stageVariables.backend}/pets
  responses: {default: {statusCode: 200}}
request: {line: POST /pets/7, headers: {Content-Type: application/json}, body: '{"n": 1}'}
upstream: {line: POST /pets, body: '{"n": 1}'}
backend: {body: '{"m": 2}'}
answer: {status: 200, body: '{"m": 2}'}
---
name: an empty request template passes the body through, also with NEVER
integration: {passthroughBehavior: never, requestTemplates: {application/json: ''}}
---
name: an empty request template counts as a template for WHEN_NO_TEMPLATES
integration: {passthroughBehavior: when_no_templates, requestTemplates: {text/plain: ''}}
upstream: null
answer: {status: 415, body: '{"message":"Unsupported Media Type"}'}
---
name: an empty request template passes a binary body through
api: {x-amazon-apigateway-binary-media-types: [image/png]}
integration: {passthroughBehavior: never, requestTemplates: {image/png: ''}}
request: {headers: {Content-Type: image/png}, body: {base64: iVBORw0KGgo=}}
upstream: {body: {base64: iVBORw0KGgo=}}
---
name: an empty request template passes the body to a function
integration:
  type: aws
  uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/backend/invocations
  requestTemplates: {application/json: ''}
upstream: {line: POST /2015-03-31/functions/backend/invocations}
---
name: an empty response template passes the body through with the template's content type
integration: {responses: {default: {responseTemplates: {text/html: ''}}}}
answer: {headers: {Content-Type: text/html}}
---
name: an empty JSON template is the default beside an XML template
integration: {responses: {default: {responseTemplates: {application/json: '', application/xml: <m/>}}}}
---
name: a body that passes an empty response template keeps its content coding
integration: {responses: {default: {responseTemplates: {application/json: ''}}}}
backend: {headers: {Content-Encoding: gzip}, body: {gzip: zipped}}
answer: {headers: {Content-Encoding: gzip}, body: {gzip: zipped}}
---
name: __passthrough__ is an empty template
source: definitions exported from API Gateway
integration:
  requestTemplates: {application/json: __passthrough__}
  responses: {default: {responseTemplates: {application/json: __passthrough__}}}
---
name: a null template in an OpenAPI definition is an empty template
integration:
  passthroughBehavior: never
  requestTemplates: {application/json: null}
  responses: {default: {responseTemplates: {application/json: null, text/xml: <m/>}}}
---
name: a template that renders nothing produces an empty body
integration:
  requestTemplates: {application/json: '## nothing'}
  responses: {default: {responseTemplates: {application/json: '#set($unused = 1)'}}}
upstream: {body: ''}
answer: {body: ''}
---
name: the path $ of a form body is the body as a string
source: public reports of form templates on AWS
integration:
  requestTemplates:
    application/x-www-form-urlencoded: $input.json('$') $util.urlDecode($input.path('$').split('&')[1]) [$input.path('$.size')]
request: {headers: {Content-Type: application/x-www-form-urlencoded}, body: size=2&note=no+ice}
upstream: {body: '"size=2&note=no+ice" note=no ice []'}
---
name: the path $ of an empty body is an empty object
source: a public report of the Serverless Framework's default template on AWS
integration: {requestTemplates: {application/json: '{"payload": $input.json("$")}'}}
request: {line: GET /pets/7, body: ''}
upstream: {body: '{"payload": {}}'}
