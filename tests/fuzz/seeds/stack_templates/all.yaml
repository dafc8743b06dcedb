Parameters:
  Stage: {Type: String, Default: prod, AllowedPattern: '[a-z]+', MaxLength: 8}
  Names: {Type: CommaDelimitedList, Default: 'a,b'}
Mappings: {Sizes: {prod: {Memory: 512}}}
Conditions:
  Prod: !Equals [!Ref Stage, prod]
  Test: !Not [!Condition Prod]
Rules: {Known: {Assertions: [{Assert: !Contains [!Ref Names, a]}]}}
Resources:
  Api:
    Type: T
    DependsOn: Fa
    Properties:
      Body: !Transform {Name: AWS::Include, Parameters: {Location: s3://b/k}}
      Name: !If [Test, !Ref AWS::NoValue, !Sub ['${Fb.Arn}${X}', {X: !ImportValue x}]]
      Net: !Select [1, !Cidr [10.0.0.0/16, 4, 8]]
  Fn::ForEach::L: [N, !Ref Names, {'F${N}': {Type: T, Properties: {M: !FindInMap [Sizes, !Ref Stage, Memory]}}}]
Outputs:
  Url: {Value: !Join ['-', !Split [':', !GetAtt Api.Id]], Export: {Name: !Base64 url}}
