# The stack of the team `orders`. generate.sh uploads the code to the staging bucket.
Parameters:
  Bucket: { Type: String }
  Greeting: { Type: String, NoEcho: true }
Resources:
  Role:
    Type: AWS::IAM::Role
    Properties:
      RoleName: orders
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{ Effect: Allow, Principal: { Service: lambda.amazonaws.com }, Action: "sts:AssumeRole" }]
  Worker:
    Type: AWS::Lambda::Function
    Properties:
      FunctionName: worker
      Code: { S3Bucket: !Ref Bucket, S3Key: worker.zip }
      Runtime: nodejs20.x
      Handler: worker.handler
      Role: !GetAtt Role.Arn
      Timeout: 300
      ReservedConcurrentExecutions: 1
      Layers: [!Sub "arn:aws:lambda:${AWS::Region}:${AWS::AccountId}:layer:tools:1"]
      Environment: { Variables: { GREETING: !Ref Greeting } }
  Permission:
    Type: AWS::Lambda::Permission
    Properties: { FunctionName: !Ref Worker, Action: "lambda:InvokeFunction", Principal: apigateway.amazonaws.com }
  AccessLog:
    Type: AWS::Logs::LogGroup
    Properties: { LogGroupName: /orders/access, RetentionInDays: 7 }
  Api:
    Type: AWS::ApiGateway::RestApi
    Properties:
      Name: orders
      Body:
        openapi: 3.0.1
        info: { title: orders, version: "1" }
        paths:
          /greeting:
            get:
              x-amazon-apigateway-integration:
                type: aws_proxy
                httpMethod: POST
                uri: !Sub "arn:aws:apigateway:${AWS::Region}:lambda:path/2015-03-31/functions/${Worker.Arn}/invocations"
          /ping:
            get:
              responses: { "200": { description: OK } }
              x-amazon-apigateway-integration:
                type: mock
                requestTemplates: { application/json: '{"statusCode": 200}' }
                responses: { default: { statusCode: "200" } }
          /jobs:
            post:
              responses: { "202": { description: Accepted } }
              x-amazon-apigateway-integration:
                type: aws
                httpMethod: POST
                uri: !Sub "arn:aws:apigateway:${AWS::Region}:lambda:path/2015-03-31/functions/${Worker.Arn}/invocations"
                requestParameters: { integration.request.header.X-Amz-Invocation-Type: "'Event'" }
                responses: { default: { statusCode: "202" } }
  Deployment:
    Type: AWS::ApiGateway::Deployment
    Properties: { RestApiId: !Ref Api }
  Stage:
    Type: AWS::ApiGateway::Stage
    Properties:
      RestApiId: !Ref Api
      DeploymentId: !Ref Deployment
      StageName: prod
      AccessLogSetting:
        DestinationArn: !GetAtt AccessLog.Arn
        Format: $context.requestId $context.resourcePath $context.identity.userAgent $context.identity.userAgent $context.identity.userAgent
  Parameter:
    Type: AWS::SSM::Parameter
    Properties: { Name: /orders/api, Type: String, Value: !Ref Api }
Outputs:
  Api: { Value: !Ref Api, Export: { Name: orders-api } }
