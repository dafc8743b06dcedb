Transform: AWS::LanguageExtensions
Parameters:
  Stage: {Type: String, Default: prod, AllowedPattern: '[\w-.]+'}
  Key: {Type: String, Default: a, NoEcho: yes, Default: b}
Conditions: {Prod: !Equals [!Ref Stage, prod]}
Resources:
  Queue: {Type: T}
  Api:
    Type: "T"#comment
    Properties:
      Auth: !If [Prod, {Required: on}, !Ref AWS::NoValue]
      Name: !Sub '${Stage}
    ${Key} ${Queue.Arn}'
      Size: !Length [!Ref Queue, !GetStackOutput {StackName: a, OutputName: b}]
