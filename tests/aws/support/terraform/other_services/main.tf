# A layer, a log resource policy, and a domain with a requested certificate, a trust store in S3 and a Route 53 alias.

terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws" }
  }
}

provider "aws" {
  region = "eu-central-1"
}

resource "aws_s3_bucket" "files" {}

resource "aws_s3_object" "file" {
  for_each = toset(["code.zip", "ca.pem"])
  bucket   = aws_s3_bucket.files.id
  key      = each.key
  source   = each.key
}

resource "aws_lambda_layer_version" "shared" {
  layer_name          = "shared"
  s3_bucket           = aws_s3_bucket.files.id
  s3_key              = aws_s3_object.file["code.zip"].key
  compatible_runtimes = ["python3.13"]
}

resource "aws_lambda_layer_version_permission" "shared" {
  layer_name     = aws_lambda_layer_version.shared.layer_name
  version_number = aws_lambda_layer_version.shared.version
  statement_id   = "partner"
  action         = "lambda:GetLayerVersion"
  principal      = "111122223333"
}

resource "aws_lambda_function" "layered" {
  function_name = "layered"
  role          = "arn:aws:iam::000000000000:role/layered"
  runtime       = "python3.13"
  handler       = "shared.handler"
  timeout       = 30
  filename      = "code.zip"
  layers        = [aws_lambda_layer_version.shared.arn]
  publish       = true
}

resource "aws_lambda_alias" "live" {
  name             = "live"
  function_name    = aws_lambda_function.layered.arn
  function_version = aws_lambda_function.layered.version
}

resource "aws_cloudwatch_log_group" "events" {
  name = "/aws/events/shop"
}

resource "aws_cloudwatch_log_resource_policy" "events" {
  policy_name = "events"
  policy_document = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { Service = "events.amazonaws.com" }
      Action    = "logs:PutLogEvents"
      Resource  = "${aws_cloudwatch_log_group.events.arn}:*"
    }]
  })
}

resource "aws_acm_certificate" "api" {
  domain_name       = "api.shop.test"
  validation_method = "DNS"
}

resource "aws_acm_certificate_validation" "api" {
  certificate_arn = aws_acm_certificate.api.arn
}

resource "aws_apigatewayv2_domain_name" "api" {
  domain_name = aws_acm_certificate.api.domain_name

  domain_name_configuration {
    certificate_arn = aws_acm_certificate_validation.api.certificate_arn
    endpoint_type   = "REGIONAL"
    security_policy = "TLS_1_2"
  }

  mutual_tls_authentication {
    truststore_uri = "s3://${aws_s3_bucket.files.id}/${aws_s3_object.file["ca.pem"].key}"
  }
}

resource "aws_route53_zone" "shop" {
  name = "shop.test"
}

resource "aws_route53_record" "api" {
  zone_id = aws_route53_zone.shop.zone_id
  name    = aws_apigatewayv2_domain_name.api.domain_name
  type    = "A"

  alias {
    name                   = aws_apigatewayv2_domain_name.api.domain_name_configuration[0].target_domain_name
    zone_id                = aws_apigatewayv2_domain_name.api.domain_name_configuration[0].hosted_zone_id
    evaluate_target_health = false
  }
}
