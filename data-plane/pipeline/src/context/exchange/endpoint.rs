//! Access to a request's TLS session, custom domain, team and certificates.

use std::sync::Arc;

use sluice_compile::{CompiledCertificate, CompiledTeam, EndpointVariable};
use sluice_model::domain::TlsVersion;

use super::Exchange;
use crate::context::domain::DomainRequest;
use crate::request::connection::Connection;
use crate::request::tls::CertificateDetails;

impl Exchange {
    #[inline]
    pub(crate) fn set_connection(&mut self, connection: &Connection) {
        self.cipher_suite = connection.tls.as_ref().map(|session| session.cipher_suite);
    }

    pub(crate) fn set_domain(&mut self, domain: DomainRequest) {
        self.extras.get_or_insert_default().domain = Some(domain);
    }

    #[inline]
    pub(crate) fn domain(&self) -> Option<&DomainRequest> {
        self.extras.as_ref()?.domain.as_ref()
    }

    /// Returns the verified client certificate, if the request's custom domain uses mutual TLS.
    pub(crate) fn client_certificate(&self) -> Option<&CertificateDetails> {
        Some(self.domain()?.client.as_ref()?.details())
    }

    /// Returns the team that owns the request's API.
    #[inline]
    pub(crate) fn team(&self) -> Option<&CompiledTeam> {
        self.stage_state.as_ref()?.team.as_deref()
    }

    /// The owner of the API, once the request has matched a stage.
    pub(crate) fn owner(&self) -> Option<&sluice_model::owner::OwnerId> {
        self.stage_state.as_ref().map(|stage_state| &stage_state.owner_id)
    }

    /// The certificate that the stage presents to its backends.
    pub(crate) fn backend_certificate(&self) -> Option<&Arc<CompiledCertificate>> {
        self.stage_state.as_ref()?.backend_certificate.as_ref()
    }

    /// Returns the value of a `$context` variable that describes the client's connection, such as its TLS version.
    pub(crate) fn endpoint_variable(&self, variable: EndpointVariable) -> Option<&str> {
        Some(match variable {
            EndpointVariable::TlsVersion => match self.cipher_suite?.version() {
                TlsVersion::Tls12 => "TLSv1.2",
                TlsVersion::Tls13 => "TLSv1.3",
            },
            EndpointVariable::CipherSuite => self.cipher_suite?.iana_name()?,
            EndpointVariable::BasePathMatched => self.domain()?.base_path()?,
            EndpointVariable::RoutingRuleIdMatched => self.domain()?.rule_id()?,
            EndpointVariable::ClientCertPem => &self.client_certificate()?.pem,
            EndpointVariable::SubjectDn => &self.client_certificate()?.subject,
            EndpointVariable::IssuerDn => &self.client_certificate()?.issuer,
            EndpointVariable::SerialNumber => &self.client_certificate()?.serial_number,
            EndpointVariable::NotBefore => &self.client_certificate()?.not_before,
            EndpointVariable::NotAfter => &self.client_certificate()?.not_after,
        })
    }
}
