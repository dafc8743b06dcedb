//! `tlsConfig.serverNameToVerify`. As on AWS, it applies only to private integrations.

use http::Uri;
use sluice_model::{Diagnostic, Diagnostics, codes};
use sluice_proto::model::RouteIntegration;

use crate::NOT_SUPPORTED_YET;

const AT: &str = "tlsConfig.serverNameToVerify";

pub(super) fn server_name(integration: &RouteIntegration) -> Option<&str> {
    integration.tls_config.as_ref()?.server_name_to_verify.as_deref().filter(|name| !name.is_empty())
}

/// Adds a diagnostic if `serverNameToVerify` cannot take effect, because the backend is verified against the URI's host.
pub(super) fn check_unused_server_name(integration: &RouteIntegration, problems: &mut Diagnostics) {
    let Some(name) = server_name(integration).filter(|name| !verifies(integration.integration_uri(), name)) else {
        return;
    };
    let hint = format!("remove it, or use a URL that starts with https://{name}");
    let ignored = "serverNameToVerify is ignored, because the integration is not private";
    problems.push(if integration.connection_type() == "VPC_LINK" {
        let message = "a private integration whose URI is a URL can verify only the host of that URL";
        Diagnostic::error(NOT_SUPPORTED_YET, AT, message).hint(hint)
    } else if integration.integration_type.starts_with("HTTP") {
        Diagnostic::warning(codes::SERVER_NAME_IGNORED, AT, ignored).hint(hint)
    } else {
        Diagnostic::warning(codes::FIELD_IGNORED, AT, ignored)
    });
}

/// Returns whether requests to `url` verify the certificate against `name`.
fn verifies(url: &str, name: &str) -> bool {
    let authority = url.strip_prefix("https://").and_then(|rest| rest.split(['/', '?']).next()?.parse::<Uri>().ok());
    authority.as_ref().and_then(Uri::host).is_some_and(|host| host.eq_ignore_ascii_case(name))
}
