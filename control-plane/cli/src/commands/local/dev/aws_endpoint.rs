//! `dev --aws-endpoint`: sets up the default credential and the relay for the AWS services that Sluice lacks.

use std::time::Duration;

use http::Uri;
use sluice_model::{check, ids::ACCOUNT_ID};
use sluice_proto::{
    admin::{Patch, operation},
    model::{Account, Credential, Revision, document},
};
use tokio::time::{Instant, sleep};

use super::{layout::Layout, ready};
use crate::{
    args::patch::replace,
    client::{kinds::ACCOUNT, resource_kind::put, session::Session},
    commands::backends::credential::{ALL_SERVICES, CREDENTIAL},
    error::CliError,
};

const NAME: &str = "dev";
/// Distinguishes the credential of an earlier run from one that the user created.
const DESCRIPTION: &str = "Set by sluice dev --aws-endpoint";
const ALL_TYPES: &str = "*";
const DUMMY_KEY: &str = "test";
/// How long a directory of an older release may take to reach this release's feature level.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(60);
const UPGRADE_POLL: Duration = Duration::from_millis(200);

/// Builds and validates the credential for `url`, with the access key in the environment or a dummy one.
pub(super) fn credential(url: &str, layout: &Layout) -> Result<Credential, CliError> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let (id, secret, session_token) = match (variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY")) {
        (Some(id), Some(secret)) => (id, secret, variable("AWS_SESSION_TOKEN")),
        (None, None) => (DUMMY_KEY.to_owned(), DUMMY_KEY.to_owned(), None),
        _ => return Err(CliError::usage("set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither")),
    };
    let credential = Credential {
        name: NAME.to_owned(),
        description: Some(DESCRIPTION.to_owned()),
        access_key_id: Some(id),
        secret_access_key: Some(secret),
        session_token,
        endpoints: [(ALL_SERVICES.to_owned(), url.to_owned())].into(),
        for_functions: Some(true),
        ..Credential::default()
    };
    let found = check::credential::check(&credential);
    if found.has_errors() {
        let error = CliError::usage("--aws-endpoint or the AWS access key in the environment is invalid");
        return Err(CliError { diagnostics: found.into_messages(), ..error });
    }
    let authority = |url: &str| url.replace("//localhost:", "//127.0.0.1:").parse::<Uri>().ok()?.into_parts().authority;
    if layout.management_urls().iter().any(|own| authority(own) == authority(url)) {
        return Err(CliError::usage(format!(
            "--aws-endpoint {url} is this cluster; pass the URL of the server with the other services, such as moto"
        )));
    }
    Ok(credential)
}

/// Makes `credential` the default, opens all services to the relay and to stacks, and waits until the data nodes have the change.
pub(super) async fn configure(session: &Session, credential: &Credential) -> Result<(), CliError> {
    if let Some(document::Kind::Credential(existing)) = session.find(&CREDENTIAL, &[NAME]).await?
        && existing.description() != DESCRIPTION
    {
        return Err(CliError::failed(format!(
            "--aws-endpoint would replace your credential {NAME}; start without the flag and delete the credential, or \
             use another --data-dir"
        )));
    }
    let deadline = Instant::now() + UPGRADE_TIMEOUT;
    loop {
        match commit(session, credential.clone()).await {
            Err(error) if error.code == "level" && Instant::now() < deadline => sleep(UPGRADE_POLL).await,
            revision => return ready::applied(session, revision?).await,
        }
    }
}

async fn commit(session: &Session, credential: Credential) -> Result<Option<Revision>, CliError> {
    let account = if session.find(&ACCOUNT, &[ACCOUNT_ID]).await?.is_some() {
        let operations = vec![
            replace("defaultCredential", NAME),
            replace("relayServices", ALL_SERVICES),
            replace("stackResourceTypes", ALL_TYPES),
        ];
        operation::Kind::Patch(Patch { target: Some(ACCOUNT.named(&[ACCOUNT_ID])), operations, expected_version: None })
    } else {
        let account = Account {
            default_credential: Some(NAME.to_owned()),
            relay_services: vec![ALL_SERVICES.to_owned()],
            stack_resource_types: vec![ALL_TYPES.to_owned()],
            ..Account::default()
        };
        put(document::Kind::Account(account), Some(0))
    };
    Ok(session.change(vec![put(document::Kind::Credential(credential), None), account]).await?.revision)
}
