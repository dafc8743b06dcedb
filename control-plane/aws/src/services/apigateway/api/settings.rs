//! The members of a REST API: how they are validated, patched and returned.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use sluice_model::{check::rest_api::SECURITY_POLICIES, limits::COMPRESSION_SIZE_MAX};
use sluice_proto::model::{EndpointConfiguration, RestApi};

use crate::{
    error::AwsError,
    operation::Input,
    services::apigateway::{
        errors::bad_request,
        patch::{Op, Patch, Violation},
    },
};

const PRIVATE: &str = "PRIVATE";
const ENDPOINT_TYPES: [&str; 3] = [PRIVATE, "EDGE", "REGIONAL"];
const IP_ADDRESS_TYPES: [&str; 2] = ["ipv4", "dualstack"];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct CreateInput {
    name: Option<String>,
    description: Option<String>,
    version: Option<String>,
    clone_from: Option<String>,
    binary_media_types: Option<Vec<String>>,
    minimum_compression_size: Option<i64>,
    api_key_source: Option<String>,
    endpoint_configuration: Option<EndpointInput>,
    policy: Option<String>,
    tags: Option<BTreeMap<String, String>>,
    disable_execute_api_endpoint: Option<bool>,
    security_policy: Option<String>,
    endpoint_access_mode: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EndpointInput {
    types: Option<Vec<String>>,
    ip_address_type: Option<String>,
    vpc_endpoint_ids: Option<Vec<String>>,
}

/// Reads the input of CreateRestApi. Returns the API and the ID of the API to clone.
pub(super) fn read(input: &Input) -> Result<(RestApi, Option<String>), AwsError> {
    let input: CreateInput = input.members()?;
    check_enums(&input)?;
    if input.description.as_deref() == Some("") {
        return Err(bad_request("Description cannot be an empty string"));
    }
    let endpoint_configuration = input.endpoint_configuration.map(read_endpoint).transpose()?;
    let api = RestApi {
        name: input.name.unwrap_or_default(),
        description: input.description,
        version: input.version.filter(|version| !version.is_empty()),
        binary_media_types: input.binary_media_types.unwrap_or_default().iter().map(|text| unescape(text)).collect(),
        minimum_compression_size: input
            .minimum_compression_size
            .map(|size| compression_size(Some(size)))
            .transpose()?,
        api_key_source: input.api_key_source,
        endpoint_configuration,
        policy: policy(input.policy)?,
        tags: input.tags.unwrap_or_default(),
        disable_execute_api_endpoint: input.disable_execute_api_endpoint,
        security_policy: input.security_policy,
        endpoint_access_mode: input.endpoint_access_mode,
        ..RestApi::default()
    };
    Ok((api, input.clone_from.filter(|id| !id.is_empty())))
}

/// Reports all invalid enumeration values together. AWS checks them before any other rule.
fn check_enums(input: &CreateInput) -> Result<(), AwsError> {
    let member = |name: &str| format!("createRestApiInput.{name}");
    let endpoint = input.endpoint_configuration.as_ref();
    let types = endpoint.and_then(|endpoint| endpoint.types.as_deref()).unwrap_or_default();
    let unknown_type = types.iter().any(|name| !ENDPOINT_TYPES.contains(&name.as_str())).then(|| {
        let constraint =
            "Member must satisfy constraint: [Member must satisfy enum value set: [PRIVATE, EDGE, REGIONAL]]";
        Violation::new(&format!("[{}]", types.join(", ")), &member("endpointConfiguration.types"), constraint)
    });
    let check = |value: Option<&str>, name: &str, values: &[&str]| Violation::of_enum(value, &member(name), values);
    let ip_address_type = endpoint.and_then(|endpoint| endpoint.ip_address_type.as_deref());
    let violations = [
        unknown_type,
        check(ip_address_type, "endpointConfiguration.ipAddressType", &IP_ADDRESS_TYPES),
        check(input.api_key_source.as_deref(), "apiKeySource", &["HEADER", "AUTHORIZER"]),
        check(input.security_policy.as_deref(), "securityPolicy", &SECURITY_POLICIES),
        check(input.endpoint_access_mode.as_deref(), "endpointAccessMode", &["BASIC", "STRICT"]),
    ];
    Violation::reject(violations.into_iter().flatten())
}

fn read_endpoint(input: EndpointInput) -> Result<EndpointConfiguration, AwsError> {
    let types = input.types.unwrap_or_else(|| vec!["EDGE".to_owned()]);
    match types.len() {
        0 => return Err(bad_request("REGIONAL Configuration and EDGE Configuration cannot be both DISABLED.")),
        1 => {}
        _ => return Err(bad_request("Cannot create an api with multiple Endpoint Types.")),
    }
    let vpc_endpoint_ids = input.vpc_endpoint_ids.unwrap_or_default();
    let endpoint = EndpointConfiguration { types, vpc_endpoint_ids, ip_address_type: input.ip_address_type };
    check_ip_address_type(&endpoint)?;
    Ok(endpoint)
}

fn is_private(endpoint: &EndpointConfiguration) -> bool {
    endpoint.types.iter().any(|name| name == PRIVATE)
}

fn check_ip_address_type(endpoint: &EndpointConfiguration) -> Result<(), AwsError> {
    if is_private(endpoint) && endpoint.ip_address_type.as_deref() == Some("ipv4") {
        return Err(bad_request("Only dualstack ipAddressType is supported for Private APIs."));
    }
    Ok(())
}

/// Validates the name of an endpoint type in a patch or an import parameter.
pub(super) fn endpoint_type(name: &str) -> Result<String, AwsError> {
    if !ENDPOINT_TYPES.contains(&name) {
        return Err(bad_request("Invalid EndpointTypes specified. Valid options are REGIONAL,EDGE,PRIVATE"));
    }
    Ok(name.to_owned())
}

/// Validates an API's minimum compression size. Pass `None` for a value that is not a number, which is rejected.
fn compression_size(size: Option<i64>) -> Result<i32, AwsError> {
    let size = size.and_then(|size| i32::try_from(size).ok()).filter(|size| (0..=COMPRESSION_SIZE_MAX).contains(size));
    size.ok_or_else(|| bad_request("Invalid minimum compression size, must be between 0 and 10485760"))
}

/// Validates an API's resource policy. Returns `None` for empty text, which removes the policy.
fn policy(text: Option<String>) -> Result<Option<String>, AwsError> {
    let text = text.filter(|text| !text.is_empty());
    if text
        .as_ref()
        .is_some_and(|text| !sluice_model::json::from_str::<Value>(text).is_ok_and(|policy| policy.is_object()))
    {
        let message = "Invalid policy document. Please check the policy syntax and ensure that Principals are valid.";
        return Err(bad_request(message));
    }
    Ok(text)
}

/// Replaces `~1` with `/` in a media type. CloudFormation and SAM templates use this escape even outside patch paths.
fn unescape(media_type: &str) -> String {
    media_type.replace("~1", "/")
}

/// Applies one patch operation of UpdateRestApi.
pub(super) fn apply(api: &mut RestApi, patch: &Patch) -> Result<(), AwsError> {
    if let Some(media_type) = patch.key_under("/binaryMediaTypes") {
        let added = match patch.op {
            Op::Add => Some(media_type.clone()),
            Op::Replace => Some(patch.text().map_or_else(|| media_type.clone(), |text| unescape(&text))),
            Op::Remove => None,
            _ => return Err(unsupported_list_op()),
        };
        api.binary_media_types.retain(|other| *other != media_type && Some(other) != added.as_ref());
        api.binary_media_types.extend(added);
        return Ok(());
    }
    if let Some(member) = patch.key_under("/endpointConfiguration") {
        return apply_to_endpoint(api.endpoint_configuration.get_or_insert_default(), &member, patch);
    }
    let value = patch.text();
    match (patch.path.as_str(), patch.op) {
        ("/description", Op::Add | Op::Replace) => api.description = value,
        ("/description", Op::Remove) => api.description = None,
        ("/name", Op::Replace) => api.name = value.unwrap_or_default(),
        ("/version", Op::Replace) => api.version = value,
        ("/apiKeySource", Op::Replace) => api.api_key_source = value,
        ("/disableExecuteApiEndpoint", Op::Replace) => api.disable_execute_api_endpoint = Some(patch.flag()),
        ("/minimumCompressionSize", Op::Replace) => {
            api.minimum_compression_size = value.map(|size| compression_size(size.parse().ok())).transpose()?;
        }
        ("/policy", Op::Replace) => api.policy = policy(value)?,
        ("/securityPolicy", Op::Replace) => api.security_policy = value,
        ("/endpointAccessMode", Op::Replace) => api.endpoint_access_mode = value,
        (
            "/name"
            | "/version"
            | "/description"
            | "/apiKeySource"
            | "/disableExecuteApiEndpoint"
            | "/minimumCompressionSize"
            | "/policy"
            | "/securityPolicy"
            | "/endpointAccessMode",
            _,
        ) => return Err(replace_only()),
        _ => return Err(patch.invalid_path()),
    }
    Ok(())
}

fn apply_to_endpoint(endpoint: &mut EndpointConfiguration, member: &str, patch: &Patch) -> Result<(), AwsError> {
    let value = patch.value.clone().unwrap_or_default();
    match (member.split_once('/').map_or(member, |(name, _)| name), patch.op) {
        // The last segment is the current type or its index.
        ("types", Op::Replace) => {
            if value == PRIVATE || is_private(endpoint) {
                endpoint.ip_address_type = Some("dualstack".to_owned());
            }
            endpoint.types = vec![endpoint_type(&value)?];
        }
        ("ipAddressType", Op::Replace) => {
            if !IP_ADDRESS_TYPES.contains(&value.as_str()) {
                return Err(bad_request("ipAddressType must be either ipv4 or dualstack."));
            }
            endpoint.ip_address_type = Some(value);
            check_ip_address_type(endpoint)?;
        }
        ("vpcEndpointIds", Op::Add | Op::Remove) => {
            if value.is_empty() {
                return Err(bad_request("Invalid null or empty value in vpcEndpointIds"));
            }
            endpoint.vpc_endpoint_ids.retain(|id| *id != value);
            endpoint.vpc_endpoint_ids.extend((patch.op == Op::Add).then_some(value));
        }
        ("types" | "vpcEndpointIds", _) => return Err(unsupported_list_op()),
        ("ipAddressType", _) => return Err(replace_only()),
        _ => return Err(patch.invalid_path()),
    }
    Ok(())
}

fn replace_only() -> AwsError {
    bad_request("Invalid patch operation specified. Must be one of: [replace]")
}

fn unsupported_list_op() -> AwsError {
    bad_request("Invalid patch operation specified. Must be 'add'|'remove'|'replace'")
}

/// Converts an API to JSON for list and create responses, which omit empty `tags`.
pub(super) fn render(api: RestApi) -> Value {
    let endpoint = api.endpoint_configuration.unwrap_or_default();
    let (ip_address_type, security_policy) =
        if is_private(&endpoint) { ("dualstack", "TLS_1_2") } else { ("ipv4", "TLS_1_0") };
    let unless_empty = |items: Vec<String>| (!items.is_empty()).then_some(items);
    json!({
        "id": api.id,
        "name": api.name,
        "description": api.description,
        "createdDate": api.created_date,
        "version": api.version,
        "warnings": unless_empty(api.warnings),
        "binaryMediaTypes": unless_empty(api.binary_media_types),
        "minimumCompressionSize": api.minimum_compression_size,
        "apiKeySource": api.api_key_source.as_deref().unwrap_or("HEADER"),
        "endpointConfiguration": {
            "types": unless_empty(endpoint.types).unwrap_or_else(|| vec!["EDGE".to_owned()]),
            "ipAddressType": endpoint.ip_address_type.as_deref().unwrap_or(ip_address_type),
            "vpcEndpointIds": unless_empty(endpoint.vpc_endpoint_ids),
        },
        "policy": api.policy.filter(|policy| !policy.is_empty()).map(escape_policy),
        "tags": (!api.tags.is_empty()).then_some(api.tags),
        "disableExecuteApiEndpoint": api.disable_execute_api_endpoint.unwrap_or(false),
        "rootResourceId": api.root_resource_id,
        "securityPolicy": api.security_policy.as_deref().unwrap_or(security_policy),
        "endpointAccessMode": api.endpoint_access_mode,
        "apiStatus": "AVAILABLE",
    })
}

/// Converts an API to JSON for get and update responses, which include `tags` even if empty.
pub(super) fn render_with_tags(api: RestApi) -> Value {
    let tags = json!(api.tags);
    let mut members = render(api);
    members["tags"] = tags;
    members
}

/// Formats a resource policy as AWS returns it: without whitespace, and escaped like the content of a JSON string.
fn escape_policy(policy: String) -> String {
    let compact = serde_json::from_str::<Value>(&policy).map_or(policy, |parsed| parsed.to_string());
    compact.replace('\\', "\\\\").replace('"', "\\\"").replace('/', "\\/")
}
