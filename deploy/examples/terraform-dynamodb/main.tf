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

resource "aws_dynamodb_table" "notes" {
  name         = "notes"
  billing_mode = "PAY_PER_REQUEST"
  hash_key     = "id"

  attribute {
    name = "id"
    type = "S"
  }
}

resource "aws_iam_role" "notes" {
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "lambda.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "table" {
  role = aws_iam_role.notes.id
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = ["dynamodb:GetItem", "dynamodb:PutItem"], Resource = aws_dynamodb_table.notes.arn }]
  })
}

data "aws_iam_policy" "logging" {
  name = "AWSLambdaBasicExecutionRole"
}

resource "aws_iam_role_policy_attachment" "logging" {
  role       = aws_iam_role.notes.name
  policy_arn = data.aws_iam_policy.logging.arn
}

resource "aws_lambda_function" "notes" {
  function_name    = "notes"
  role             = aws_iam_role.notes.arn
  runtime          = "python3.13"
  handler          = "app.handler"
  timeout          = 20
  filename         = "${path.module}/function.zip"
  source_code_hash = filebase64sha256("${path.module}/function.zip")

  environment {
    variables = { TABLE = aws_dynamodb_table.notes.name }
  }
}

resource "aws_lambda_permission" "api" {
  function_name = aws_lambda_function.notes.function_name
  action        = "lambda:InvokeFunction"
  principal     = "apigateway.amazonaws.com"
  source_arn    = "${aws_apigatewayv2_api.notes.execution_arn}/*/*"
}

resource "aws_apigatewayv2_api" "notes" {
  name          = "notes"
  protocol_type = "HTTP"
}

resource "aws_apigatewayv2_integration" "notes" {
  api_id                 = aws_apigatewayv2_api.notes.id
  integration_type       = "AWS_PROXY"
  integration_uri        = aws_lambda_function.notes.invoke_arn
  payload_format_version = "2.0"
}

resource "aws_apigatewayv2_route" "notes" {
  for_each  = toset(["GET", "PUT"])
  api_id    = aws_apigatewayv2_api.notes.id
  route_key = "${each.key} /notes/{id}"
  target    = "integrations/${aws_apigatewayv2_integration.notes.id}"
}

resource "aws_apigatewayv2_stage" "prod" {
  api_id      = aws_apigatewayv2_api.notes.id
  name        = "prod"
  auto_deploy = true
}

output "url" {
  description = "The stage's address on AWS. `sluice api url` translates it."
  value       = aws_apigatewayv2_stage.prod.invoke_url
}
