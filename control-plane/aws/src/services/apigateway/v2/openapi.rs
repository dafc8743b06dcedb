//! Imports and exports HTTP APIs as OpenAPI files.

use bytes::Bytes;
use http::{Response, header};
use serde::Deserialize;
use serde_json::{Value, json};
use sluice_model::protocol::{DEFAULT, Protocol};
use sluice_proto::{
    admin::{AwsImport, ExportApiRequest, ImportStart},
    model::RestApi,
};
use sluice_rpc::admin::apis_client::ApisClient;
use tonic::Status;

use super::{
    apis,
    endpoint::Gateway,
    errors::bad_request,
    members::timestamp,
    store::{self, api_id},
};
use crate::{
    error::{AwsError, Result},
    operation::{Call, Input, Operation, operations, own_region},
    services::apigateway::api::import,
};

pub(in crate::services::apigateway) const OPERATIONS: &[Operation] = operations! {
    ImportApi: PUT "/v2/apis" 201 => create;
    ReimportApi: PUT "/v2/apis/{api}" 201 => overwrite;
    ExportApi: GET "/v2/apis/{api}/exports/{specification}" 200 => export;
};

#[derive(Deserialize)]
struct ImportInput {
    body: Option<String>,
}

async fn create(call: Call) -> Result<Value> {
    import_file(&call, None).await
}

async fn overwrite(call: Call) -> Result<Value> {
    require_http(store::protocol(&call).await?)?;
    import_file(&call, Some(api_id(&call).to_owned())).await
}

fn require_http(protocol: Protocol) -> Result<(), AwsError> {
    if protocol == Protocol::Http {
        return Ok(());
    }
    Err(bad_request("OpenAPI import and export are supported only for HTTP APIs"))
}

fn flag(input: &Input, name: &str) -> Option<bool> {
    input.query(name).map(|value| value.eq_ignore_ascii_case("true"))
}

async fn import_file(call: &Call, api_id: Option<String>) -> Result<Value> {
    let file = call.input.members::<ImportInput>()?.body.unwrap_or_default();
    let start = ImportStart {
        api_id,
        file_name: "body".to_owned(),
        size: file.len() as u64,
        basepath: call.input.query("basepath").map(str::to_ascii_lowercase),
        fail_on_warnings: flag(&call.input, "failOnWarnings").unwrap_or(false),
        ..ImportStart::default()
    };
    let options =
        AwsImport { region: own_region(call.region.as_deref(), &call.admin.account().await?), ..AwsImport::default() };
    let imported = import::run(&call.admin, start, options, Protocol::Http, file.as_bytes()).await;
    apis::respond(call, imported.map_err(import::file_error)?).await
}

async fn export(call: Call) -> Result<Response<Bytes>> {
    let Call { admin, input, .. } = &call;
    let api: RestApi = admin.get(&[api_id(&call)]).await?;
    require_http(Protocol::from_api(&api))?;
    let output_type = input.query("outputType").unwrap_or_default();
    for (member, value, allowed) in [
        ("specification", input.label("specification"), &["OAS30"][..]),
        ("output type", output_type, &["JSON", "YAML"][..]),
        ("export version", input.query("exportVersion").unwrap_or("1.0"), &["1.0"][..]),
    ] {
        if !allowed.contains(&value) {
            let message = format!("Invalid {member} '{value}' specified. Must be one of [{}]", allowed.join(", "));
            return Err(bad_request(message).into());
        }
    }
    let stage_name = input.query("stageName").filter(|name| !name.is_empty());
    let request = ExportApiRequest {
        api_id: api.id.clone(),
        stage_name: stage_name.map(str::to_owned),
        extensions: if flag(input, "includeExtensions") == Some(false) { vec!["none".to_owned()] } else { Vec::new() },
        ..ExportApiRequest::default()
    };
    let mut client = ApisClient::new(admin.channel()).max_decoding_message_size(usize::MAX);
    let exported = client.export(request).await?.into_inner().description_json;
    let mut file: Value = serde_json::from_str(&exported).map_err(internal)?;
    convert(&mut file, &api, &Gateway::find(admin).await?.endpoint(&api), stage_name);
    let text =
        if output_type == "YAML" { serde_saphyr::to_string(&file).map_err(internal)? } else { format!("{file:#}") };
    let response = Response::builder().header(header::CONTENT_TYPE, "application/octet-stream");
    Ok(response.body(text.into()).map_err(internal)?)
}

/// Converts Sluice's export into the form that AWS writes.
fn convert(file: &mut Value, api: &RestApi, endpoint: &str, stage_name: Option<&str>) {
    if let Some(root) = file.as_object_mut() {
        root.retain(|field, _| !field.starts_with("x-sluice-"));
    }
    if file["info"]["version"] == "" {
        file["info"]["version"] = json!(timestamp(api.created_date));
    }
    if file["servers"].is_null() {
        file["servers"] = json!([{}]);
    }
    let server = &mut file["servers"][0];
    server["url"] = json!(format!("{endpoint}/{{basePath}}"));
    server["variables"] = json!({"basePath": {"default": stage_name.filter(|name| *name != DEFAULT).unwrap_or("")}});
}

fn internal(error: impl std::fmt::Display) -> Status {
    Status::internal(format!("the export cannot be encoded: {error}"))
}
