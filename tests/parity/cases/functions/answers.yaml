# What a function of a proxy integration answers.
source: Set up Lambda proxy integrations in API Gateway, output format
integration:
  type: aws_proxy
  httpMethod: POST
  uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/arn:aws:lambda:eu-west-1:123456789012:function:backend/invocations
request: {line: GET /pets/7}
upstream: {line: POST /2015-03-31/functions/backend/invocations, body: {json: {}}}
---
name: status, headers and body are the function's
backend: {body: '{"statusCode": 201, "headers": {"X-Color": "blue", "Content-Type": "text/plain"}, "body": "made"}'}
answer: {status: 201, headers: {X-Color: blue, Content-Type: text/plain, X-Amzn-Trace-Id: '*'}, body: made}
---
name: a status may be a text, and a body without a type is JSON
backend: {body: '{"statusCode": "418", "body": "{}"}'}
answer: {status: 418, headers: {Content-Type: application/json}, body: '{}'}
---
name: an empty object is an empty 200
source: Set up Lambda proxy integrations in API Gateway, answers recorded on AWS
backend: {body: '{}'}
answer: {status: 200}
---
name: headers may be null, and their values numbers and truths
backend: {body: '{"statusCode": 200, "headers": {"X-Count": 7, "X-Last": true}, "multiValueHeaders": null}'}
answer: {status: 200, headers: {X-Count: '7', X-Last: 'true'}}
---
name: of one name in both maps the several values go first, and the same value goes once
backend: {body: '{"headers": {"X-A": "solo", "X-B": "same"}, "multiValueHeaders": {"X-A": ["multi"], "X-B": ["same"]}}'}
answer: {status: 200, headers: {X-A: [multi, solo], X-B: same}}
---
name: what a function asks a client to authenticate with is remapped
source: Amazon API Gateway important notes
backend: {body: '{"statusCode": 401, "headers": {"WWW-Authenticate": "Basic"}}'}
answer: {status: 401, headers: {WWW-Authenticate: null, X-Amzn-Remapped-WWW-Authenticate: Basic}}
---
name: a Base64 body is decoded for who accepts its type
api: {x-amazon-apigateway-binary-media-types: [image/png]}
request: {headers: {Accept: image/png}}
backend: {body: '{"headers": {"Content-Type": "image/png"}, "body": "iVBORw0KGgo=", "isBase64Encoded": true}'}
answer: {status: 200, headers: {Content-Type: image/png}, body: {base64: iVBORw0KGgo=}}
---
name: a Base64 body stays what it is for who accepts another type first
api: {x-amazon-apigateway-binary-media-types: [image/png]}
request: {headers: {Accept: 'text/html, image/png'}}
backend: {body: '{"body": "iVBORw0KGgo=", "isBase64Encoded": true}'}
answer: {status: 200, body: iVBORw0KGgo=}
---
name: a Base64 body stays what it is where the API has no binary media types
request: {headers: {Accept: image/png}}
backend: {body: '{"body": "iVBORw0KGgo=", "isBase64Encoded": true}'}
answer: {status: 200, body: iVBORw0KGgo=}
---
name: base64Encoded is another name for isBase64Encoded, and may be a string
source: AWS SAM CLI, pull request 2941
api: {x-amazon-apigateway-binary-media-types: [image/png]}
request: {headers: {Accept: image/png}}
backend: {body: '{"body": "iVBORw0KGgo=", "base64Encoded": "true"}'}
answer: {status: 200, body: {base64: iVBORw0KGgo=}}
