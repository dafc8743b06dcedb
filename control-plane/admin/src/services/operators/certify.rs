//! Certificates of operators.

use std::time::{Duration, SystemTime};

use sluice_identity::BOOTSTRAP;
use sluice_plan::error::{AdminError, Reason};
use sluice_proto::{
    admin::{CertifyOperatorReply, CertifyOperatorRequest},
    raft::{ChangeOperator, Command, OperatorCertificate, command},
};

use super::{create::ttl_ms, line};
use crate::{access::call::Call, node::replica::Replica, proposal::propose::here, services::admin::Admin};

const TTL_DEFAULT: Duration = Duration::from_secs(90 * 86_400);
const TTL_MAX: Duration = Duration::from_secs(366 * 86_400);

/// Issues a certificate for the operator's own key. A retry issues another, and the latest one is valid.
pub(super) async fn certify<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    message: CertifyOperatorRequest,
) -> Result<CertifyOperatorReply, AdminError> {
    let ttl_ms = ttl_ms(message.ttl_seconds.unwrap_or(TTL_DEFAULT.as_secs()), TTL_MAX)?;
    if message.name == BOOTSTRAP {
        let text = "`bootstrap` is the admin token created with the cluster, not an operator account, and cannot have \
                    a certificate";
        return Err(AdminError::invalid("name", text, "create an operator with `sluice operator create`"));
    }
    let (cluster, expires_ms) = {
        let view = admin.replica.view();
        let missing = || AdminError::not_found(format!("operator {} does not exist", message.name));
        let operator = view.operator(&message.name).ok_or_else(missing)?;
        let until_ms = admin.replica.clock_ms() + ttl_ms;
        // The certificate must not outlive the operator.
        let until_ms = if operator.expires_ms == 0 { until_ms } else { until_ms.min(operator.expires_ms) };
        (view.cluster().unwrap_or_default(), until_ms)
    };
    if cluster.plaintext {
        let text = "this cluster does not use TLS, so it neither issues certificates nor authenticates operators";
        return Err(AdminError::new(Reason::Invalid, text));
    }
    let signed = {
        let authority = admin.secrets.authority(&cluster)?;
        let until = SystemTime::UNIX_EPOCH + Duration::from_millis(expires_ms);
        authority
            .valid_from(SystemTime::UNIX_EPOCH + Duration::from_millis(admin.replica.settled_ms()))
            .sign_operator(&message.csr_pem, &message.name, until)
            .map_err(|failure| AdminError::invalid("csrPem", failure.to_string(), ""))?
    };
    // Without a request id: a repetition has a certificate of its own.
    let command = ChangeOperator {
        stamp: Some(call.stamp(admin.replica.now_ms(), None)),
        name: message.name.clone(),
        token_hash: None,
        certificate: Some(OperatorCertificate { serial: signed.serial, expires_ms }),
        team_id: String::new(),
    };
    here(&admin.replica, Command { kind: Some(command::Kind::ChangeOperator(command)) }, call.deadline).await?;
    let operator = admin.replica.view().operator(&message.name).map(line);
    Ok(CertifyOperatorReply { operator, certificate_pem: signed.pem, ca_certificate_pem: cluster.ca_certificate_pem })
}
