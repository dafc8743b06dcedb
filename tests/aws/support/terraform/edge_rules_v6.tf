# Routing rules, which version 5 of the provider lacks.

resource "aws_apigatewayv2_domain_name" "rules" {
  domain_name  = "rules.example.test"
  routing_mode = "ROUTING_RULE_ONLY"

  domain_name_configuration {
    certificate_arn = aws_acm_certificate.wildcard.arn
    endpoint_type   = "REGIONAL"
    security_policy = "TLS_1_2"
  }
}

resource "aws_apigatewayv2_routing_rule" "beta" {
  domain_name = aws_apigatewayv2_domain_name.rules.domain_name
  priority    = var.updated ? 20 : 10

  condition {
    match_base_paths {
      any_of = [var.updated ? "v2" : "v1"]
    }
  }

  condition {
    match_headers {
      any_of {
        header     = "x-version"
        value_glob = "beta*"
      }
    }
  }

  action {
    invoke_api {
      api_id          = aws_api_gateway_rest_api.rest.id
      stage           = aws_api_gateway_stage.rest.stage_name
      strip_base_path = true
    }
  }
}
