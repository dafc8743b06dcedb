# What callers who sign may do: their own policies beside that of the API.
source: How API Gateway resource policies affect authorization workflow, IAM authentication and resource policy, same account
api:
  paths:
    /pets/{id}:
      get:
        responses: {}
        x-amazon-apigateway-auth: {type: AWS_IAM}
        x-amazon-apigateway-integration: {type: http_proxy, httpMethod: GET, uri: 'http://${stageVariables.backend}/pets/7'}
request: {line: GET /pets/7}
answer: {status: 200}
---
name: a caller whose policies allow it is let through
source: API Gateway identity-based policy examples
request: {signed: {by: ann}}
upstream: {line: GET /pets/7}
---
name: a caller whom no policy lets in is told so
request: {signed: {by: bob}}
answer:
  status: 403
  headers: {X-Amzn-ErrorType: AccessDeniedException}
  body: '{"Message":"User: arn:aws:iam::000000000000:user/bob is not authorized to perform: execute-api:Invoke on resource: arn:aws:execute-api:us-east-1:********0000:abcdef1234/dev/GET/pets/7"}'
---
name: a caller whose policies deny it is told so
request: {signed: {by: eve}}
answer:
  status: 403
  body: '{"Message":"User: arn:aws:iam::000000000000:user/eve is not authorized to perform: execute-api:Invoke on resource: arn:aws:execute-api:us-east-1:********0000:abcdef1234/dev/GET/pets/7 with an explicit deny"}'
---
name: it is enough that the API allows a caller
api:
  x-amazon-apigateway-policy:
    Statement: {Effect: Allow, Principal: {AWS: 'arn:aws:iam::123456789012:user/bob'}, Action: 'execute-api:Invoke', Resource: 'execute-api:/*'}
request: {signed: {by: bob}}
upstream: {line: GET /pets/7}
---
name: it is enough that the caller's policies allow the method
api:
  x-amazon-apigateway-policy:
    Statement: {Effect: Allow, Principal: {AWS: 'arn:aws:iam::123456789012:user/bob'}, Action: 'execute-api:Invoke', Resource: 'execute-api:/*'}
request: {signed: {by: ann}}
upstream: {line: GET /pets/7}
---
name: what the caller's policies deny the API does not allow
api:
  x-amazon-apigateway-policy: {Statement: {Effect: Allow, Principal: '*', Action: 'execute-api:Invoke', Resource: 'execute-api:/*'}}
request: {signed: {by: eve}}
answer:
  status: 403
  body: '{"Message":"User: arn:aws:iam::000000000000:user/eve is not authorized to perform: execute-api:Invoke on resource: arn:aws:execute-api:us-east-1:********0000:abcdef1234/dev/GET/pets/7 with an explicit deny"}'
---
name: what the API denies the caller's policies do not allow
api:
  x-amazon-apigateway-policy:
    Statement: {Effect: Deny, Principal: '*', Action: 'execute-api:Invoke', Resource: 'execute-api:/*', Condition: {StringEquals: {aws:username: ann}}}
request: {signed: {by: ann}}
answer:
  status: 403
  body: '{"Message":"User: arn:aws:iam::000000000000:user/ann is not authorized to perform: execute-api:Invoke on resource: arn:aws:execute-api:us-east-1:********0000:abcdef1234/dev/GET/pets/7 with an explicit deny"}'
---
name: an API that allows everybody wants a signature all the same
source: Control access for invoking an API
api:
  x-amazon-apigateway-policy: {Statement: {Effect: Allow, Principal: '*', Action: 'execute-api:Invoke', Resource: 'execute-api:/*'}}
answer: {status: 403, body: '{"message":"Missing Authentication Token"}'}
---
name: a function is told who calls
source: Input format of a Lambda function for proxy integration
api:
  paths:
    /pets/{id}:
      get:
        x-amazon-apigateway-integration:
          type: aws_proxy
          httpMethod: POST
          uri: arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/arn:aws:lambda:eu-west-1:123456789012:function:backend/invocations
request: {signed: {by: ann}}
upstream:
  line: POST /2015-03-31/functions/backend/invocations
  body:
    json:
      requestContext:
        identity:
          accessKey: AKIAIOSFODNN7ANN
          accountId: '000000000000'
          caller: AIDAANN
          user: AIDAANN
          userArn: arn:aws:iam::000000000000:user/ann
backend: {body: '{"statusCode": 200}'}
---
name: a Deny on aws:PrincipalArn matches the caller whatever account it names
source: AWS condition keys that can be used in API Gateway resource policies
api:
  x-amazon-apigateway-policy:
    Statement: {Effect: Deny, Principal: '*', Action: '*', Resource: '*', Condition: {ArnEquals: {aws:PrincipalArn: 'arn:aws:iam::123456789012:user/ann'}}}
request: {signed: {by: ann}}
answer:
  status: 403
  body: '{"Message":"User: arn:aws:iam::000000000000:user/ann is not authorized to perform: execute-api:Invoke on resource: arn:aws:execute-api:us-east-1:********0000:abcdef1234/dev/GET/pets/7 with an explicit deny"}'
---
name: an Allow on aws:PrincipalAccount matches every signed caller
source: AWS condition keys that can be used in API Gateway resource policies
api:
  x-amazon-apigateway-policy:
    Statement: {Effect: Allow, Principal: '*', Action: '*', Resource: '*', Condition: {StringEquals: {aws:PrincipalAccount: '123456789012'}}}
request: {signed: {by: bob}}
upstream: {line: GET /pets/7}
---
name: a Deny of InvalidateCache in the resource policy applies to the signed caller that it names
source: Invalidate an API Gateway cache entry
api:
  x-amazon-apigateway-policy:
    Statement: {Effect: Deny, Principal: {AWS: 'arn:aws:iam::123456789012:user/ann'}, Action: 'execute-api:InvalidateCache', Resource: '*'}
stage:
  cacheClusterEnabled: true
  methodSettings: {'*/*': {cachingEnabled: true, unauthorizedCacheControlHeaderStrategy: FAIL_WITH_403}}
request: {signed: {by: ann}, headers: {Cache-Control: max-age=0}}
answer:
  status: 403
  body: '{"Message":"User: arn:aws:iam::000000000000:user/ann is not authorized to perform: execute-api:InvalidateCache on resource: arn:aws:execute-api:us-east-1:********0000:abcdef1234/dev/GET/pets/7 with an explicit deny"}'
