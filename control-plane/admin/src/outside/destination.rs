//! Chooses the host of a call, and builds the request head that is sent there.

use std::sync::Arc;

use http::{HeaderValue, Request, Uri, header, request::Parts};
use sluice_compile::{CompiledCredential, Signing, aws_host};
use sluice_model::{aws_account::partition_of, network::NetworkPolicy};

use super::{
    apis::{self, Api},
    error::{OutsideError, rejected},
    request::{Classification, header_text},
};

/// Marks a relayed request, so that no Sluice node relays it again.
pub(super) const RELAYED: &str = "x-sluice-relayed";

/// One owner's settings for outside calls.
pub(crate) struct RelaySettings {
    pub(super) credential: Arc<CompiledCredential>,
    /// The account's region.
    pub(super) region: String,
    /// The limits of a team that has its own credential.
    pub(super) network: Option<Arc<NetworkPolicy>>,
}

/// Returns the unsigned head to send for a request in `region`, and how to sign it.
pub(super) fn resolve(
    settings: &RelaySettings,
    region: &str,
    classification: &Classification,
    head: &Parts,
) -> Result<(Parts, Signing), OutsideError> {
    if !is_region(region) {
        return Err(rejected("its region is not a name such as eu-west-1"));
    }
    let api = classification.api;
    let (base, region) = match configured_endpoint(&settings.credential, api, region) {
        // A server for several services may select one by the action alone.
        Some(_) if classification.has_identity_action => return Err(rejected("IAM or STS has an action of this name")),
        Some(url) => (url.to_owned(), region.to_owned()),
        None if partition_of(region) != partition_of(&settings.region) => {
            return Err(rejected(format!(
                "{region} is not in the partition of the account's region, {}",
                settings.region
            )));
        }
        None => aws_endpoint(api, region, head)?,
    };
    let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
    let (mut outgoing, ()) = Request::new(()).into_parts();
    outgoing.method = head.method.clone();
    outgoing.uri = Uri::try_from(format!("{base}{target}")).map_err(rejected)?;
    for (name, value) in head.headers.iter().filter(|(name, _)| apis::is_header(name.as_str()) && !Signing::makes(name))
    {
        outgoing.headers.append(name, value.clone());
    }
    let host = outgoing.uri.authority().and_then(|authority| authority.as_str().rsplit('@').next());
    outgoing
        .headers
        .insert(header::HOST, HeaderValue::from_bytes(host.unwrap_or_default().as_bytes()).map_err(rejected)?);
    outgoing
        .headers
        .insert(header::USER_AGENT, HeaderValue::from_static(concat!("sluice/", env!("CARGO_PKG_VERSION"))));
    outgoing.headers.insert(RELAYED, HeaderValue::from_static("1"));
    let credential = Arc::clone(&settings.credential);
    Ok((outgoing, Signing { credential, service: api.signing_name.into(), region: region.into() }))
}

/// Returns the credential's URL for the endpoint prefix, else for the signing name, else for all services.
fn configured_endpoint<'a>(credential: &'a CompiledCredential, api: &Api, region: &str) -> Option<&'a str> {
    let specific = credential.endpoint(api.endpoint_prefix, region);
    specific
        .filter(|_| specific != credential.endpoint("*", region))
        .or_else(|| credential.endpoint(api.signing_name, region))
}

/// Returns AWS's URL of an API, and the region to sign for.
fn aws_endpoint(api: &Api, region: &str, head: &Parts) -> Result<(String, String), OutsideError> {
    let (mut host, mut signing_region) = aws_host(api.endpoint_prefix, region);
    if let Some(irregular) = api.commercial_host.filter(|_| partition_of(region) == "aws") {
        host = irregular.replace("{region}", region);
        if let Some(fixed) = host.split('.').find(|label| is_region(label)) {
            fixed.clone_into(&mut signing_region);
        }
    }
    if api.endpoint_prefix == "s3-control" {
        let account = header_text(head, "x-amz-account-id")?.unwrap_or_default();
        if account.len() != 12 || !account.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(rejected("x-amz-account-id must have 12 digits"));
        }
        host = format!("{account}.{host}");
    }
    Ok((format!("https://{}{host}", api.host_prefix.unwrap_or_default()), signing_region))
}

/// Accepts only `WORD-WORD[-WORD]-NUMBER`. With the region `s3-us-west-2`, the host of SQS would be that of a bucket named `sqs`.
fn is_region(name: &str) -> bool {
    let Some((words, number)) = name.rsplit_once('-').filter(|_| name.len() <= 32) else { return false };
    let is_word = |word: &str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase());
    let is_number = !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit());
    words.contains('-') && words.split('-').all(is_word) && is_number
}

#[cfg(test)]
mod tests {
    use super::{super::apis::Selector, *};

    #[test]
    fn an_api_has_awss_host_and_signing_region() {
        let target = |prefix, operation| Selector::Target { prefix, operation };
        let post = |path| Selector::Route { method: "POST", path };
        let (head, ()) = Request::get("/").header("x-amz-account-id", "123456789012").body(()).unwrap().into_parts();
        let endpoint = |service: &str, selector: Selector<'_>, region: &str| {
            aws_endpoint(apis::find(service, selector).unwrap(), region, &head).unwrap()
        };
        for (service, selector, prefix) in [
            ("dynamodb", target("DynamoDB_20120810", "GetItem"), "dynamodb"),
            ("dynamodb", target("DynamoDBStreams_20120810", "GetRecords"), "streams.dynamodb"),
            ("ecr", target("AmazonEC2ContainerRegistry_V20150921", "ListImages"), "api.ecr"),
            ("states", target("AWSStepFunctions", "StartExecution"), "states"),
            ("states", target("AWSStepFunctions", "StartSyncExecution"), "sync-states"),
            ("ses", Selector::Version("2010-12-01"), "email"),
            ("ses", post("/v2/email/outbound-emails"), "email"),
            ("bedrock", post("/model/m/invoke"), "bedrock-runtime"),
            ("bedrock", post("/knowledgebases/k/retrieve"), "bedrock-agent-runtime"),
            ("bedrock", post("/guardrails"), "bedrock"),
            ("s3", post("/bucket/key"), "s3"),
            ("s3", post("/v20180820/tags/a"), "123456789012.s3-control"),
        ] {
            let expected = (format!("https://{prefix}.eu-west-1.amazonaws.com"), "eu-west-1".to_owned());
            assert_eq!(endpoint(service, selector, "eu-west-1"), expected);
        }
        for (region, url, signed) in [
            ("eu-west-1", "https://route53.amazonaws.com", "us-east-1"),
            ("cn-north-1", "https://route53.amazonaws.com.cn", "cn-northwest-1"),
        ] {
            assert_eq!(
                endpoint("route53", post("/2013-04-01/hostedzone"), region),
                (url.to_owned(), signed.to_owned())
            );
        }
    }

    #[test]
    fn a_region_cannot_select_another_host() {
        assert!(["us-east-1", "us-gov-west-1", "eusc-de-east-1"].into_iter().all(is_region));
        assert!(!["", "s3", "s3-us-west-2", "compute-1", "a.test/eu-west-1", "eu-west-"].into_iter().any(is_region));
    }
}
