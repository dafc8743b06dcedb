# What a function is sent: payload format 1.0.
source: Set up Lambda proxy integrations in API Gateway, input format
integration:
  type: aws_proxy
  httpMethod: POST
  uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/arn:aws:lambda:eu-west-1:123456789012:function:backend/invocations
request: {line: GET /pets/7}
upstream: {line: POST /2015-03-31/functions/backend/invocations}
backend: {body: '{"statusCode": 200}'}
answer: {status: 200}
---
name: an event says which method answers, and null for what is empty
request: {line: GET /pets/7}
upstream:
  body:
    json:
      resource: /pets/{id}
      path: /pets/7
      httpMethod: GET
      queryStringParameters: null
      multiValueQueryStringParameters: null
      pathParameters: {id: '7'}
      stageVariables: {backend: '*'}
      body: null
      isBase64Encoded: false
---
name: the context of an event has the path with the stage
request: {line: GET /pets/7, headers: {User-Agent: curl/8}}
upstream:
  body:
    json:
      requestContext:
        accountId: '000000000000'
        apiId: abcdef1234
        deploymentId: '*'
        domainName: abcdef1234.execute-api.localhost
        domainPrefix: abcdef1234
        extendedRequestId: '*'
        httpMethod: GET
        identity: {accessKey: null, caller: null, sourceIp: 127.0.0.1, user: null, userAgent: curl/8, userArn: null}
        path: /dev/pets/7
        protocol: HTTP/1.1
        requestId: '*'
        requestTime: '*'
        requestTimeEpoch: '*'
        resourceId: '*'
        resourcePath: /pets/{id}
        stage: dev
---
name: path and variables stay as they were sent, with the slash at the end of the path
request: {line: GET /pets/a%20b/}
upstream: {body: {json: {path: /pets/a%20b/, pathParameters: {id: a%20b}}}}
---
name: queries are decoded, and the simple map has the last value
request: {line: 'GET /pets/7?q=1&q=a+b%2Bc'}
upstream:
  body:
    json:
      queryStringParameters: {q: a b+c}
      multiValueQueryStringParameters: {q: ['1', a b+c]}
---
name: all values of a header are in the one map and the last in the other
request: {headers: {X-Color: [red, blue]}}
upstream: {body: {json: {headers: {X-Color: blue}, multiValueHeaders: {X-Color: [red, blue]}}}}
---
name: a body is a text where the API has no binary media types
request: {line: POST /pets/7, headers: {Content-Type: image/png}, body: Grüße}
upstream: {body: {json: {httpMethod: POST, body: Grüße, isBase64Encoded: false}}}
---
name: a body of a binary media type is Base64
api: {x-amazon-apigateway-binary-media-types: [image/png]}
request: {line: POST /pets/7, headers: {Content-Type: image/png}, body: {base64: iVBORw0KGgo=}}
upstream: {body: {json: {body: iVBORw0KGgo=, isBase64Encoded: true}}}
---
name: a body of another media type is a text beside binary ones
api: {x-amazon-apigateway-binary-media-types: [image/png]}
request: {line: POST /pets/7, headers: {Content-Type: application/json}, body: '{"id": 7}'}
upstream: {body: {json: {body: '{"id": 7}', isBase64Encoded: false}}}
---
name: a variable of the stage names the function, and the qualifier is forwarded
source: Set up stage variables in Amazon API Gateway, Lambda function names
stage: {variables: {function: backend}}
integration:
  uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/arn:aws:lambda:eu-west-1:123456789012:function:${stageVariables.function}:live/invocations
upstream:
  line: POST /2015-03-31/functions/backend/invocations?Qualifier=live
  body: {json: {stageVariables: {function: backend}}}
---
name: a variable of the stage selects the alias
source: Set up stage variables in Amazon API Gateway, Lambda function names
stage: {variables: {alias: beta}}
integration:
  uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/arn:aws:lambda:eu-west-1:123456789012:function:backend:${stageVariables.alias}/invocations
upstream: {line: 'POST /2015-03-31/functions/backend/invocations?Qualifier=beta', body: {json: {}}}
---
name: the path in the URI may start with a slash
source: LocalStack, test_api_gateway_lambda_integration_aws_type, validated on AWS
integration: {uri: 'arn:aws:apigateway:eu-west-1:lambda:path//2015-03-31/functions/backend/invocations'}
upstream: {body: {json: {}}}
