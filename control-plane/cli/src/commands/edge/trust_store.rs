//! `trust-store`: the certificate authorities whose client certificates a domain accepts.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::Value;
use sluice_proto::model::{Kind, TrustStore, document};

use super::shared::{self, DeleteArgs, GetArgs, NONE, read_pem};
use crate::{
    args::Page,
    client::{resource_kind::ResourceKind, session::Session},
    error::CliError,
    output::{
        Format,
        table::{column, count},
    },
};

const TRUST_STORE: ResourceKind = ResourceKind {
    kind: Kind::TrustStore,
    word: "trust-store",
    id_chars: None,
    columns: &[
        column("NAME", "name"),
        count("CERTIFICATES", "certificates"),
        count("CRLS", "revocationLists"),
        column("URI", "uri"),
    ],
    absent: &[],
};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a trust store for mutual TLS
    #[command(mut_arg("certificates", |flag| flag.required(true)), after_help = "\
Examples:
  sluice trust-store create partners --certificates ca.pem
  sluice trust-store create partners --certificates ca.pem --crl ca.crl --uri s3://pki/truststore.pem")]
    Create {
        /// Name by which domains refer to the trust store
        name: String,
        #[command(flatten)]
        fields: Fields,
    },
    /// Replace the certificates, revocation lists or URI of a trust store
    #[command(after_help = "Example:\n  sluice trust-store set partners --crl ca.crl")]
    Set {
        /// Name of the trust store
        name: String,
        #[command(flatten)]
        fields: Fields,
    },
    /// List trust stores
    #[command(after_help = "Example:\n  sluice trust-store list")]
    List(#[command(flatten)] Page),
    /// Show a trust store; JSON and YAML output include its PEM
    #[command(after_help = "Example:\n  sluice trust-store get partners")]
    Get(GetArgs),
    /// Delete a trust store; fails if a domain uses it
    #[command(after_help = "Example:\n  sluice trust-store delete partners --yes")]
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct Fields {
    /// PEM or DER file with the certificates of the trusted authorities; may be repeated
    #[arg(long, value_name = "FILE")]
    certificates: Vec<PathBuf>,
    /// PEM or DER file with certificate revocation lists; may be repeated; `none` removes the lists
    #[arg(long, value_name = "FILE")]
    crl: Vec<PathBuf>,
    /// Another name for the trust store, such as the truststoreUri in a Terraform file; Sluice does not download it;
    /// `none` removes it
    #[arg(long)]
    uri: Option<String>,
}

impl Command {
    pub(crate) async fn run(self, session: &Session) -> Result<(), CliError> {
        match self {
            Self::Create { name, fields } => {
                let store = fields.apply(TrustStore { name, ..TrustStore::default() })?;
                TRUST_STORE.create(session, document::Kind::TrustStore(store)).await
            }
            Self::Set { name, fields } => {
                if fields.certificates.is_empty() && fields.crl.is_empty() && fields.uri.is_none() {
                    return Err(CliError::usage("nothing to change; pass --certificates, --crl or --uri"));
                }
                let (store, version) = shared::read(session, &TRUST_STORE, &name).await?;
                shared::write(session, &TRUST_STORE, document::Kind::TrustStore(fields.apply(store)?), version).await
            }
            Self::List(page) if session.output.format() == Format::Table => {
                TRUST_STORE.list_with(session, &[], &page, with_blocks).await
            }
            Self::List(page) => TRUST_STORE.list(session, &[], &page).await,
            Self::Get(GetArgs { name, freshness }) => {
                let session = &session.reading(freshness);
                shared::show_with_certificates(session, shared::read(session, &TRUST_STORE, &name).await?.0);
                Ok(())
            }
            Self::Delete(arguments) => arguments.run(session, &TRUST_STORE).await,
        }
    }
}

impl Fields {
    fn apply(self, mut store: TrustStore) -> Result<TrustStore, CliError> {
        let concatenate = |paths: &[PathBuf]| -> Result<String, CliError> {
            paths.iter().map(|path| Ok(read_pem(path)? + "\n")).collect()
        };
        if !self.certificates.is_empty() {
            store.certificates = concatenate(&self.certificates)?;
        }
        match self.crl.as_slice() {
            [] => {}
            [path] if path == Path::new(NONE) => store.revocation_lists = None,
            paths => store.revocation_lists = Some(concatenate(paths)?),
        }
        if let Some(uri) = self.uri {
            store.uri = Some(uri).filter(|uri| uri != NONE);
        }
        Ok(store)
    }
}

/// Splits the PEM fields into their blocks, which the table counts.
fn with_blocks(mut store: Value) -> Value {
    for field in ["certificates", "revocationLists"] {
        store[field] = store[field].as_str().unwrap_or_default().matches("-----BEGIN ").collect();
    }
    store
}
