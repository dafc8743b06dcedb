//! Base path mappings: version 1's view of a domain's mappings, by path.

use serde::Deserialize;
use serde_json::{Value, json};
use sluice_proto::model::{ApiMapping, DomainName};

use super::store::{self, ROOT_PATH};
use crate::{
    error::{AwsError, Result},
    operation::{Call, Operation, operations},
    services::{
        apigateway::{
            errors::{bad_request, not_found},
            members::{non_empty, unsupported},
            pagination,
            patch::{self, Op},
        },
        listing::{self, Order},
    },
};

pub(in crate::services::apigateway) const OPERATIONS: &[Operation] = operations! {
    CreateBasePathMapping: POST "/domainnames/{domain}/basepathmappings" 201 => create;
    GetBasePathMappings: GET "/domainnames/{domain}/basepathmappings" 200 => list;
    GetBasePathMapping: GET "/domainnames/{domain}/basepathmappings/{path}" 200 => get;
    UpdateBasePathMapping: PATCH "/domainnames/{domain}/basepathmappings/{path}" 200 => update;
    DeleteBasePathMapping: DELETE "/domainnames/{domain}/basepathmappings/{path}" 202 => delete;
};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct CreateInput {
    base_path: Option<String>,
    rest_api_id: Option<String>,
    stage: Option<String>,
}

fn single_segment(path: Option<String>) -> Result<String, AwsError> {
    let path = path.unwrap_or_default();
    if path.contains('/') {
        return Err(bad_request(
            "API Gateway V1 doesn't support the slash character (/) in base path mappings. To create a multi-level base \
             path mapping, use API Gateway V2.",
        ));
    }
    Ok(store::stored_base_path(&path).to_owned())
}

fn aws_path(mapping: &ApiMapping) -> &str {
    if mapping.base_path.is_empty() { ROOT_PATH } else { &mapping.base_path }
}

/// Returns the mapping that the request's path names.
fn find<'a>(call: &Call, domain: &'a DomainName) -> Result<&'a ApiMapping, AwsError> {
    let found = domain.mappings.iter().find(|mapping| aws_path(mapping) == call.input.label("path"));
    found.ok_or_else(|| not_found("Invalid base path mapping identifier specified"))
}

async fn create(call: Call) -> Result<Value> {
    let input: CreateInput = call.input.members()?;
    let mapping = ApiMapping {
        id: store::new_id(),
        base_path: single_segment(input.base_path)?,
        api_id: input.rest_api_id.unwrap_or_default(),
        stage: non_empty(input.stage),
    };
    store::update(&call, |domain| Ok(store::put_mapping(domain, mapping.clone())?)).await?;
    Ok(render(&mapping))
}

async fn list(call: Call) -> Result<Value> {
    let domain = store::get(&call).await?;
    let all = domain.mappings.iter().map(|mapping| (mapping.base_path.clone(), render(mapping))).collect();
    let limit = pagination::limit(&call.input)? as usize;
    let (items, position) = listing::page(all, Order::Ascending, limit, call.input.query("position"))
        .ok_or_else(|| bad_request("Invalid position parameter"))?;
    Ok(json!({"item": items, "position": position}))
}

async fn get(call: Call) -> Result<Value> {
    Ok(render(find(&call, &store::get(&call).await?)?))
}

async fn update(call: Call) -> Result<Value> {
    let patches = patch::read(&call.input, "updateBasePathMappingInput")?;
    let mut mapping = ApiMapping::default();
    let edit = |domain: &mut DomainName| {
        mapping = find(&call, domain)?.clone();
        for patch in &patches {
            match (patch.op, patch.path.as_str()) {
                (Op::Replace, "/basePath") => mapping.base_path = single_segment(patch.text())?,
                (Op::Replace, "/restapiId" | "/restApiId") => mapping.api_id = patch.text().unwrap_or_default(),
                (Op::Replace, "/stage") => mapping.stage = patch.text(),
                _ => return Err(unsupported(patch, "/basePath, /restapiId, /stage").into()),
            }
        }
        Ok(store::put_mapping(domain, mapping.clone())?)
    };
    store::update(&call, edit).await?;
    Ok(render(&mapping))
}

async fn delete(call: Call) -> Result<()> {
    let edit = |domain: &mut DomainName| {
        let id = find(&call, domain)?.id.clone();
        domain.mappings.retain(|mapping| mapping.id != id);
        Ok(())
    };
    store::update(&call, edit).await.map(drop)
}

fn render(mapping: &ApiMapping) -> Value {
    json!({"basePath": aws_path(mapping), "restApiId": mapping.api_id, "stage": mapping.stage})
}
