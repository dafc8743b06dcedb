# Changes to deploy/examples/terraform that make the provider update each kind of resource in place.

provider "aws" {
  default_tags {
    tags = { Team = "shop" }
  }
}

resource "aws_iam_role" "function" {
  description          = "Runs the functions"
  max_session_duration = 7200
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = ["lambda.amazonaws.com", "apigateway.amazonaws.com"] } }]
  })
}

resource "aws_iam_role_policy" "read_table" {
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = ["dynamodb:GetItem", "dynamodb:Query"], Resource = "*" }]
  })
}

resource "aws_iam_policy" "call_status" {
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "execute-api:Invoke", Resource = "*" }]
  })
}

resource "aws_lambda_function" "pets" {
  description                    = "Lists pets"
  timeout                        = 20
  memory_size                    = 256
  reserved_concurrent_executions = 5

  environment {
    variables = { GREETING = "Welcome" }
  }
}

resource "aws_lambda_alias" "live" {
  description = "In production"
}

resource "aws_api_gateway_rest_api" "pets" {
  description              = "The larger pet shop"
  binary_media_types       = ["image/png"]
  minimum_compression_size = 1024
}

resource "aws_api_gateway_authorizer" "token" {
  name                             = "bearer"
  identity_validation_expression   = "^Bearer .+$"
  authorizer_result_ttl_in_seconds = 0
}

resource "aws_api_gateway_gateway_response" "unauthorized" {
  response_parameters = { "gatewayresponse.header.X-Login" = "'/sign-in'" }
}

resource "aws_api_gateway_method" "list" {
  operation_name     = "ListPets"
  request_parameters = { "method.request.querystring.kind" = false }
}

resource "aws_api_gateway_integration" "list" {
  timeout_milliseconds = 25000
  cache_key_parameters = ["method.request.querystring.kind"]
}

resource "aws_api_gateway_model" "pet" {
  description = "A pet"
  schema      = jsonencode({ type = "object", required = ["name", "kind"] })
}

resource "aws_api_gateway_request_validator" "body" {
  name                        = "all"
  validate_request_parameters = true
}

resource "aws_api_gateway_integration" "create" {
  request_templates = { "application/json" = "{\"statusCode\": 201}", "text/plain" = "{\"statusCode\": 201}" }
}

resource "aws_api_gateway_method_response" "created" {
  response_models     = { "application/json" = aws_api_gateway_model.pet.name }
  response_parameters = { "method.response.header.Location" = false, "method.response.header.ETag" = false }
}

resource "aws_api_gateway_integration_response" "created" {
  response_templates = { "application/json" = jsonencode({ id = 8 }) }
}

resource "aws_api_gateway_vpc_link" "orders" {
  description = "The order service"
}

resource "aws_api_gateway_resource" "orders" {
  path_part = "purchases"
}

resource "aws_api_gateway_integration" "orders" {
  uri                = "http://orders.internal/v2/orders"
  request_parameters = { "integration.request.header.Authorization" = "'Bearer internal'" }
}

resource "aws_api_gateway_documentation_part" "list" {
  properties = jsonencode({ description = "Lists all pets" })
}

resource "aws_api_gateway_documentation_version" "v1" {
  description = "The first edition"
}

resource "aws_api_gateway_deployment" "pets" {
  triggers = { definition = "updated" }
}

resource "aws_api_gateway_stage" "prod" {
  description           = "Production"
  variables             = { city = "Oslo" }
  cache_cluster_enabled = true
  cache_cluster_size    = "0.5"
  xray_tracing_enabled  = true

  canary_settings {
    deployment_id            = aws_api_gateway_deployment.pets.id
    percent_traffic          = 100
    stage_variable_overrides = { city = "Bergen" }
  }
}

resource "aws_api_gateway_method_settings" "all" {
  settings {
    logging_level          = "INFO"
    throttling_rate_limit  = 500
    throttling_burst_limit = 1000
  }
}

resource "aws_api_gateway_method_settings" "create" {
  settings {
    metrics_enabled = true
  }
}

resource "aws_api_gateway_usage_plan" "gold" {
  description = "For partners"

  api_stages {
    api_id = local.api_id
    stage  = aws_api_gateway_stage.prod.stage_name

    throttle {
      path        = "/pets/GET"
      rate_limit  = 50
      burst_limit = 100
    }
  }

  throttle_settings {
    rate_limit  = 150.5
    burst_limit = 300
  }

  quota_settings {
    limit  = 50000
    offset = 1
    period = "WEEK"
  }
}

resource "aws_api_gateway_api_key" "alice" {
  description = "A partner"
  customer_id = "c-1"
}

resource "aws_api_gateway_rest_api_policy" "status" {
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = "*"
      Action    = "execute-api:Invoke"
      Resource  = "${aws_api_gateway_rest_api.status.execution_arn}/*"
      Condition = { IpAddress = { "aws:SourceIp" = "10.0.0.0/8" } }
    }]
  })
}

resource "aws_api_gateway_deployment" "status" {
  triggers = { definition = "updated" }
}

resource "aws_api_gateway_account" "logging" {
  cloudwatch_role_arn = aws_iam_role.function.arn
}

resource "aws_cloudwatch_log_group" "access" {
  retention_in_days = 30
}

resource "aws_cloudwatch_metric_alarm" "errors" {
  alarm_description   = "The API fails"
  threshold           = 0.5
  evaluation_periods  = 3
  datapoints_to_alarm = 2
  alarm_actions       = ["arn:aws:sns:us-east-1:000000000000:on-call"]
}
