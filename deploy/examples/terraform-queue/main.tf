# An ordinary AWS project: nothing in it refers to Sluice. AWS_ENDPOINT_URL decides where it is created.

terraform {
  required_providers {
    aws = {
      source  = "registry.terraform.io/hashicorp/aws"
      version = ">= 5.100, < 7"
    }
  }
}

provider "aws" {
  region = "eu-west-1"
}

resource "aws_sqs_queue" "orders" {
  name                       = "orders"
  visibility_timeout_seconds = 120
}

resource "aws_iam_role" "roles" {
  for_each = { api = "apigateway", worker = "lambda", billing = "lambda" }
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "${each.value}.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "api" {
  role = aws_iam_role.roles["api"].id
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sqs:SendMessage", Resource = aws_sqs_queue.orders.arn }]
  })
}

resource "aws_iam_role_policy" "worker" {
  role = aws_iam_role.roles["worker"].id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Effect = "Allow", Action = ["sqs:ReceiveMessage", "sqs:DeleteMessage", "sqs:GetQueueAttributes"], Resource = aws_sqs_queue.orders.arn },
      { Effect = "Allow", Action = "lambda:InvokeFunction", Resource = aws_lambda_function.billing.arn },
    ]
  })
}

data "aws_iam_policy" "logging" {
  name = "AWSLambdaBasicExecutionRole"
}

resource "aws_iam_role_policy_attachment" "logging" {
  for_each   = toset(["worker", "billing"])
  role       = aws_iam_role.roles[each.key].name
  policy_arn = data.aws_iam_policy.logging.arn
}

resource "aws_lambda_function" "billing" {
  function_name    = "billing"
  role             = aws_iam_role.roles["billing"].arn
  runtime          = "python3.13"
  handler          = "billing.handler"
  filename         = "${path.module}/function.zip"
  source_code_hash = filebase64sha256("${path.module}/function.zip")
}

resource "aws_lambda_function" "worker" {
  function_name    = "order-worker"
  role             = aws_iam_role.roles["worker"].arn
  runtime          = "python3.13"
  handler          = "worker.handler"
  timeout          = 20
  filename         = "${path.module}/function.zip"
  source_code_hash = filebase64sha256("${path.module}/function.zip")

  environment {
    variables = { BILLING_FUNCTION = aws_lambda_function.billing.function_name }
  }
}

resource "aws_lambda_event_source_mapping" "orders" {
  event_source_arn        = aws_sqs_queue.orders.arn
  function_name           = aws_lambda_function.worker.arn
  function_response_types = ["ReportBatchItemFailures"]
  depends_on              = [aws_iam_role_policy.worker]

  scaling_config {
    maximum_concurrency = 4
  }
}

resource "aws_apigatewayv2_api" "orders" {
  name          = "orders"
  protocol_type = "HTTP"
}

resource "aws_apigatewayv2_integration" "orders" {
  api_id              = aws_apigatewayv2_api.orders.id
  integration_type    = "AWS_PROXY"
  integration_subtype = "SQS-SendMessage"
  credentials_arn     = aws_iam_role.roles["api"].arn
  request_parameters  = { QueueUrl = aws_sqs_queue.orders.url, MessageBody = "$request.body" }
}

resource "aws_apigatewayv2_route" "orders" {
  api_id    = aws_apigatewayv2_api.orders.id
  route_key = "POST /orders"
  target    = "integrations/${aws_apigatewayv2_integration.orders.id}"
}

resource "aws_apigatewayv2_stage" "prod" {
  api_id      = aws_apigatewayv2_api.orders.id
  name        = "prod"
  auto_deploy = true
}

output "url" {
  description = "The stage's address on AWS. `sluice api url` translates it."
  value       = aws_apigatewayv2_stage.prod.invoke_url
}
