//! Finds the certificate that a request names.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use sluice_model::certificate::id_from_reference;
use sluice_proto::model::Certificate;

use super::errors::client_error;
use crate::{
    error::{AwsError, Result},
    operation::Call,
};

#[derive(Deserialize)]
struct Reference {
    #[serde(rename = "CertificateArn", alias = "ResourceArn")]
    arn: Option<String>,
}

/// Returns the ID in the request's ARN.
pub(super) fn id(call: &Call) -> Result<String, AwsError> {
    let arn = call.input.members::<Reference>()?.arn.unwrap_or_default();
    match id_from_reference(&arn) {
        id if id == arn || id.contains('/') => {
            Err(client_error("InvalidArnException", format!("Expected the ARN of a certificate, found '{arn}'")))
        }
        id => Ok(id.to_owned()),
    }
}

pub(super) async fn get(call: &Call) -> Result<Certificate> {
    call.admin.get(&[&id(call)?]).await
}

pub(super) fn now_seconds() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |elapsed| elapsed.as_secs().cast_signed())
}
