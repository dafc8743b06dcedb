# An event source mapping for an existing function, with or without its optional settings.

terraform {
  required_providers {
    aws = {
      source = "registry.terraform.io/hashicorp/aws"
    }
  }
}

variable "function" {
  type = string
}

variable "tuned" {
  type = bool
}

provider "aws" {
  skip_metadata_api_check = true
}

resource "aws_lambda_event_source_mapping" "jobs" {
  function_name                      = var.function
  event_source_arn                   = "arn:aws:sqs:us-east-1:000000000000:jobs"
  enabled                            = !var.tuned
  batch_size                         = var.tuned ? 20 : 5
  maximum_batching_window_in_seconds = var.tuned ? 2 : null
  function_response_types            = var.tuned ? ["ReportBatchItemFailures"] : null
  tags                               = var.tuned ? { team = "blue" } : { stage = "test" }

  dynamic "scaling_config" {
    for_each = var.tuned ? [4] : []
    content {
      maximum_concurrency = scaling_config.value
    }
  }
}
