openapi: 3.0.1
info: {title: saml, version: "1"}
paths:
  /whoami:
    get:
      security: [{saml: []}]
      responses:
        "200": {description: The subject of the assertion}
      x-amazon-apigateway-integration:
        type: mock
        requestTemplates: {application/json: '{"statusCode": 200}'}
        responses:
          default:
            statusCode: "200"
            responseTemplates: {text/plain: $context.authorizer.principalId}
components:
  securitySchemes:
    saml:
      type: apiKey
      name: Authorization
      in: header
      x-amazon-apigateway-authtype: custom
      x-amazon-apigateway-authorizer:
        type: token
        authorizerUri: arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/arn:aws:lambda:us-east-1:000000000000:function:saml-authorizer/invocations
        # A cached decision would outlive its assertion.
        authorizerResultTtlInSeconds: 0
