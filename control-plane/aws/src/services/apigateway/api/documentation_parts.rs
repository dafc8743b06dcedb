//! Documentation parts. They are stored in the `documentation` field of their API.

use serde::Deserialize;
use serde_json::{Value, json};
use sluice_model::ids::SHORT_ID_CHARS;
use sluice_openapi::documentation::{Documentation, Location, Part, TYPES};
use sluice_proto::model::RestApi;
use tonic::Code;

use super::{
    import::{fails_on_warnings, import_error, put_mode},
    support::{check_enum, random_id, replace_error},
};
use crate::{
    error::{AwsError, Result},
    operation::{Call, Operation, operations},
    services::apigateway::{
        errors::{bad_request, conflict, not_found},
        pagination, patch,
    },
};

pub(in crate::services::apigateway) const OPERATIONS: &[Operation] = operations! {
    CreateDocumentationPart: POST "/restapis/{api}/documentation/parts" 201 => create;
    GetDocumentationParts: GET "/restapis/{api}/documentation/parts" 200 => list;
    ImportDocumentationParts: PUT "/restapis/{api}/documentation/parts" 200 => import;
    GetDocumentationPart: GET "/restapis/{api}/documentation/parts/{id}" 200 => get;
    UpdateDocumentationPart: PATCH "/restapis/{api}/documentation/parts/{id}" 200 => update;
    DeleteDocumentationPart: DELETE "/restapis/{api}/documentation/parts/{id}" 202 => delete;
};

#[derive(Deserialize)]
struct CreateInput {
    location: Option<Location>,
    properties: Option<String>,
}

async fn create(call: Call) -> Result<Value> {
    let input: CreateInput = call.input.members()?;
    let location = input.location.unwrap_or_default();
    check_enum(Some(location.r#type.as_str()), "createDocumentationPartInput.location.type", &TYPES)?;
    let id = random_id(SHORT_ID_CHARS);
    edit(&call, |documentation| {
        let location = location.clone().normalize().map_err(bad_request)?;
        if documentation.parts.iter().any(|part| part.location == location) {
            return Err(conflict(format!("Documentation part already exists for the specified location: {location}.")));
        }
        let part = Part { id: id.clone(), location, properties: properties(input.properties.clone())? };
        documentation.parts.push(part.clone());
        Ok(render(&part))
    })
    .await
}

async fn list(call: Call) -> Result<Value> {
    let input = &call.input;
    let query = |name| input.query(name).filter(|value| !value.is_empty());
    check_enum(query("type"), "type", &TYPES)?;
    check_enum(query("locationStatus"), "locationStatus", &["DOCUMENTED", "UNDOCUMENTED"])?;
    let limit = pagination::limit(input)? as usize;
    let mut parts = read(&call).await?.parts;
    parts.retain(|part| {
        let location = &part.location;
        let is_documented = part.parsed_properties().as_object().is_none_or(|properties| !properties.is_empty());
        query("type").is_none_or(|name| location.r#type == name)
            && query("path").is_none_or(|path| location.path.as_deref() == Some(path))
            && query("name").is_none_or(|text| location.name.as_ref().is_some_and(|name| name.contains(text)))
            && query("locationStatus").is_none_or(|status| (status == "DOCUMENTED") == is_documented)
    });
    // The position is the ID of the first part of the page.
    let start = query("position").map_or(Some(0), |id| parts.iter().position(|part| part.id == id));
    let rest = &parts[start.ok_or_else(|| bad_request("Invalid position parameter"))?..];
    let items: Vec<_> = rest.iter().take(limit).map(render).collect();
    Ok(json!({"item": items, "position": rest.get(limit).map(|part| &part.id)}))
}

async fn import(call: Call) -> Result<Value> {
    let overwrites = put_mode(&call.input)? == "overwrite";
    read(&call).await?;
    let body = call.input.body.clone();
    let team = call.caller.identity.as_ref().and_then(|identity| identity.team.as_deref());
    let channel = call.admin.channel();
    let reservation =
        channel.import_memory().reserve_for_file(team, body.clone()).await.map_err(tonic::Status::from)?;
    let parse = move || {
        let _reservation = reservation;
        Documentation::from_file(&body)
    };
    let parsed = tokio::task::spawn_blocking(parse).await;
    let mut imported =
        parsed.ok().flatten().ok_or_else(|| bad_request("Unable to build importer with provided input."))?;
    let warnings = imported.remove_invalid_parts();
    if !warnings.is_empty() && fails_on_warnings(&call.input) {
        return Err(import_error("Warnings", warnings.into_iter()).into());
    }
    imported.parts.iter_mut().for_each(|part| part.id = random_id(SHORT_ID_CHARS));
    let ids = edit(&call, |documentation| {
        if overwrites {
            *documentation = Documentation::default();
        }
        Ok(documentation.merge(imported.parts.clone()))
    });
    let ids = ids.await?;
    Ok(json!({"ids": ids, "warnings": (!warnings.is_empty()).then_some(warnings)}))
}

async fn get(call: Call) -> Result<Value> {
    let documentation = read(&call).await.map_err(replace_error(Code::NotFound, missing()))?;
    Ok(render(&documentation.parts[index(&call, &documentation)?]))
}

async fn update(call: Call) -> Result<Value> {
    let patches = patch::read(&call.input, "updateDocumentationPartInput")?;
    let updated = edit(&call, |documentation| {
        let index = index(&call, documentation)?;
        let part = &mut documentation.parts[index];
        for patch in &patches {
            patch.require_replace_of(&["/properties"])?;
            part.properties = properties(patch.text())?;
        }
        Ok(render(part))
    });
    updated.await.map_err(replace_error(Code::NotFound, missing()))
}

async fn delete(call: Call) -> Result<()> {
    edit(&call, |documentation| {
        documentation.parts.remove(index(&call, documentation)?);
        Ok(())
    })
    .await
}

async fn read(call: &Call) -> Result<Documentation> {
    let api: RestApi = call.admin.get(&[call.input.label("api")]).await?;
    Ok(Documentation::parse(api.documentation.as_deref()))
}

/// Applies `change` to the API's documentation and stores it, retrying after write conflicts. Returns the last result of `change`.
async fn edit<T: Default + Send>(
    call: &Call,
    change: impl Fn(&mut Documentation) -> Result<T, AwsError> + Sync,
) -> Result<T> {
    let mut output = T::default();
    let edit_api = |api: &mut RestApi| {
        let mut documentation = Documentation::parse(api.documentation.as_deref());
        output = change(&mut documentation)?;
        api.documentation = documentation.to_text();
        Ok(())
    };
    call.admin.update(&[call.input.label("api")], edit_api).await?;
    Ok(output)
}

fn index(call: &Call, documentation: &Documentation) -> Result<usize, AwsError> {
    documentation.parts.iter().position(|part| part.id == call.input.label("id")).ok_or_else(missing)
}

fn missing() -> AwsError {
    not_found("Invalid Documentation part identifier specified")
}

/// Validates that a documentation part's `properties` are not empty. The text is left unparsed, so that reads return it byte for byte.
fn properties(text: Option<String>) -> Result<Value, AwsError> {
    let text = text.filter(|text| !text.is_empty());
    text.map(Value::String).ok_or_else(|| bad_request("Documentation part properties must be non-empty"))
}

fn render(part: &Part) -> Value {
    let properties = part.properties.as_str().map_or_else(|| format!("{:#}", part.properties), str::to_owned);
    json!({"id": part.id, "location": part.location, "properties": properties})
}
