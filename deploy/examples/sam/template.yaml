AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: A Python function behind a REST API

Resources:
  Hello:
    Type: AWS::Serverless::Function
    Properties:
      CodeUri: function
      Runtime: python3.12
      Handler: hello.handler
      Timeout: 10
      Events:
        Get:
          Type: Api
          Properties: {Path: /hello, Method: get}

Outputs:
  Url:
    Value: !Sub https://${ServerlessRestApi}.execute-api.${AWS::Region}.amazonaws.com/Prod/hello
