//! The flags that `portal create` and `portal set` share, and the visibility flags of `portal publish`.

use std::path::PathBuf;

use clap::Args;
use sluice_model::portal::visibility::{PUBLIC, SIGNED_IN};
use sluice_proto::model::{Portal, PortalStage};

use super::content::{Branding, NONE};
use crate::{args::patch, error::CliError, input::files};

#[derive(Debug, Args)]
pub(crate) struct Settings {
    /// Heading of every page [default: the portal's name]
    #[arg(long, value_name = "TEXT")]
    title: Option<String>,
    /// Markdown for the home page
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Scheme, domain and port at which browsers reach the portal; `none` restores the default, which is https with the
    /// port of each request
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Issuer URL of the OpenID Connect provider at which developers sign in; `none` turns sign-in off. Register the
    /// redirect URI https://DOMAIN/auth/callback at the provider
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// Client ID that the provider issued for the portal
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// File with the client secret; - reads stdin
    #[arg(long, value_name = "FILE")]
    client_secret_file: Option<PathBuf>,
    /// Scopes to request in addition to openid; `none` restores the default [default: email,profile]
    #[arg(long, value_delimiter = ',', value_name = "SCOPE[,SCOPE...]")]
    scope: Vec<String>,
    /// Admit only developers with a verified email address in one of these domains; `none` removes the restriction
    #[arg(long, value_delimiter = ',', value_name = "DOMAIN[,DOMAIN...]")]
    allow_email_domain: Vec<String>,
    /// Admit only developers whose ID token has this claim; a value of `none` removes the requirement; may be repeated
    #[arg(long, value_parser = patch::variable, value_name = "CLAIM=VALUE")]
    require_claim: Vec<(String, String)>,
    /// Minutes until a developer must sign in again, 5 to 10080 [default: 480]
    #[arg(long, value_name = "N")]
    session_minutes: Option<i32>,
    /// URL that receives a signed POST when a subscription is requested or its status changes; `none` removes it
    #[arg(long, value_name = "URL")]
    webhook: Option<String>,
    /// File with the secret that signs the webhooks: whsec_ followed by 24 to 64 bytes in Base64; - reads stdin
    #[arg(long, value_name = "FILE")]
    signing_secret_file: Option<PathBuf>,
    #[command(flatten)]
    branding: Branding,
}

impl Settings {
    pub(super) fn apply(self, portal: &mut Portal) -> Result<(), CliError> {
        portal.title = self.title.or(portal.title.take());
        portal.description = self.description.or(portal.description.take());
        portal.url = self.url.or(portal.url.take()).filter(|url| url != NONE);
        portal.webhook_url = self.webhook.or(portal.webhook_url.take()).filter(|url| url != NONE);
        portal.signing_secret =
            self.signing_secret_file.map(files::token).transpose()?.or(portal.signing_secret.take());
        self.branding.apply(portal)?;
        let mut sign_in = portal.sign_in.take().unwrap_or_default();
        let is_removed = self.issuer.as_deref() == Some(NONE);
        if is_removed {
            sign_in = Default::default();
        }
        sign_in.issuer = self.issuer.filter(|_| !is_removed).unwrap_or(sign_in.issuer);
        sign_in.client_id = self.client_id.unwrap_or(sign_in.client_id);
        sign_in.client_secret = self.client_secret_file.map(files::token).transpose()?.or(sign_in.client_secret);
        sign_in.session_minutes = self.session_minutes.or(sign_in.session_minutes);
        for (new, list) in
            [(self.scope, &mut sign_in.scopes), (self.allow_email_domain, &mut sign_in.allowed_email_domains)]
        {
            if !new.is_empty() {
                *list = new.into_iter().filter(|item| item != NONE).collect();
            }
        }
        sign_in.required_claims.extend(self.require_claim);
        sign_in.required_claims.retain(|_, value| value != NONE);
        if is_removed && sign_in != Default::default() {
            return Err(CliError::usage("--issuer none cannot be combined with other sign-in flags"));
        }
        if !sign_in.issuer.is_empty() && sign_in.client_id.is_empty() {
            return Err(CliError::usage(
                "--issuer requires --client-id, the ID that the provider issued for the portal",
            ));
        }
        // Any sign-in flag creates the settings, so that the cluster reports a missing issuer.
        portal.sign_in = (sign_in != Default::default()).then_some(sign_in);
        Ok(())
    }
}

#[derive(Debug, Args)]
pub(crate) struct Visibility {
    /// Visitors who see the stage; replaces its required claims [default: unchanged, or public for a new stage]
    #[arg(long, value_parser = ["public", "signed-in"], value_name = "VISITORS")]
    visibility: Option<String>,
    /// Show the stage only to developers whose ID token has this claim; may be repeated
    #[arg(long, value_parser = patch::variable, value_name = "CLAIM=VALUE")]
    require_claim: Vec<(String, String)>,
}

impl Visibility {
    /// Without flags the stage is unchanged, so that publishing it again does not expose it.
    pub(super) fn apply(self, stage: PortalStage) -> PortalStage {
        let visibility = match (self.visibility.as_deref(), self.require_claim.is_empty()) {
            (None, true) => return stage,
            (Some("public"), true) => None,
            // The cluster reports this contradiction.
            (Some("public"), false) => Some(PUBLIC.to_owned()),
            _ => Some(SIGNED_IN.to_owned()),
        };
        PortalStage { visibility, required_claims: self.require_claim.into_iter().collect(), ..stage }
    }
}
