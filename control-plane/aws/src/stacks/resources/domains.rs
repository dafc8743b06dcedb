//! Custom domains, certificates and VPC links.

use serde_json::json;
use sluice_proto::model::Kind;

use super::{
    row::{Lifecycle, ROW, Row, Standard, Update},
    shape::{Shape, shape, text},
    step::{Result, Step},
};
use crate::stacks::resource_type::{Physical, StepError};

const DOMAIN: Row = Row {
    kind: Some(Kind::DomainName),
    required: "DomainName",
    replaced_by: "DomainName",
    create: "CreateDomainName",
    update: Update::Merge("UpdateDomainName TagResource UntagResource"),
    delete: "DeleteDomainName",
    read: "GetDomainName",
    reference: "{/domainName}",
    prepare: |step| step.members["domainName"] = step.text("DomainName").to_ascii_lowercase().into(),
    ..ROW
};
const VPC_LINK: Row = Row {
    kind: Some(Kind::VpcLink),
    create: "CreateVpcLink",
    update: Update::Merge("UpdateVpcLink TagResource UntagResource"),
    delete: "DeleteVpcLink",
    ..ROW
};

pub(super) const ROWS: &[Row] = &[
    Row {
        name: "ApiGateway::DomainName",
        shape: shape!({
            DomainName, CertificateArn, RegionalCertificateArn, OwnershipVerificationCertificateArn, EndpointAccessMode,
            EndpointConfiguration: { IpAddressType, Types: [Text] }, RoutingMode, SecurityPolicy, Tags: TagMap,
            MutualTlsAuthentication: { TruststoreUri, TruststoreVersion },
        }),
        attributes: &[
            ("DomainNameArn", "{/domainNameArn}"),
            ("DistributionDomainName", "{/distributionDomainName}"),
            ("DistributionHostedZoneId", "{/distributionHostedZoneId}"),
            ("RegionalDomainName", "{/regionalDomainName}"),
            ("RegionalHostedZoneId", "{/regionalHostedZoneId}"),
        ],
        ..DOMAIN
    },
    Row {
        name: "ApiGatewayV2::DomainName",
        shape: shape!({
            DomainName, MutualTlsAuthentication: { TruststoreUri, TruststoreVersion }, RoutingMode, Tags: (Text),
            DomainNameConfigurations: [{
                CertificateArn, CertificateName, EndpointType, IpAddressType, OwnershipVerificationCertificateArn,
                SecurityPolicy,
            }],
        }),
        attributes: &[
            ("DomainNameArn", "{/domainNameArn}"),
            ("RegionalDomainName", "{/domainNameConfigurations/0/apiGatewayDomainName}"),
            ("RegionalHostedZoneId", "{/domainNameConfigurations/0/hostedZoneId}"),
        ],
        ..DOMAIN
    },
    Row {
        name: "ApiGateway::BasePathMapping",
        shape: shape!({ DomainName, BasePath, RestApiId, Stage }),
        required: "DomainName RestApiId",
        replaced_by: "DomainName BasePath",
        labels: "DomainName BasePath",
        create: "CreateBasePathMapping",
        update: Update::Patch("UpdateBasePathMapping", "restApiId stage"),
        delete: "DeleteBasePathMapping",
        reference: "{DomainName}|{BasePath}",
        prepare: |step| {
            if step.text("BasePath").is_empty() {
                step.properties["BasePath"] = "(none)".into();
            }
        },
        lifecycle: &BasePathMapping,
        ..ROW
    },
    Row {
        name: "ApiGatewayV2::ApiMapping",
        shape: shape!({ DomainName, ApiId, ApiMappingKey, Stage }),
        required: "DomainName ApiId Stage",
        replaced_by: "DomainName",
        labels: "DomainName",
        create: "CreateApiMapping",
        update: Update::Call("UpdateApiMapping"),
        delete: "DeleteApiMapping",
        reference: "{/apiMappingId}",
        attributes: &[("ApiMappingId", "{/apiMappingId}")],
        ..ROW
    },
    Row {
        name: "ApiGatewayV2::RoutingRule",
        shape: shape!({
            DomainNameArn, Priority: Number, Actions: [{ InvokeApi: { ApiId, Stage, StripBasePath: Flag } }],
            Conditions: [{ MatchBasePaths: { AnyOf: [Text] }, MatchHeaders: { AnyOf: [{ Header, ValueGlob }] } }],
        }),
        required: "DomainNameArn Priority Actions Conditions",
        replaced_by: "DomainNameArn",
        labels: "DomainName RoutingRuleId",
        create: "CreateRoutingRule",
        update: Update::Call("PutRoutingRule"),
        delete: "DeleteRoutingRule",
        reference: "{/routingRuleArn}",
        attributes: &[("RoutingRuleArn", "{/routingRuleArn}"), ("RoutingRuleId", "{/routingRuleId}")],
        prepare: |step| step.properties["DomainName"] = json!(step.text("DomainNameArn").rsplit('/').next()),
        ..ROW
    },
    Row {
        name: "ApiGateway::ClientCertificate",
        kind: Some(Kind::ClientCertificate),
        shape: shape!({ Description, Tags: TagMap }),
        create: "GenerateClientCertificate",
        update: Update::Merge("UpdateClientCertificate TagResource UntagResource"),
        delete: "DeleteClientCertificate",
        reference: "{/clientCertificateId}",
        attributes: &[("ClientCertificateId", "{/clientCertificateId}")],
        ..ROW
    },
    // The stack does not wait for the certificate: an ACME challenge can need the domain that depends on it.
    Row {
        name: "CertificateManager::Certificate",
        kind: Some(Kind::Certificate),
        shape: shape!({
            DomainName, SubjectAlternativeNames: [Text], ValidationMethod, KeyAlgorithm: "EC_prime256v1", Tags: TAGS,
            DomainValidationOptions: [{ DomainName, HostedZoneId, ValidationDomain }], CertificateExport: "DISABLED",
            CertificateTransparencyLoggingPreference: "ENABLED",
        }),
        required: "DomainName",
        replaced_by: "DomainName SubjectAlternativeNames DomainValidationOptions KeyAlgorithm CertificateExport",
        create: "RequestCertificate",
        update: Update::Merge("UpdateCertificateOptions AddTagsToCertificate RemoveTagsFromCertificate"),
        delete: "DeleteCertificate",
        reference: "{/CertificateArn}",
        attributes: &[("CertificateArn", "{/CertificateArn}")],
        ..ROW
    },
    Row {
        name: "ApiGateway::VpcLink",
        shape: shape!({ Name, Description, TargetArns: [Text], Tags: TagMap }),
        required: "Name TargetArns",
        replaced_by: "TargetArns",
        reference: "{/id}",
        attributes: &[("VpcLinkId", "{/id}")],
        ..VPC_LINK
    },
    Row {
        name: "ApiGatewayV2::VpcLink",
        shape: shape!({ Name, SubnetIds: [Text], SecurityGroupIds: [Text], Tags: (Text) }),
        required: "Name SubnetIds",
        replaced_by: "SubnetIds SecurityGroupIds",
        reference: "{/vpcLinkId}",
        attributes: &[("VpcLinkId", "{/vpcLinkId}")],
        ..VPC_LINK
    },
];

/// A mapping is addressed by its path, which another API on a shared domain can take over.
struct BasePathMapping;

impl BasePathMapping {
    async fn is_taken_over(step: &Step<'_>) -> Result<bool> {
        let current = text(&step.call(step.bare_request("GetBasePathMapping")).await?["restApiId"]);
        Ok(step.old.iter().chain([&step.properties]).all(|properties| text(&properties["RestApiId"]) != current))
    }
}

#[tonic::async_trait]
impl Lifecycle for BasePathMapping {
    async fn update(&self, step: &Step<'_>, physical: &mut Physical) -> Result<()> {
        if Self::is_taken_over(step).await? {
            return Err(StepError::new("The base path now maps to another API; remove the resource from the template"));
        }
        Standard.update(step, physical).await
    }

    async fn delete(&self, step: &Step<'_>, physical: &Physical) -> Result<()> {
        if Self::is_taken_over(step).await? { Ok(()) } else { Standard.delete(step, physical).await }
    }
}
