// Common actions of AWS services, with a first request for each.
import { pretty } from "../../../lib/json";

interface Service {
  label: string;
  /** The label of the value that the templates need. */
  resource: string;
  /** The request is a form instead of JSON. */
  isForm?: boolean;
  /** The request names its resource by ARN. */
  needsAccount?: boolean;
  /** `arn` returns the ARN of one of the service's resources. */
  templates: (name: string, arn: (resource: string) => string) => Record<string, string>;
}

/** Quotes a template's expression as a JSON string. `escapeJavaScript` also escapes apostrophes, which JSON does not allow. */
const quoted = (expression: string) => String.raw`"$util.escapeJavaScript(${expression}).replaceAll("\\'", "'")"`;
const json = (request: object) => pretty(request).replaceAll('"<body>"', () => quoted("$input.body")).replaceAll('"<id>"', () => quoted("$input.params('id')"));
const Key = { id: { S: "<id>" } };

/** By endpoint prefix. */
export const SERVICES = new Map<string, Service>([
  ["dynamodb", {
    label: "DynamoDB",
    resource: "Table name",
    templates: (TableName) => ({
      GetItem: json({ TableName, Key }),
      PutItem: json({ TableName, Item: { id: { S: "$context.requestId" }, body: { S: "<body>" } } }),
      DeleteItem: json({ TableName, Key }),
      Scan: json({ TableName, Limit: 100 }),
    }),
  }],
  ["sqs", { label: "SQS", resource: "Queue URL", isForm: true, templates: (url) => ({ SendMessage: `QueueUrl=${encodeURIComponent(url)}&MessageBody=$util.urlEncode($input.body)` }) }],
  ["sns", { label: "SNS", resource: "Topic name", needsAccount: true, isForm: true, templates: (name, arn) => ({ Publish: `TopicArn=${encodeURIComponent(arn(name))}&Message=$util.urlEncode($input.body)` }) }],
  ["states", { label: "Step Functions", resource: "State machine name", needsAccount: true, templates: (name, arn) => ({ StartExecution: json({ stateMachineArn: arn(`stateMachine:${name}`), input: "<body>" }) }) }],
  ["events", { label: "EventBridge", resource: "Event bus name", templates: (EventBusName) => ({ PutEvents: json({ Entries: [{ EventBusName, Source: "api", DetailType: "request", Detail: "<body>" }] }) }) }],
  ["kinesis", { label: "Kinesis", resource: "Stream name", templates: (StreamName) => ({ PutRecord: json({ StreamName, PartitionKey: "$context.requestId", Data: "$util.base64Encode($input.body)" }) }) }],
  ["s3", { label: "S3", resource: "Bucket", templates: () => ({}) }],
]);

const BODY = "$request.body";

/** The integration subtypes of HTTP APIs, with the parameters that each starts with. The user must fill the empty ones. */
export const SUBTYPES: Record<string, Record<string, string>> = {
  "SQS-SendMessage": { QueueUrl: "", MessageBody: BODY },
  "SQS-ReceiveMessage": { QueueUrl: "" },
  "SQS-DeleteMessage": { QueueUrl: "", ReceiptHandle: "" },
  "SQS-PurgeQueue": { QueueUrl: "" },
  "EventBridge-PutEvents": { Source: "", DetailType: "", Detail: BODY },
  "Kinesis-PutRecord": { StreamName: "", PartitionKey: "$context.requestId", Data: BODY },
  "StepFunctions-StartExecution": { StateMachineArn: "", Input: BODY },
  "StepFunctions-StartSyncExecution": { StateMachineArn: "", Input: BODY },
  "StepFunctions-StopExecution": { ExecutionArn: "" },
  "AppConfig-GetConfiguration": { Application: "", Environment: "", Configuration: "", ClientId: "" },
};
