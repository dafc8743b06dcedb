# Services by their actions: what each of them wants to be sent stands in AWS's reference of its API.
integration:
  type: aws
  httpMethod: POST
  credentials: arn:aws:iam::123456789012:role/backend
  responses: {default: {statusCode: 200}}
request: {line: POST /pets/7, headers: {Content-Type: application/json}, body: '{"name": "Rex"}'}
---
name: DynamoDB is told its operation in a header, and answers what a template makes of it
source: 'Amazon DynamoDB, "DynamoDB low-level API": request format'
integration:
  uri: arn:aws:apigateway:eu-west-1:dynamodb:action/GetItem
  requestTemplates: {application/json: '{"TableName": "pets", "Key": {"id": {"S": "$input.params("id")"}}}'}
  responses: {default: {responseTemplates: {application/json: '{"name": $input.json("$.Item.name.S")}'}}}
upstream:
  line: POST /
  headers:
    X-Amz-Target: DynamoDB_20120810.GetItem
    Content-Type: application/x-amz-json-1.0
    X-Amz-Date: '*'
    Authorization: '*'
  body: '{"TableName": "pets", "Key": {"id": {"S": "7"}}}'
backend: {headers: {Content-Type: application/x-amz-json-1.0}, body: '{"Item": {"name": {"S": "Rex"}}}'}
answer: {status: 200, headers: {Content-Type: application/json}, body: '{"name": "Rex"}'}
---
name: Step Functions starts an execution
source: Creating an API Gateway API using Step Functions
integration:
  uri: arn:aws:apigateway:eu-west-1:states:action/StartExecution
  requestTemplates:
    application/json: '{"input": "$util.escapeJavaScript($input.json("$"))", "stateMachineArn": "arn:aws:states:eu-west-1:123456789012:stateMachine:pets"}'
upstream:
  line: POST /
  headers: {X-Amz-Target: AWSStepFunctions.StartExecution, Content-Type: application/x-amz-json-1.0}
  body: {json: {input: '{"name":"Rex"}', stateMachineArn: 'arn:aws:states:eu-west-1:123456789012:stateMachine:pets'}}
answer: {status: 200}
---
name: Kinesis takes a record whose data a template has encoded
source: Create a REST API as an Amazon Kinesis proxy
integration:
  uri: arn:aws:apigateway:eu-west-1:kinesis:action/PutRecord
  requestTemplates:
    application/json: '{"StreamName": "pets", "Data": "$util.base64Encode($input.body)", "PartitionKey": "$input.params("id")"}'
upstream:
  line: POST /
  headers: {X-Amz-Target: Kinesis_20131202.PutRecord, Content-Type: application/x-amz-json-1.1}
  body: {json: {StreamName: pets, Data: eyJuYW1lIjogIlJleCJ9, PartitionKey: '7'}}
answer: {status: 200}
---
name: EventBridge takes events
source: 'Amazon EventBridge API reference: PutEvents'
integration:
  uri: arn:aws:apigateway:eu-west-1:events:action/PutEvents
  requestTemplates: {application/json: '{"Entries": [{"Source": "pets", "DetailType": "born", "Detail": "{}"}]}'}
upstream:
  line: POST /
  headers: {X-Amz-Target: AWSEvents.PutEvents, Content-Type: application/x-amz-json-1.1}
  body: '{"Entries": [{"Source": "pets", "DetailType": "born", "Detail": "{}"}]}'
answer: {status: 200}
---
name: Secrets Manager gives a secret
source: 'AWS Secrets Manager API reference: GetSecretValue'
integration:
  uri: arn:aws:apigateway:eu-west-1:secretsmanager:action/GetSecretValue
  requestTemplates: {application/json: '{"SecretId": "pets"}'}
upstream:
  line: POST /
  headers: {X-Amz-Target: secretsmanager.GetSecretValue, Content-Type: application/x-amz-json-1.1}
  body: '{"SecretId": "pets"}'
answer: {status: 200}
---
name: the RDS Data API has a path for each operation
source: 'Amazon RDS Data Service API reference: ExecuteStatement'
integration:
  uri: arn:aws:apigateway:eu-west-1:rds-data:action/ExecuteStatement
  requestTemplates: {application/json: '{"resourceArn": "a", "secretArn": "b", "sql": "select 1"}'}
upstream:
  line: POST /Execute
  headers: {Content-Type: application/json, X-Amz-Target: null}
  body: '{"resourceArn": "a", "secretArn": "b", "sql": "select 1"}'
answer: {status: 200}
---
name: SNS has its operation, and what is mapped, in the query
source: 'Amazon SNS API reference: Publish; API Gateway API reference: Integration, uri'
integration:
  uri: arn:aws:apigateway:eu-west-1:sns:action/Publish
  requestParameters:
    integration.request.querystring.Message: method.request.path.id
    integration.request.querystring.TopicArn: "'arn:aws:sns:eu-west-1:123456789012:pets'"
request: {line: GET /pets/7, body: ''}
upstream:
  line: POST /?Action=Publish&Message=7&TopicArn=arn%3Aaws%3Asns%3Aeu-west-1%3A123456789012%3Apets&Version=2010-03-31
answer: {status: 200}
---
name: what the URI of an action says beside its name goes along
source: 'API Gateway API reference: Integration, uri'
integration: {uri: 'arn:aws:apigateway:eu-west-1:sqs:action/GetQueueUrl&QueueName={id}&Version=2011-10-01'}
request: {line: GET /pets/7, body: ''}
upstream: {line: 'POST /?Action=GetQueueUrl&QueueName=7&Version=2011-10-01'}
answer: {status: 200}
---
name: the status of a service selects the response
source: 'API Gateway API reference: IntegrationResponse, selectionPattern'
integration:
  uri: arn:aws:apigateway:eu-west-1:dynamodb:action/PutItem
  responses:
    '4\d{2}': {statusCode: 409, responseTemplates: {application/json: '{"why": $input.json("$.message")}'}}
upstream: {line: POST /, body: '{"name": "Rex"}'}
backend:
  status: 400
  headers: {Content-Type: application/x-amz-json-1.0}
  body: '{"__type": "ConditionalCheckFailedException", "message": "The conditional request failed"}'
answer: {status: 409, body: '{"why": "The conditional request failed"}'}
---
name: a JSON service is called with the query protocol when parameters are mapped and there is no body
source: 'LocalStack, test_apigateway_ssm.snapshot.json: a recording of AWS, from which the request is inferred'
integration:
  uri: arn:aws:apigateway:eu-west-1:ssm:action/GetParameter
  requestParameters: {integration.request.querystring.Name: "'colour'"}
request: {line: GET /pets/7, body: ''}
upstream: {line: 'POST /?Name=colour&Action=GetParameter&Version=2014-11-06', headers: {X-Amz-Target: null}}
answer: {status: 200}
---
name: a JSON body keeps the JSON protocol although parameters are mapped
source: 'AWS Systems Manager API reference: GetParameter'
integration:
  uri: arn:aws:apigateway:eu-west-1:ssm:action/GetParameter
  requestParameters: {integration.request.querystring.Name: "'colour'"}
upstream:
  line: POST /?Name=colour
  headers: {X-Amz-Target: AmazonSSM.GetParameter, Content-Type: application/x-amz-json-1.1}
  body: '{"name": "Rex"}'
answer: {status: 200}
---
name: an action of S3 is the same call as its path
source: 'API Gateway API reference: Integration, uri'
integration: {httpMethod: GET, uri: 'arn:aws:apigateway:eu-west-1:s3:action/GetObject&Bucket=pets&Key={id}'}
request: {line: GET /pets/7, body: ''}
upstream: {line: GET /pets/7}
answer: {status: 200}
