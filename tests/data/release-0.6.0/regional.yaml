# A stack that exists in two regions. The account's settings skip its schedule, and map its bucket to another one in each region.
Parameters:
  Suffix: { Type: String }
Resources:
  Schedule:
    Type: AWS::Events::Rule
    Properties: { ScheduleExpression: rate(1 day) }
  Files:
    Type: AWS::S3::Bucket
  Parameter:
    Type: AWS::SSM::Parameter
    Properties: { Name: !Sub "/regional/${AWS::Region}", Type: String, Value: !Sub "${Files}-${Suffix}" }
Outputs:
  Result: { Value: !Sub "${Parameter.Value} ${Schedule}" }
