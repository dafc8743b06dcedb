# An API whose deployment is replaced whenever its response changes.
terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws" }
  }
}

variable "text" {
  type = string
}

provider "aws" {
  skip_credentials_validation = true
  skip_requesting_account_id  = true
  skip_metadata_api_check     = true
}

resource "aws_api_gateway_rest_api" "api" {
  name = "terraform-rollout"
  body = jsonencode({
    openapi = "3.0.1"
    info    = { title = "terraform-rollout", version = "1" }
    paths = { "/pets" = { get = {
      responses = { "200" = { description = "ok" } }
      x-amazon-apigateway-integration = {
        type             = "mock"
        requestTemplates = { "application/json" = "{\"statusCode\": 200}" }
        responses        = { default = { statusCode = "200", responseTemplates = { "application/json" = var.text } } }
      }
    } } }
  })
}

resource "aws_api_gateway_deployment" "deployment" {
  rest_api_id = aws_api_gateway_rest_api.api.id
  triggers    = { text = var.text }

  lifecycle {
    create_before_destroy = true
  }
}

resource "aws_api_gateway_stage" "prod" {
  rest_api_id   = aws_api_gateway_rest_api.api.id
  deployment_id = aws_api_gateway_deployment.deployment.id
  stage_name    = "prod"
  variables     = { text = var.text }
}

output "api_id" {
  value = aws_api_gateway_rest_api.api.id
}
