//! Access key providers, named as in AWS's SDKs.

use std::sync::Arc;

use reqsign_aws_v4::{
    AssumeRoleCredentialProvider, AssumeRoleWithWebIdentityCredentialProvider, Credential, ECSCredentialProvider,
    EnvCredentialProvider, IMDSv2CredentialProvider, ProfileCredentialProvider, RequestSigner,
    StaticCredentialProvider,
};
use reqsign_core::{Context, ProvideCredentialDyn, Signer};
use sluice_compile::{AccessKey, AccessKeySource, AssumedRole, CompiledCredential, Signing};

/// A provider of AWS access keys.
pub(crate) type Source = Arc<dyn ProvideCredentialDyn<Credential = Credential>>;

/// The role session name, which identifies the gateway in AWS's logs.
const SESSION_NAME: &str = "sluice";

/// Returns the providers for a credential, in dependency order. The last one yields the key to sign with.
///
/// Callers try the earlier ones first, because the AssumeRole provider does not report why its source key is missing. Roles are assumed in
/// the region of the request.
pub(crate) fn of(signing: &Signing, context: &Context) -> Vec<Source> {
    let credential = &*signing.credential;
    let region = signing.region.to_string();
    let own = own(credential, &region);
    let Some(AssumedRole { arn, external_id }) = &credential.role else { return vec![own] };
    let signer = Signer::new(context.clone(), Arc::clone(&own), RequestSigner::new("sts", &region));
    let mut role = AssumeRoleCredentialProvider::new(arn.clone(), signer)
        .with_role_session_name(SESSION_NAME.to_owned())
        .with_region(region.clone())
        .with_regional_sts_endpoint();
    if let Some(id) = external_id {
        role = role.with_external_id(id.clone());
    }
    if let Some(endpoint) = credential.endpoint("sts", &region) {
        role = role.with_sts_endpoint(endpoint);
    }
    vec![own, Arc::new(role)]
}

fn own(credential: &CompiledCredential, region: &str) -> Source {
    match &credential.source {
        AccessKeySource::Here(AccessKey { id, secret, session_token }) => {
            let key = StaticCredentialProvider::new(id, secret);
            Arc::new(match session_token {
                Some(token) => key.with_session_token(token),
                None => key,
            })
        }
        AccessKeySource::Profile(name) => Arc::new(ProfileCredentialProvider::new().with_profile(name)),
        AccessKeySource::Environment => Arc::new(EnvCredentialProvider::new()),
        AccessKeySource::WebIdentity => {
            let identity = AssumeRoleWithWebIdentityCredentialProvider::new()
                .with_region(region.to_owned())
                .with_regional_sts_endpoint();
            Arc::new(match credential.endpoint("sts", region) {
                Some(endpoint) => identity.with_sts_endpoint(endpoint),
                None => identity,
            })
        }
        AccessKeySource::Container => Arc::new(ECSCredentialProvider::new()),
        AccessKeySource::Instance => Arc::new(IMDSv2CredentialProvider::new()),
    }
}
