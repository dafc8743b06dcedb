//! The certificates that stages present to their backends.

use serde::Deserialize;
use serde_json::{Value, json};
use sluice_proto::model::ClientCertificate;

use crate::{
    error::Result,
    operation::{Call, Operation, operations},
    services::apigateway::{
        members::{StringMap, non_empty, unless_empty},
        pagination, patch,
    },
};

pub(in crate::services::apigateway) const OPERATIONS: &[Operation] = operations! {
    GenerateClientCertificate: POST "/clientcertificates" 201 => generate;
    GetClientCertificates: GET "/clientcertificates" 200 => list;
    GetClientCertificate: GET "/clientcertificates/{certificate}" 200 => get;
    UpdateClientCertificate: PATCH "/clientcertificates/{certificate}" 200 => update;
    DeleteClientCertificate: DELETE "/clientcertificates/{certificate}" 202 => delete;
};

#[derive(Deserialize)]
struct GenerateInput {
    description: Option<String>,
    tags: Option<StringMap>,
}

async fn generate(call: Call) -> Result<Value> {
    let input: GenerateInput = call.input.members()?;
    let certificate = ClientCertificate {
        description: non_empty(input.description),
        tags: input.tags.unwrap_or_default(),
        ..ClientCertificate::default()
    };
    Ok(render(call.admin.put(certificate, Some(0)).await?))
}

async fn list(call: Call) -> Result<Value> {
    pagination::list(&call, &[], render).await
}

async fn get(call: Call) -> Result<Value> {
    Ok(render(call.admin.get(&[call.input.label("certificate")]).await?))
}

async fn update(call: Call) -> Result<Value> {
    let patches = patch::read(&call.input, "updateClientCertificateInput")?;
    let edit = |certificate: &mut ClientCertificate| {
        for patch in &patches {
            patch.require_replace_of(&["/description"])?;
            certificate.description = patch.text();
        }
        Ok(())
    };
    Ok(render(call.admin.update(&[call.input.label("certificate")], edit).await?))
}

async fn delete(call: Call) -> Result<()> {
    call.admin.delete::<ClientCertificate>(&[call.input.label("certificate")]).await
}

fn render(certificate: ClientCertificate) -> Value {
    json!({
        "clientCertificateId": certificate.id,
        "description": certificate.description,
        "pemEncodedCertificate": certificate.pem_encoded_certificate,
        "createdDate": certificate.created_date,
        "expirationDate": certificate.expiration_date,
        "tags": unless_empty(&certificate.tags),
    })
}
