# A REST, an HTTP and a WebSocket API behind custom domains and a web ACL. With `updated = true`, most resources change.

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

variable "updated" {
  type    = bool
  default = false
}

provider "aws" {
  skip_metadata_api_check = true
}

locals {
  tags = var.updated ? { team = "b" } : { team = "a", tier = "1" }
}

# APIs

resource "aws_api_gateway_rest_api" "rest" {
  name = "rest"

  body = jsonencode({
    openapi = "3.0.1"
    info    = { title = "rest", version = "1" }
    paths = {
      "/pets" = { get = { x-amazon-apigateway-integration = { type = "HTTP_PROXY", httpMethod = "GET", uri = "${var.backend}/rest" } } }
    }
  })
}

resource "aws_api_gateway_deployment" "rest" {
  rest_api_id = aws_api_gateway_rest_api.rest.id
}

resource "aws_api_gateway_client_certificate" "backend" {
  description = var.updated ? "new" : "old"
  tags        = local.tags
}

resource "aws_api_gateway_stage" "rest" {
  rest_api_id           = aws_api_gateway_rest_api.rest.id
  deployment_id         = aws_api_gateway_deployment.rest.id
  stage_name            = "prod"
  description           = var.updated ? "new" : null
  client_certificate_id = aws_api_gateway_client_certificate.backend.id
}

resource "aws_apigatewayv2_api" "http" {
  name                         = "http"
  protocol_type                = "HTTP"
  disable_execute_api_endpoint = true
}

resource "aws_apigatewayv2_integration" "http" {
  api_id             = aws_apigatewayv2_api.http.id
  integration_type   = "HTTP_PROXY"
  integration_method = "GET"
  integration_uri    = "${var.backend}/http"
}

resource "aws_apigatewayv2_route" "http" {
  api_id    = aws_apigatewayv2_api.http.id
  route_key = "GET /orders"
  target    = "integrations/${aws_apigatewayv2_integration.http.id}"
}

resource "aws_apigatewayv2_stage" "http" {
  api_id      = aws_apigatewayv2_api.http.id
  name        = "$default"
  auto_deploy = true
  depends_on  = [aws_apigatewayv2_route.http]
}

resource "aws_apigatewayv2_api" "socket" {
  name                       = "socket"
  protocol_type              = "WEBSOCKET"
  route_selection_expression = "$request.body.action"
}

resource "aws_apigatewayv2_integration" "socket" {
  api_id                        = aws_apigatewayv2_api.socket.id
  integration_type              = "MOCK"
  request_templates             = { "$default" = "{\"statusCode\": 200}" }
  template_selection_expression = "\\$default"
}

resource "aws_apigatewayv2_integration_response" "socket" {
  api_id                        = aws_apigatewayv2_api.socket.id
  integration_id                = aws_apigatewayv2_integration.socket.id
  integration_response_key      = "$default"
  response_templates            = { "$default" = "pong" }
  template_selection_expression = "\\$default"
}

resource "aws_apigatewayv2_route" "socket" {
  api_id                              = aws_apigatewayv2_api.socket.id
  route_key                           = "$default"
  target                              = "integrations/${aws_apigatewayv2_integration.socket.id}"
  route_response_selection_expression = "$default"
}

resource "aws_apigatewayv2_route_response" "socket" {
  api_id             = aws_apigatewayv2_api.socket.id
  route_id           = aws_apigatewayv2_route.socket.id
  route_response_key = "$default"
}

resource "aws_apigatewayv2_stage" "socket" {
  api_id      = aws_apigatewayv2_api.socket.id
  name        = "prod"
  auto_deploy = true
  depends_on  = [aws_apigatewayv2_route_response.socket, aws_apigatewayv2_integration_response.socket]
}

# Certificates and domains

resource "aws_acm_certificate" "wildcard" {
  certificate_body  = file("wildcard.pem")
  private_key       = file("wildcard.key")
  certificate_chain = file("authority.pem")
  tags              = local.tags
}

resource "aws_acm_certificate" "requested" {
  domain_name               = "api.example.test"
  subject_alternative_names = ["www.example.test"]
  validation_method         = "DNS"
  tags                      = local.tags
}

resource "aws_acm_certificate_validation" "requested" {
  certificate_arn         = aws_acm_certificate.requested.arn
  validation_record_fqdns = [for option in aws_acm_certificate.requested.domain_validation_options : option.resource_record_name]
}

resource "aws_api_gateway_domain_name" "rest" {
  domain_name              = "api.example.test"
  regional_certificate_arn = aws_acm_certificate_validation.requested.certificate_arn
  security_policy          = "TLS_1_2"
  tags                     = local.tags

  endpoint_configuration {
    types = ["REGIONAL"]
  }
}

resource "aws_api_gateway_base_path_mapping" "rest" {
  domain_name = aws_api_gateway_domain_name.rest.domain_name
  api_id      = aws_api_gateway_rest_api.rest.id
  stage_name  = aws_api_gateway_stage.rest.stage_name
  base_path   = var.updated ? "v2" : null
}

resource "aws_apigatewayv2_domain_name" "partners" {
  domain_name = "partners.example.test"
  tags        = local.tags

  domain_name_configuration {
    certificate_arn = aws_acm_certificate.wildcard.arn
    endpoint_type   = "REGIONAL"
    security_policy = "TLS_1_2"
  }

  mutual_tls_authentication {
    truststore_uri     = "s3://stores/partners.pem"
    truststore_version = var.updated ? "2" : null
  }
}

resource "aws_apigatewayv2_api_mapping" "partners" {
  domain_name     = aws_apigatewayv2_domain_name.partners.id
  api_id          = aws_apigatewayv2_api.http.id
  stage           = aws_apigatewayv2_stage.http.id
  api_mapping_key = var.updated ? "shop/v2" : "shop/v1"
}

resource "aws_apigatewayv2_domain_name" "socket" {
  domain_name = "socket.example.test"

  domain_name_configuration {
    certificate_arn = aws_acm_certificate.wildcard.arn
    endpoint_type   = "REGIONAL"
    security_policy = "TLS_1_2"
  }
}

resource "aws_apigatewayv2_api_mapping" "socket" {
  domain_name = aws_apigatewayv2_domain_name.socket.id
  api_id      = aws_apigatewayv2_api.socket.id
  stage       = aws_apigatewayv2_stage.socket.id
}

# WAF

resource "aws_wafv2_ip_set" "blocked" {
  name               = "blocked"
  scope              = "REGIONAL"
  ip_address_version = "IPV4"
  addresses          = var.updated ? ["198.51.100.0/24", "192.0.2.1/32"] : ["192.0.2.0/24"]
  tags               = local.tags
}

resource "aws_wafv2_regex_pattern_set" "scanners" {
  name        = "scanners"
  scope       = "REGIONAL"
  description = var.updated ? null : "Scanners"

  regular_expression {
    regex_string = var.updated ? "^probe" : "^scan"
  }
}

resource "aws_wafv2_rule_group" "shared" {
  name     = "shared"
  scope    = "REGIONAL"
  capacity = 100
  tags     = local.tags

  rule {
    name     = "scanners"
    priority = var.updated ? 1 : 0

    action {
      block {}
    }

    statement {
      regex_pattern_set_reference_statement {
        arn = aws_wafv2_regex_pattern_set.scanners.arn

        field_to_match {
          single_header {
            name = "x-test"
          }
        }

        text_transformation {
          priority = 0
          type     = "LOWERCASE"
        }
      }
    }

    visibility_config {
      cloudwatch_metrics_enabled = false
      metric_name                = "scanners"
      sampled_requests_enabled   = false
    }
  }

  visibility_config {
    cloudwatch_metrics_enabled = false
    metric_name                = "shared"
    sampled_requests_enabled   = false
  }
}

resource "aws_wafv2_web_acl" "main" {
  name  = "main"
  scope = "REGIONAL"
  tags  = local.tags

  default_action {
    allow {}
  }

  custom_response_body {
    key          = "teapot"
    content      = "no coffee"
    content_type = "TEXT_PLAIN"
  }

  rule {
    name     = "text"
    priority = 0

    action {
      block {
        custom_response {
          response_code            = 418
          custom_response_body_key = "teapot"
        }
      }
    }

    statement {
      or_statement {
        statement {
          ip_set_reference_statement {
            arn = aws_wafv2_ip_set.blocked.arn
          }
        }

        statement {
          byte_match_statement {
            search_string         = var.updated ? "espresso" : "coffee"
            positional_constraint = "CONTAINS"

            field_to_match {
              single_header {
                name = "x-test"
              }
            }

            text_transformation {
              priority = 0
              type     = "NONE"
            }
          }
        }
      }
    }

    visibility_config {
      cloudwatch_metrics_enabled = true
      metric_name                = "text"
      sampled_requests_enabled   = false
    }
  }

  rule {
    name     = "shared"
    priority = 1

    override_action {
      none {}
    }

    statement {
      rule_group_reference_statement {
        arn = aws_wafv2_rule_group.shared.arn
      }
    }

    visibility_config {
      cloudwatch_metrics_enabled = true
      metric_name                = "shared"
      sampled_requests_enabled   = false
    }
  }

  rule {
    name     = "common"
    priority = 2

    override_action {
      none {}
    }

    statement {
      managed_rule_group_statement {
        vendor_name = "AWS"
        name        = "AWSManagedRulesCommonRuleSet"

        rule_action_override {
          name = "NoUserAgent_HEADER"

          action_to_use {
            count {}
          }
        }
      }
    }

    visibility_config {
      cloudwatch_metrics_enabled = true
      metric_name                = "common"
      sampled_requests_enabled   = false
    }
  }

  rule {
    name     = "rate"
    priority = 3

    action {
      block {}
    }

    statement {
      rate_based_statement {
        limit = 2000
      }
    }

    visibility_config {
      cloudwatch_metrics_enabled = true
      metric_name                = "rate"
      sampled_requests_enabled   = false
    }
  }

  visibility_config {
    cloudwatch_metrics_enabled = true
    metric_name                = "main"
    sampled_requests_enabled   = false
  }
}

resource "aws_wafv2_web_acl_association" "stages" {
  for_each     = { rest = aws_api_gateway_stage.rest.arn, http = aws_apigatewayv2_stage.http.arn, socket = aws_apigatewayv2_stage.socket.arn }
  web_acl_arn  = aws_wafv2_web_acl.main.arn
  resource_arn = each.value
}

resource "aws_cloudwatch_log_group" "waf" {
  name = "aws-waf-logs-main"
}

resource "aws_wafv2_web_acl_logging_configuration" "main" {
  resource_arn            = aws_wafv2_web_acl.main.arn
  log_destination_configs = [aws_cloudwatch_log_group.waf.arn]

  redacted_fields {
    single_header {
      name = "authorization"
    }
  }

  logging_filter {
    default_behavior = var.updated ? "KEEP" : "DROP"

    filter {
      behavior    = "KEEP"
      requirement = "MEETS_ANY"

      condition {
        action_condition {
          action = "BLOCK"
        }
      }
    }
  }
}
