# Every supported aws_apigatewayv2_* resource. With `full = false`, most optional arguments are removed or changed.

terraform {
  required_providers {
    aws = {
      source = "registry.terraform.io/hashicorp/aws"
    }
  }
}

variable "backend" {
  type = string
}

variable "full" {
  type    = bool
  default = true
}

provider "aws" {
  skip_metadata_api_check = true
}

locals {
  role     = "arn:aws:iam::000000000000:role/invoker"
  function = "arn:aws:lambda:us-east-1:000000000000:function:missing"
  invoke   = "arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/${local.function}/invocations"
  optional = var.full ? [true] : []
  tags     = var.full ? { team = "a", tier = "1" } : { team = "b" }
}

resource "aws_apigatewayv2_api" "quick" {
  name          = "quick"
  protocol_type = "HTTP"
  target        = var.backend
}

resource "aws_apigatewayv2_api" "imported" {
  name                         = "imported"
  protocol_type                = "HTTP"
  version                      = "1.0"
  disable_execute_api_endpoint = true
  fail_on_warnings             = true
  tags                         = local.tags

  body = jsonencode({
    openapi = "3.0.1"
    info    = { title = "imported", version = "1.0" }
    paths = {
      (var.full ? "/a" : "/b") = {
        get = { x-amazon-apigateway-integration = { type = "HTTP_PROXY", httpMethod = "GET", uri = var.backend, payloadFormatVersion = 1.0 } }
      }
    }
  })

  cors_configuration {
    allow_origins = ["*"]
  }
}

resource "aws_apigatewayv2_api" "http" {
  name          = "http"
  protocol_type = "HTTP"
  description   = var.full ? "text" : null
  version       = var.full ? "1" : null
  tags          = local.tags

  dynamic "cors_configuration" {
    for_each = local.optional
    content {
      allow_origins     = ["https://example.com"]
      allow_methods     = ["GET", "POST"]
      allow_headers     = ["Authorization"]
      allow_credentials = true
    }
  }
}

resource "aws_apigatewayv2_vpc_link" "link" {
  name               = var.full ? "first" : "second"
  subnet_ids         = ["subnet-1", "subnet-2"]
  security_group_ids = []
  tags               = local.tags
}

resource "aws_apigatewayv2_authorizer" "jwt" {
  api_id           = aws_apigatewayv2_api.http.id
  name             = "jwt"
  authorizer_type  = "JWT"
  identity_sources = ["$request.header.Authorization"]

  jwt_configuration {
    issuer   = "https://127.0.0.1:1/realm"
    audience = var.full ? ["a", "b"] : ["c"]
  }
}

resource "aws_apigatewayv2_authorizer" "lambda" {
  api_id                            = aws_apigatewayv2_api.http.id
  name                              = "lambda"
  authorizer_type                   = "REQUEST"
  authorizer_uri                    = local.invoke
  authorizer_payload_format_version = var.full ? "2.0" : "1.0"
  authorizer_credentials_arn        = var.full ? local.role : null
  authorizer_result_ttl_in_seconds  = var.full ? null : 0
  enable_simple_responses           = var.full ? true : null
  identity_sources                  = var.full ? ["$request.header.A", "$context.routeKey"] : null
}

resource "aws_apigatewayv2_integration" "proxy" {
  api_id             = aws_apigatewayv2_api.http.id
  integration_type   = "HTTP_PROXY"
  integration_method = "ANY"
  integration_uri    = "${var.backend}/pets"
  description        = var.full ? "text" : null
  request_parameters = var.full ? { "overwrite:header.x-api-key" = "secret", "remove:querystring.a" = "''" } : null

  dynamic "response_parameters" {
    for_each = local.optional
    content {
      status_code = 200
      mappings    = { "overwrite:statuscode" = 202 }
    }
  }
}

resource "aws_apigatewayv2_integration" "private" {
  api_id             = aws_apigatewayv2_api.http.id
  integration_type   = "HTTP_PROXY"
  integration_method = "GET"
  integration_uri    = var.full ? "arn:aws:elasticloadbalancing:us-east-1:000000000000:listener/app/a/1/2" : var.backend
  connection_type    = var.full ? "VPC_LINK" : null
  connection_id      = var.full ? aws_apigatewayv2_vpc_link.link.id : null

  dynamic "tls_config" {
    for_each = local.optional
    content {
      server_name_to_verify = "pets.example.com"
    }
  }
}

resource "aws_apigatewayv2_integration" "lambda" {
  api_id                 = aws_apigatewayv2_api.http.id
  integration_type       = "AWS_PROXY"
  integration_uri        = local.invoke
  payload_format_version = var.full ? "2.0" : null
}

resource "aws_apigatewayv2_integration" "queue" {
  api_id              = aws_apigatewayv2_api.http.id
  integration_type    = "AWS_PROXY"
  integration_subtype = "SQS-SendMessage"
  credentials_arn     = local.role
  request_parameters  = merge({ QueueUrl = "$request.header.queue", MessageBody = "$request.body" }, var.full ? { DelaySeconds = "1" } : {})
}

resource "aws_apigatewayv2_route" "pets" {
  api_id         = aws_apigatewayv2_api.http.id
  route_key      = var.full ? "GET /pets" : "GET /animals"
  target         = "integrations/${aws_apigatewayv2_integration.proxy.id}"
  operation_name = var.full ? "ListPets" : null
}

resource "aws_apigatewayv2_route" "protected" {
  api_id               = aws_apigatewayv2_api.http.id
  route_key            = "POST /pets"
  target               = "integrations/${aws_apigatewayv2_integration.lambda.id}"
  authorization_type   = var.full ? "JWT" : null
  authorizer_id        = var.full ? aws_apigatewayv2_authorizer.jwt.id : null
  authorization_scopes = var.full ? ["write"] : null
}

resource "aws_apigatewayv2_stage" "default" {
  api_id          = aws_apigatewayv2_api.http.id
  name            = "$default"
  auto_deploy     = true
  description     = var.full ? "text" : null
  stage_variables = local.tags
  tags            = local.tags

  dynamic "access_log_settings" {
    for_each = local.optional
    content {
      destination_arn = "arn:aws:logs:us-east-1:000000000000:log-group:access"
      format          = "$context.requestId"
    }
  }

  default_route_settings {
    throttling_burst_limit = 100
    throttling_rate_limit  = var.full ? 50.5 : 10
  }

  dynamic "route_settings" {
    for_each = local.optional
    content {
      route_key                = aws_apigatewayv2_route.protected.route_key
      detailed_metrics_enabled = true
    }
  }
}

resource "aws_apigatewayv2_api" "socket" {
  name                       = "socket"
  protocol_type              = "WEBSOCKET"
  route_selection_expression = var.full ? "$request.body.action" : "$request.body.type"
}

resource "aws_apigatewayv2_model" "message" {
  api_id       = aws_apigatewayv2_api.socket.id
  name         = "Message"
  content_type = "application/json"
  description  = var.full ? "text" : null
  schema       = jsonencode({ type = "object", required = [var.full ? "a" : "b"] })
}

resource "aws_apigatewayv2_authorizer" "connect" {
  api_id           = aws_apigatewayv2_api.socket.id
  name             = "connect"
  authorizer_type  = "REQUEST"
  authorizer_uri   = local.invoke
  identity_sources = ["route.request.querystring.token"]
}

resource "aws_apigatewayv2_integration" "mock" {
  api_id                        = aws_apigatewayv2_api.socket.id
  integration_type              = "MOCK"
  request_templates             = var.full ? { "$default" = "{\"statusCode\": 200}" } : null
  template_selection_expression = var.full ? "\\$default" : null
  passthrough_behavior          = var.full ? "NEVER" : null
}

resource "aws_apigatewayv2_integration_response" "mock" {
  api_id                        = aws_apigatewayv2_api.socket.id
  integration_id                = aws_apigatewayv2_integration.mock.id
  integration_response_key      = var.full ? "$default" : "/200/"
  response_templates            = var.full ? { "$default" = "hello" } : null
  template_selection_expression = var.full ? "\\$default" : null
}

resource "aws_apigatewayv2_route" "connect" {
  api_id             = aws_apigatewayv2_api.socket.id
  route_key          = "$connect"
  target             = "integrations/${aws_apigatewayv2_integration.mock.id}"
  api_key_required   = var.full ? true : null
  authorization_type = var.full ? "CUSTOM" : null
  authorizer_id      = var.full ? aws_apigatewayv2_authorizer.connect.id : null

  dynamic "request_parameter" {
    for_each = local.optional
    content {
      request_parameter_key = "route.request.querystring.token"
      required              = true
    }
  }
}

resource "aws_apigatewayv2_route" "send" {
  api_id                              = aws_apigatewayv2_api.socket.id
  route_key                           = "send"
  target                              = "integrations/${aws_apigatewayv2_integration.mock.id}"
  model_selection_expression          = var.full ? "$request.body.version" : null
  request_models                      = var.full ? { "$default" = aws_apigatewayv2_model.message.name } : null
  route_response_selection_expression = "$default"
}

resource "aws_apigatewayv2_route_response" "send" {
  api_id             = aws_apigatewayv2_api.socket.id
  route_id           = aws_apigatewayv2_route.send.id
  route_response_key = "$default"
  response_models    = var.full ? { "$default" = aws_apigatewayv2_model.message.name } : null
}

resource "aws_apigatewayv2_deployment" "socket" {
  api_id      = aws_apigatewayv2_api.socket.id
  description = "text"
  triggers    = { full = var.full }
  depends_on  = [aws_apigatewayv2_route.connect, aws_apigatewayv2_route_response.send, aws_apigatewayv2_integration_response.mock]

  lifecycle {
    create_before_destroy = true
  }
}

resource "aws_apigatewayv2_stage" "socket" {
  api_id        = aws_apigatewayv2_api.socket.id
  name          = "prod"
  deployment_id = aws_apigatewayv2_deployment.socket.id

  default_route_settings {
    logging_level          = var.full ? "INFO" : "ERROR"
    data_trace_enabled     = var.full
    throttling_burst_limit = 100
    throttling_rate_limit  = 100
  }

  route_settings {
    route_key              = "send"
    throttling_burst_limit = var.full ? 1 : 2
    throttling_rate_limit  = 1
  }
}

data "aws_apigatewayv2_export" "imported" {
  api_id        = aws_apigatewayv2_api.imported.id
  specification = "OAS30"
  output_type   = "JSON"
  depends_on    = [aws_apigatewayv2_api.imported]
}

output "quick" {
  value = aws_apigatewayv2_api.quick.api_endpoint
}

output "http" {
  value = aws_apigatewayv2_api.http.api_endpoint
}

output "imported_paths" {
  value = keys(jsondecode(data.aws_apigatewayv2_export.imported.body).paths)
}
