# A function in a VPC, and a user with an inline policy.

terraform {
  required_providers {
    aws = {
      source = "registry.terraform.io/hashicorp/aws"
    }
  }
}

variable "name" {
  type = string
}

provider "aws" {
  skip_metadata_api_check = true
}

resource "aws_lambda_function" "app" {
  function_name = var.name
  role          = "arn:aws:iam::123456789012:role/app"
  runtime       = "python3.11"
  handler       = "app.handler"
  filename      = "code.zip"

  vpc_config {
    subnet_ids         = ["subnet-2", "subnet-1"]
    security_group_ids = ["sg-1"]
  }
}

resource "aws_iam_user" "caller" {
  name = var.name
}

resource "aws_iam_user_policy" "invoke" {
  name = "invoke"
  user = aws_iam_user.caller.name
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "execute-api:Invoke", Resource = "*" }]
  })
}
