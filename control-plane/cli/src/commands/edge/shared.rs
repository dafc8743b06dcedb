//! Arguments and steps that the commands for domains, certificates and web ACLs share.

use clap::Args;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sluice_proto::{
    admin::{ChangeReply, Stored},
    model::document,
};
use sluice_x509::{CertificateInfo, RevocationListInfo};

use crate::{
    args::{Confirmation, freshness::Freshness},
    client::{
        resource_kind::{ResourceKind, put},
        session::{Session, ShowValue},
    },
    error::CliError,
    output::{Format, timestamp::utc},
};

/// The flag value that removes a setting.
pub(super) const NONE: &str = "none";

/// The arguments of a `get` command.
#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// Name or ID
    pub(super) name: String,
    #[command(flatten)]
    pub(super) freshness: Freshness,
}

/// The arguments of a `delete` command.
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Name or ID
    pub(super) name: String,
    #[command(flatten)]
    pub(super) consent: Confirmation,
}

impl DeleteArgs {
    /// Deletes a document whose name is its ID.
    pub(super) async fn run(self, session: &Session, kind: &ResourceKind) -> Result<(), CliError> {
        kind.delete(session, &[&self.name], &self.name, self.consent).await
    }
}

/// Reads a document and its version.
pub(super) async fn read<D: DeserializeOwned>(
    session: &Session,
    kind: &ResourceKind,
    id: &str,
) -> Result<(D, u64), CliError> {
    let stored = session.get(kind, &[id], ShowValue::No).await.map_err(|error| match error.code.as_str() {
        "not-found" => CliError { message: format!("{}; see `sluice {} list`", error.message, kind.word), ..error },
        _ => error,
    })?;
    decode(kind, &stored)
}

fn decode<D: DeserializeOwned>(kind: &ResourceKind, stored: &Stored) -> Result<(D, u64), CliError> {
    let document = serde_json::from_value(kind.json(stored)).map_err(|error| CliError::failed(error.to_string()))?;
    Ok((document, stored.version))
}

/// Reads a document that the command creates or replaces, and its version. Returns a default document and version 0 if it does not exist.
pub(super) async fn read_or_default<D: DeserializeOwned + Default>(
    session: &Session,
    kind: &ResourceKind,
    id: &str,
) -> Result<(D, u64), CliError> {
    match session.get_for_upsert(kind, id).await {
        Err(error) if error.code == "not-found" => Ok((D::default(), 0)),
        stored => decode(kind, &stored?),
    }
}

/// Stores a document that was read at `version`, and prints it. Fails if another client has changed it since.
pub(super) async fn write(
    session: &Session,
    kind: &ResourceKind,
    id: &str,
    document: document::Kind,
    version: u64,
) -> Result<(), CliError> {
    let (verb, reply) = commit(session, kind, id, document, version).await?;
    kind.print_changed(session, verb, reply);
    Ok(())
}

/// Stores a document that was read at `version`. Returns the response and the outcome: `created`, `changed` or `unchanged`.
pub(super) async fn commit(
    session: &Session,
    kind: &ResourceKind,
    id: &str,
    document: document::Kind,
    version: u64,
) -> Result<(&'static str, ChangeReply), CliError> {
    let before = match version {
        0 => None,
        _ => session.get(kind, &[id], ShowValue::No).await?.document,
    };
    let reply = session.change(vec![put(document, Some(version))]).await?;
    // The leader normalizes a document, so only its result can be compared.
    let verb = match before {
        None => "created",
        before if reply.results.first().is_some_and(|after| after.document == before) => "unchanged",
        Some(_) => "changed",
    };
    Ok((verb, reply))
}

/// Prepares a document for printing. A table shows the subject, issuer and expiry of its certificates and revocation lists
/// instead of PEM and keys.
pub(super) fn summarize_certificates(session: &Session, mut document: Value) -> Value {
    let is_table = session.output.format() == Format::Table;
    if let Some(fields) = document.as_object_mut().filter(|_| is_table) {
        fields.shift_remove("privateKey");
        if let Some(Value::Object(order)) = fields.get_mut("acmeStatus").and_then(|status| status.get_mut("order")) {
            order.shift_remove("privateKey");
        }
        for (field, value) in fields.iter_mut() {
            match (field.as_str(), &*value) {
                ("notBefore" | "notAfter", Value::Number(seconds)) => {
                    *value = utc(seconds.as_i64().unwrap_or(0)).into()
                }
                ("revocationLists", Value::String(pem)) => {
                    *value = revocation_summary(pem);
                }
                ("certificate" | "certificateChain" | "certificates" | "pemEncodedCertificate", Value::String(pem)) => {
                    *value = summary(pem);
                }
                _ => {}
            }
        }
    }
    document
}

fn revocation_summary(pem: &str) -> Value {
    let summarize = |list: RevocationListInfo| json!({"issuer": list.issuer, "nextUpdate": list.next_update.map(utc), "revokedCertificates": list.serials.len()});
    sluice_x509::describe_revocation_lists(pem).unwrap_or_default().into_iter().map(summarize).collect()
}

fn summary(pem: &str) -> Value {
    let summarize = |CertificateInfo { subject, issuer, serial, not_after, .. }| json!({"subject": subject, "issuer": issuer, "serial": serial, "expirationDate": not_after});
    sluice_x509::describe(pem).unwrap_or_default().into_iter().map(summarize).collect()
}
