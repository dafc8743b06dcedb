const cdk = require("aws-cdk-lib");
const apigateway = require("aws-cdk-lib/aws-apigateway");
const lambda = require("aws-cdk-lib/aws-lambda");

const stack = new cdk.Stack(new cdk.App(), "hello-cdk");

const hello = new lambda.Function(stack, "Hello", {
  code: lambda.Code.fromAsset(`${__dirname}/function`),
  runtime: lambda.Runtime.NODEJS_22_X,
  handler: "hello.handler",
  timeout: cdk.Duration.seconds(10),
});

const api = new apigateway.RestApi(stack, "Api", { restApiName: "hello-cdk" });
api.root.addResource("hello").addMethod("GET", new apigateway.LambdaIntegration(hello));

new cdk.CfnOutput(stack, "Url", { value: api.urlForPath("/hello") });
