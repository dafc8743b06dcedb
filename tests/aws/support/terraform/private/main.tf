# Private integrations as they are written for AWS, and an aggregate in a REST API's `body`.

terraform {
  required_providers {
    aws = {
      source = "registry.terraform.io/hashicorp/aws"
    }
  }
}

variable "load_balancer" {
  type = string
}

variable "listener" {
  type = string
}

provider "aws" {
  skip_metadata_api_check = true
}

resource "aws_api_gateway_vpc_link" "orders" {
  name        = "orders"
  target_arns = [var.load_balancer]
}

locals {
  link = { connectionType = "VPC_LINK", connectionId = aws_api_gateway_vpc_link.orders.id }
  calls = [
    merge(local.link, { name = "first", uri = "http://nlb.internal/" }),
    merge(local.link, {
      name              = "next"
      uri               = "http://nlb.internal/next/{id}"
      requestParameters = { "integration.request.path.id" = "calls.first.body.method" }
    }),
  ]
}

resource "aws_api_gateway_rest_api" "orders" {
  name             = "orders"
  fail_on_warnings = true
  body = jsonencode({
    openapi = "3.0.1"
    info    = { title = "orders", version = "1" }
    paths = {
      "/orders" = { get = { x-amazon-apigateway-integration = merge(local.link, { type = "http_proxy", httpMethod = "GET", uri = "http://nlb.internal/" }) } }
      "/page"   = { get = { x-amazon-apigateway-integration = { type = "aggregate", aggregation = { calls = local.calls } } } }
    }
  })
}

resource "aws_api_gateway_deployment" "orders" {
  rest_api_id = aws_api_gateway_rest_api.orders.id
}

resource "aws_api_gateway_stage" "prod" {
  rest_api_id   = aws_api_gateway_rest_api.orders.id
  deployment_id = aws_api_gateway_deployment.orders.id
  stage_name    = "prod"
}

resource "aws_apigatewayv2_vpc_link" "web" {
  name               = "web"
  subnet_ids         = ["subnet-1"]
  security_group_ids = ["sg-1"]
}

resource "aws_apigatewayv2_api" "web" {
  name          = "web"
  protocol_type = "HTTP"
}

resource "aws_apigatewayv2_integration" "web" {
  api_id             = aws_apigatewayv2_api.web.id
  integration_type   = "HTTP_PROXY"
  integration_method = "ANY"
  integration_uri    = var.listener
  connection_type    = "VPC_LINK"
  connection_id      = aws_apigatewayv2_vpc_link.web.id
}

resource "aws_apigatewayv2_route" "orders" {
  api_id    = aws_apigatewayv2_api.web.id
  route_key = "GET /orders"
  target    = "integrations/${aws_apigatewayv2_integration.web.id}"
}

resource "aws_apigatewayv2_stage" "default" {
  api_id      = aws_apigatewayv2_api.web.id
  name        = "$default"
  auto_deploy = true
  depends_on  = [aws_apigatewayv2_route.orders]
}

output "rest" {
  value = aws_api_gateway_rest_api.orders.id
}

output "http" {
  value = aws_apigatewayv2_api.web.id
}
