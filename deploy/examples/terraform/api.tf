# An API that is built from individual resources.

resource "aws_api_gateway_rest_api" "pets" {
  name        = "pets"
  description = "The pet shop"

  endpoint_configuration {
    types = ["REGIONAL"]
  }
}

locals {
  api_id = aws_api_gateway_rest_api.pets.id
}

resource "aws_api_gateway_resource" "pets" {
  rest_api_id = local.api_id
  parent_id   = aws_api_gateway_rest_api.pets.root_resource_id
  path_part   = "pets"
}

# GET /pets calls the function. It requires a token and an API key.

resource "aws_api_gateway_authorizer" "token" {
  rest_api_id    = local.api_id
  name           = "token"
  authorizer_uri = aws_lambda_function.authorizer.invoke_arn
}

resource "aws_api_gateway_gateway_response" "unauthorized" {
  rest_api_id         = local.api_id
  response_type       = "UNAUTHORIZED"
  status_code         = "401"
  response_parameters = { "gatewayresponse.header.X-Login" = "'/login'" }
  response_templates  = { "application/json" = "{\"error\": $context.error.messageString}" }
}

resource "aws_api_gateway_method" "list" {
  rest_api_id      = local.api_id
  resource_id      = aws_api_gateway_resource.pets.id
  http_method      = "GET"
  authorization    = "CUSTOM"
  authorizer_id    = aws_api_gateway_authorizer.token.id
  api_key_required = true
}

resource "aws_api_gateway_integration" "list" {
  rest_api_id             = local.api_id
  resource_id             = aws_api_gateway_resource.pets.id
  http_method             = aws_api_gateway_method.list.http_method
  type                    = "AWS_PROXY"
  integration_http_method = "POST"
  uri                     = aws_lambda_alias.live.invoke_arn
}

# POST /pets validates the body and returns a mock response.

resource "aws_api_gateway_model" "pet" {
  rest_api_id  = local.api_id
  name         = "Pet"
  content_type = "application/json"
  schema       = jsonencode({ type = "object", required = ["name"], properties = { name = { type = "string" } } })
}

resource "aws_api_gateway_request_validator" "body" {
  rest_api_id           = local.api_id
  name                  = "body"
  validate_request_body = true
}

resource "aws_api_gateway_method" "create" {
  rest_api_id          = local.api_id
  resource_id          = aws_api_gateway_resource.pets.id
  http_method          = "POST"
  authorization        = "NONE"
  request_models       = { "application/json" = aws_api_gateway_model.pet.name }
  request_validator_id = aws_api_gateway_request_validator.body.id
}

resource "aws_api_gateway_integration" "create" {
  rest_api_id       = local.api_id
  resource_id       = aws_api_gateway_resource.pets.id
  http_method       = aws_api_gateway_method.create.http_method
  type              = "MOCK"
  request_templates = { "application/json" = jsonencode({ statusCode = 201 }) }
}

resource "aws_api_gateway_method_response" "created" {
  rest_api_id         = local.api_id
  resource_id         = aws_api_gateway_resource.pets.id
  http_method         = aws_api_gateway_method.create.http_method
  status_code         = "201"
  response_models     = { "application/json" = "Empty" }
  response_parameters = { "method.response.header.Location" = true }
}

resource "aws_api_gateway_integration_response" "created" {
  rest_api_id         = local.api_id
  resource_id         = aws_api_gateway_resource.pets.id
  http_method         = aws_api_gateway_integration.create.http_method
  status_code         = aws_api_gateway_method_response.created.status_code
  response_parameters = { "method.response.header.Location" = "'/pets/7'" }
  response_templates  = { "application/json" = jsonencode({ id = 7 }) }
}

# GET /orders reaches a private service through a VPC link.

resource "aws_api_gateway_vpc_link" "orders" {
  name = "orders"
  # Map this ARN to backends with `sluice vpc-link map`, or list them with `sluice vpc-link set`.
  target_arns = ["arn:aws:elasticloadbalancing:us-east-1:000000000000:loadbalancer/net/orders/0123456789abcdef"]
}

resource "aws_api_gateway_resource" "orders" {
  rest_api_id = local.api_id
  parent_id   = aws_api_gateway_rest_api.pets.root_resource_id
  path_part   = "orders"
}

resource "aws_api_gateway_method" "orders" {
  rest_api_id   = local.api_id
  resource_id   = aws_api_gateway_resource.orders.id
  http_method   = "GET"
  authorization = "NONE"
}

resource "aws_api_gateway_integration" "orders" {
  rest_api_id             = local.api_id
  resource_id             = aws_api_gateway_resource.orders.id
  http_method             = aws_api_gateway_method.orders.http_method
  type                    = "HTTP_PROXY"
  integration_http_method = "GET"
  uri                     = "http://orders.internal/orders"
  connection_type         = "VPC_LINK"
  connection_id           = aws_api_gateway_vpc_link.orders.id
}

# Documentation, which exports of the stage include.

resource "aws_api_gateway_documentation_part" "list" {
  rest_api_id = local.api_id
  properties  = jsonencode({ description = "Lists the pets" })

  location {
    type   = "METHOD"
    method = "GET"
    path   = aws_api_gateway_resource.pets.path
  }
}

resource "aws_api_gateway_documentation_version" "v1" {
  rest_api_id = local.api_id
  version     = "v1"
  depends_on  = [aws_api_gateway_documentation_part.list]
}
