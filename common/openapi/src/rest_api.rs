//! Reads the API-level settings of an OpenAPI file.

use std::collections::BTreeMap;

use sluice_model::{
    Diagnostics, check, codes,
    limits::{DESCRIPTION_CHARS_MAX, DOCUMENTATION_BYTES_MAX},
};
use sluice_proto::model::{EndpointConfiguration, RestApi};

use crate::{LEVEL, fields, node::Node};

/// Maps `RestApi` field names to their locations in an OpenAPI file.
const FIELDS: [(&str, &str); 11] = [
    ("corsConfiguration", fields::CORS),
    ("name", "info.title"),
    ("description", "info.description"),
    ("version", "info.version"),
    ("apiKeySource", "x-amazon-apigateway-api-key-source"),
    ("binaryMediaTypes", "x-amazon-apigateway-binary-media-types"),
    ("minimumCompressionSize", "x-amazon-apigateway-minimum-compression-size"),
    ("endpointConfiguration", ENDPOINT),
    ("policy", POLICY),
    ("securityPolicy", SECURITY_POLICY),
    ("endpointAccessMode", ACCESS_MODE),
];
pub(crate) const SECURITY_POLICY: &str = "x-amazon-apigateway-security-policy";
pub(crate) const ACCESS_MODE: &str = "x-amazon-apigateway-endpoint-access-mode";
/// The extension for the API's endpoint configuration, at the root or on a server.
pub(crate) const ENDPOINT: &str = "x-amazon-apigateway-endpoint-configuration";
/// The extension for the API's resource policy.
pub(crate) const POLICY: &str = "x-amazon-apigateway-policy";
/// The extension for the API's documentation parts and version.
pub(crate) const DOCUMENTATION: &str = "x-amazon-apigateway-documentation";
/// The extension that gives an OpenAPI tag a value, making it an AWS resource tag.
pub(crate) const TAG_VALUE: &str = "x-amazon-apigateway-tag-value";

/// Reads the API-level settings. `name` overrides `info.title`.
pub(crate) fn read(root: &Node<'_>, name: Option<&str>) -> RestApi {
    fields::ROOT.check(root);
    let common = read_common(root, name);
    let api = RestApi {
        binary_media_types: root.texts("x-amazon-apigateway-binary-media-types"),
        minimum_compression_size: root.whole("x-amazon-apigateway-minimum-compression-size"),
        policy: json_text(root, POLICY),
        documentation: documentation(root),
        // AWS exports its default, which restricts nothing. Storing it would require feature level 2.
        security_policy: root.non_empty_text(SECURITY_POLICY).filter(|policy| policy != "TLS_1_0"),
        endpoint_access_mode: root.keyword(ACCESS_MODE),
        root_resource_id: "/".to_owned(),
        ..common
    };
    check(root, &api);
    api
}

/// Reads the settings that REST and HTTP APIs share.
pub(crate) fn read_common(root: &Node<'_>, name: Option<&str>) -> RestApi {
    let info = root.field("info");
    info.iter().for_each(|info| fields::INFO.check(info));
    root.field("components").iter().for_each(|components| fields::COMPONENTS.check(components));
    let title = name.map(str::to_owned).or_else(|| info.as_ref()?.text("title")).filter(|title| !title.is_empty());
    if title.is_none() {
        root.document.problems.error(
            "name-missing",
            "info.title".to_owned(),
            "the API has no title",
            "set info.title, or pass --name NAME",
        );
    }
    let servers = servers(root);
    servers.iter().for_each(|server| fields::SERVER.check(server));
    // The extension can appear several times; the most restrictive settings apply.
    let endpoints: Vec<Node<'_>> =
        std::iter::once(root).chain(&servers).filter_map(|node| node.field(ENDPOINT)).collect();
    let configurations = endpoints.iter().filter_map(endpoint_configuration);
    RestApi {
        level: LEVEL,
        name: title.unwrap_or_default(),
        description: info.as_ref().and_then(description),
        version: info.as_ref().and_then(|info| info.text("version")).filter(|version| !version.is_empty()),
        api_key_source: root.keyword("x-amazon-apigateway-api-key-source"),
        endpoint_configuration: configurations
            .min_by_key(|configuration| !configuration.types.iter().any(|kind| kind == "PRIVATE")),
        disable_execute_api_endpoint: endpoints.iter().filter_map(|node| node.flag("disableExecuteApiEndpoint")).max(),
        tags: tags(root),
        ..RestApi::default()
    }
}

/// Checks the settings, and reports their problems at their locations in the file.
pub(crate) fn check(root: &Node<'_>, api: &RestApi) {
    let found = with_file_locations(check::rest_api::check(api)).into_iter();
    // `read_common` reports a missing name, with a hint.
    root.absorb(found.filter(|diagnostic| !api.name.is_empty() || diagnostic.at != "info.title").collect());
}

/// Returns the entries of `servers`. Also accepts a single object instead of a list, as in AWS's published samples.
pub(crate) fn servers<'d>(root: &Node<'d>) -> Vec<Node<'d>> {
    let Some(node) = root.field("servers") else { return Vec::new() };
    let mut servers = if node.value.is_array() {
        root.items_of("servers")
    } else {
        node.warn(codes::SERVERS_INVALID, "`servers` must be a list; it is read as one server", "write it as a list");
        vec![node]
    };
    servers.retain(|server| {
        if server.value.is_string() {
            server.warn(codes::SERVERS_INVALID, "a server must be a mapping; this one is ignored", "write `url: URL`");
        }
        !server.value.is_string()
    });
    servers
}

/// Reads `info.description`, truncated to the length limit.
fn description(info: &Node<'_>) -> Option<String> {
    let mut text = info.text("description")?;
    if let Some((end, _)) = text.char_indices().nth(DESCRIPTION_CHARS_MAX) {
        let message = format!("the description is truncated to {DESCRIPTION_CHARS_MAX} characters");
        info.document.problems.warn(codes::DESCRIPTION_CUT, info.at_field("description"), message, "");
        text.truncate(end);
    }
    Some(text)
}

/// Rewrites diagnostic paths from `RestApi` field names to their locations in the file.
fn with_file_locations(found: Diagnostics) -> Diagnostics {
    let renamed = found.into_iter().map(|mut diagnostic| {
        let end = diagnostic.at.find(['.', '[']).unwrap_or(diagnostic.at.len());
        let (field, rest) = diagnostic.at.split_at(end);
        let known = FIELDS.iter().find(|(name, _)| *name == field);
        diagnostic.at = known.map_or_else(|| diagnostic.at.clone(), |(_, location)| format!("{location}{rest}"));
        diagnostic
    });
    renamed.collect()
}

fn endpoint_configuration(node: &Node<'_>) -> Option<EndpointConfiguration> {
    fields::ENDPOINT_CONFIGURATION.check(node);
    // `disableExecuteApiEndpoint` is stored on the API itself.
    let is_any = ["types", "vpcEndpointIds", "ipAddressType"].iter().any(|field| node.field(field).is_some());
    if !is_any {
        return None;
    }
    let mut types: Vec<_> = node.texts("types").iter().map(|kind| kind.to_ascii_uppercase()).collect();
    let vpc_endpoint_ids = node.texts("vpcEndpointIds");
    // AWS's exports omit the type, and only a private API can have VPC endpoints there.
    if types.is_empty() && !vpc_endpoint_ids.is_empty() {
        types.push("PRIVATE".to_owned());
    }
    Some(EndpointConfiguration { types, vpc_endpoint_ids, ip_address_type: node.text("ipAddressType") })
}

/// Returns `field` as JSON text. The file may give it as an object or a string.
fn json_text(root: &Node<'_>, field: &str) -> Option<String> {
    let node = root.field(field)?;
    if let Some(text) = node.value.as_str() {
        return Some(text.to_owned());
    }
    node.object().map(|_| node.value.to_string())
}

/// Reads the documentation extension. It does not affect traffic, so content that cannot be stored does not fail the import.
fn documentation(root: &Node<'_>) -> Option<String> {
    let node = root.field(DOCUMENTATION)?;
    let text = node.value.as_str().map_or_else(|| node.value.to_string(), str::to_owned);
    let problem = if text.len() > DOCUMENTATION_BYTES_MAX {
        format!("expected at most {DOCUMENTATION_BYTES_MAX} bytes, found {}", text.len())
    } else if let Err(problem) = serde_json::from_str::<serde::de::IgnoredAny>(&text) {
        format!("invalid JSON: {problem}")
    } else {
        return Some(text);
    };
    let message = format!("the documentation is not imported: {problem}");
    node.warn(codes::DOCUMENTATION_IGNORED, message, "");
    None
}

fn tags(root: &Node<'_>) -> BTreeMap<String, String> {
    let tags = root.items_of("tags");
    tags.iter().for_each(|tag| fields::TAG.check(tag));
    tags.iter().filter_map(|tag| Some((tag.text("name")?, tag.text(TAG_VALUE)?))).collect()
}
