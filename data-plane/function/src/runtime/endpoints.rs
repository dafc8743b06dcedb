//! Converts a credential's endpoints to the environment variables of AWS's SDKs.
//!
//! AWS: "Service-specific endpoints". A variable is named after the service ID, which often differs from the endpoint prefix.

use std::collections::BTreeMap;

use sluice_model::check::account::is_region;

/// The variable that sets the endpoint of all services.
pub(super) const ALL_SERVICES: &str = "AWS_ENDPOINT_URL";

/// Returns the variables for `region`. An endpoint's key is `*`, `SERVICE` or `SERVICE.REGION`.
pub(super) fn variables<'a>(
    endpoints: impl Iterator<Item = (&'a str, &'a str)>,
    region: &str,
) -> BTreeMap<String, String> {
    let (mut general, mut regional) = (BTreeMap::new(), BTreeMap::new());
    for (key, url) in endpoints {
        let (service, variables) = match key.rsplit_once('.') {
            Some((service, suffix)) if suffix == region => (service, &mut regional),
            Some((_, suffix)) if is_region(suffix) => continue,
            _ => (key, &mut general),
        };
        for id in service_ids(service).split(' ') {
            let suffix =
                if id == "*" { String::new() } else { format!("_{}", id.to_uppercase().replace(['-', '.'], "_")) };
            variables.insert(format!("{ALL_SERVICES}{suffix}"), url.trim_end_matches('/').to_owned());
        }
    }
    general.append(&mut regional);
    general
}

/// Returns the space-separated IDs of the services with this endpoint prefix or signing name.
fn service_ids(service: &str) -> &str {
    match service {
        "api.ecr" => "ecr",
        "api.sagemaker" => "sagemaker",
        "apigateway" => "api_gateway apigatewayv2",
        "autoscaling" => "auto_scaling",
        "cognito-idp" => "cognito_identity_provider",
        "data-ats.iot" | "data.iot" | "iotdata" => "iot_data_plane",
        "elasticfilesystem" => "efs",
        "elasticloadbalancing" => "elastic_load_balancing elastic_load_balancing_v2",
        "email" | "ses" => "ses sesv2",
        "es" => "opensearch elasticsearch_service",
        "events" => "eventbridge cloudwatch_events",
        "ingest.timestream" => "timestream_write",
        "logs" => "cloudwatch_logs",
        "monitoring" => "cloudwatch",
        "query.timestream" => "timestream_query",
        "route53" => "route_53",
        "runtime.sagemaker" => "sagemaker_runtime",
        "secretsmanager" => "secrets_manager",
        "states" => "sfn",
        "streams.dynamodb" => "dynamodb_streams",
        other => other,
    }
}
