//! Looks up dynamic references in Secrets Manager and Parameter Store, with the caller's rights.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use serde_json::Value;
use sluice_model::dynamic_reference::DynamicReference;
use sluice_plan::{
    error::AdminError,
    files::{SecretMode, references::ReferenceValues},
};

use crate::outside::{OutsideClient, OutsideError};

/// Maximum number of different references in one apply or import. CloudFormation: 60.
const REFERENCES_MAX: usize = 200;
const CONCURRENT_LOOKUPS: usize = 8;

impl OutsideClient {
    /// Returns the value of a dynamic reference. An error never contains the value.
    ///
    /// # Errors
    /// The call is not allowed or fails, or the value does not have the form that the reference requires.
    pub async fn resolve(&self, reference: &DynamicReference) -> Result<String, OutsideError> {
        match reference {
            DynamicReference::Secret { id, version_stage, version_id, .. } => {
                let secret = self.get_secret(id, version_stage.as_deref(), version_id.as_deref()).await?;
                select_member(reference, secret).map_err(OutsideError::Invalid)
            }
            DynamicReference::Parameter { name, is_secure } => {
                let parameter = self.get_parameter(name).await?;
                if parameter.is_secure && !is_secure {
                    return Err(OutsideError::Invalid(format!(
                        "the parameter {name} is a SecureString; use ssm-secure"
                    )));
                }
                Ok(parameter.value)
            }
        }
    }
}

/// Looks up all `references`. A missing value is recorded, so that planning reports it with its field.
///
/// # Errors
/// There are too many references, the caller is denied, or a service is unavailable.
pub(crate) async fn look_up(
    client: &OutsideClient,
    references: BTreeSet<DynamicReference>,
    secrets: SecretMode,
) -> Result<ReferenceValues, AdminError> {
    if references.len() > REFERENCES_MAX {
        let message =
            format!("expected at most {REFERENCES_MAX} different dynamic references, found {}", references.len());
        return Err(AdminError::invalid("", message, "apply the files in smaller groups"));
    }
    let mut values = ReferenceValues::default();
    // Each secret is read once, so that its members stay consistent during a rotation.
    let mut by_source = BTreeMap::<DynamicReference, Vec<DynamicReference>>::new();
    for reference in references {
        if secrets == SecretMode::Ignore && reference.is_secret() {
            values.insert_placeholder(reference);
            continue;
        }
        let mut source = reference.clone();
        if let DynamicReference::Secret { json_key, .. } = &mut source {
            *json_key = None;
        }
        by_source.entry(source).or_default().push(reference);
    }
    for batch in Vec::from_iter(by_source).chunks(CONCURRENT_LOOKUPS) {
        let lookups: Vec<_> = batch.iter().map(|(source, _)| client.resolve(source)).collect();
        for (result, (_, references)) in join_all(lookups).await.into_iter().zip(batch) {
            let result = match result {
                Err(error @ (OutsideError::Denied(_) | OutsideError::Unavailable(_))) => return Err(error.into()),
                other => other.map_err(|error| format!("cannot resolve the dynamic reference: {error}")),
            };
            for reference in references {
                values.insert(reference.clone(), result.clone().and_then(|value| select_member(reference, value)));
            }
        }
    }
    Ok(values)
}

/// Applies the JSON key of a reference, if it has one.
fn select_member(reference: &DynamicReference, value: String) -> Result<String, String> {
    let DynamicReference::Secret { id, json_key: Some(key), .. } = reference else { return Ok(value) };
    match &serde_json::from_str::<Value>(&value).unwrap_or_default()[key] {
        Value::Null => Err(format!("the secret {id} is not a JSON object with the key {key:?}")),
        Value::String(text) => Ok(text.clone()),
        other => Ok(other.to_string()),
    }
}
