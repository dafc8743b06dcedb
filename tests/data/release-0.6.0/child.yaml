# The nested stack of parent.yaml. Its custom resource returns the stored state that it receives.
Parameters:
  Text: { Type: String }
Resources:
  Provider:
    Type: AWS::Lambda::Function
    Properties:
      FunctionName: provider
      Runtime: nodejs20.x
      Handler: index.handler
      Role: !Sub "arn:aws:iam::${AWS::AccountId}:role/provider"
      Timeout: 20
      Code:
        ZipFile: |
          const response = require('cfn-response')
          exports.handler = (event, context, callback) => {
              const Result = [event.PhysicalResourceId, event.OldResourceProperties?.Text, event.ResourceProperties.Text].join(' ').trim()
              response.send(event, context, response.SUCCESS, {Result}, 'echo-1')
          }
  Echo:
    Type: Custom::Echo
    Properties: { ServiceToken: !GetAtt Provider.Arn, Text: !Ref Text }
Outputs:
  Result: { Value: !GetAtt Echo.Result }
