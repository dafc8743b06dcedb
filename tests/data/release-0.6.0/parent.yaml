# A stack with a nested stack, to which it passes another stack's output.
Parameters:
  Suffix: { Type: String }
Resources:
  Child:
    Type: AWS::CloudFormation::Stack
    Properties:
      TemplateURL: https://templates.s3.amazonaws.com/child.yaml
      Parameters:
        Text: !Join ["-", [{ "Fn::GetStackOutput": { StackName: platform, OutputName: Bucket } }, !Ref Suffix]]
Outputs:
  Result: { Value: !GetAtt Child.Outputs.Result }
