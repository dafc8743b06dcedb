//! The settings with which a VPC link calls AWS Cloud Map.

use std::{sync::Arc, time::Duration};

use sluice_model::{
    AwsAccount,
    target::cloud_map::{CloudMapService, DEFAULT_CREDENTIAL, ServiceId},
};
use sluice_proto::model::CloudMapSettings;

use crate::integration::{
    credential::{CompiledCredential, Credentials, Signing},
    service::aws_host,
};

/// Cloud Map's name in endpoints and signatures.
const SERVICE: &str = "servicediscovery";
const REFRESH_SECONDS_DEFAULT: i32 = 10;

/// The credential and the schedule of a link's Cloud Map lookups.
#[derive(Debug, PartialEq, Eq)]
pub struct CloudMapAccess {
    credential: Arc<CompiledCredential>,
    /// The default region, for Cloud Map services that are specified by name instead of ARN.
    region: Box<str>,
    /// The time between two lookups of a service.
    pub refresh_interval: Duration,
}

/// The Cloud Map API of one region.
#[derive(Debug)]
pub struct CloudMapEndpoint {
    /// How calls are signed.
    pub signing: Signing,
    /// The URL of `DiscoverInstances`.
    pub data_url: String,
    /// The URL of all other operations.
    pub control_url: String,
}

/// Returns the name of the credential that signs a link's Cloud Map calls.
pub(super) fn credential_name(settings: &CloudMapSettings) -> &str {
    settings.credential.as_deref().unwrap_or(DEFAULT_CREDENTIAL)
}

impl CloudMapAccess {
    /// Resolves a VPC link's Cloud Map settings. Returns `None` if their credential does not exist.
    pub(super) fn new(settings: &CloudMapSettings, credentials: &Credentials, account: &AwsAccount) -> Option<Self> {
        let seconds = settings.refresh_interval_seconds.unwrap_or(REFRESH_SECONDS_DEFAULT);
        Some(Self {
            credential: credentials.get(credential_name(settings))?,
            region: settings.region.as_deref().unwrap_or(account.region()).into(),
            refresh_interval: Duration::from_secs(seconds.max(1).unsigned_abs().into()),
        })
    }

    /// Returns the Cloud Map endpoint for looking up `service`: the credential's override, or else AWS's.
    pub fn endpoint(&self, service: &CloudMapService) -> CloudMapEndpoint {
        let region = match &service.service {
            ServiceId::Arn { region, .. } => region,
            ServiceId::Names { .. } => &self.region,
        };
        let url = |prefix: &str| match self.credential.endpoint(SERVICE, region) {
            Some(url) => format!("{url}/"),
            None => format!("https://{prefix}{}/", aws_host(SERVICE, region).0),
        };
        let credential = Arc::clone(&self.credential);
        let signing = Signing { credential, service: SERVICE.into(), region: region.clone() };
        CloudMapEndpoint { signing, data_url: url("data-"), control_url: url("") }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use sluice_model::CredentialKey;
    use sluice_proto::model::Credential;

    use super::*;

    #[test]
    fn instances_are_discovered_at_the_data_endpoint_of_the_arns_region() {
        let document =
            Credential { name: DEFAULT_CREDENTIAL.into(), profile: Some("p".into()), ..Credential::default() };
        let bytes = document.encode_to_vec();
        let credentials = Credentials::of([&bytes[..]].into_iter(), &CredentialKey::of(&[1; 32], None));
        let access = CloudMapAccess::new(&CloudMapSettings::default(), &credentials, &AwsAccount::default()).unwrap();
        let endpoint = |text: &str| access.endpoint(&CloudMapService::parse(text).unwrap());
        let by_arn = endpoint("arn:aws:servicediscovery:eu-west-1:1:service/srv-a");
        assert_eq!(by_arn.data_url, "https://data-servicediscovery.eu-west-1.amazonaws.com/");
        assert_eq!(by_arn.control_url, "https://servicediscovery.eu-west-1.amazonaws.com/");
        assert_eq!(&*endpoint("cloudmap://shop/orders").signing.region, "us-east-1");
    }
}
