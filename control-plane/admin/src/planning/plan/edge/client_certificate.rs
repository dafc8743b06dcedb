//! The certificates that stages present to their backends.

use sluice_proto::{model::ClientCertificate, raft::Table};
use sluice_state::Tables;
use sluice_x509::{KeyPairPem, Purpose};

use super::pem::{PemFields, plain_key};
use crate::{
    document::read,
    error::Refused,
    planning::{
        plan::{Planned, Planner, checked, planned, seconds},
        protocol::reject,
    },
};

const FIELDS: PemFields = PemFields { certificate: "pemEncodedCertificate", chain: "pemEncodedCertificate" };

impl<T: Tables> Planner<'_, T> {
    /// Creates or replaces a client certificate. Without PEM, a new one is generated and an existing one retains its own.
    pub(crate) fn put_client_certificate(
        &mut self,
        mut client: ClientCertificate,
        expected: Option<u64>,
    ) -> Result<Planned, Refused> {
        if client.id.is_empty() {
            let view = &self.view;
            client.id = self.ids.short(|id| read::exists(view, Table::ClientCertificate, &[id.to_owned()]));
        }
        self.leveled(&mut client)?;
        let mut warnings = checked(&client)?;
        let (found, expected) = self.present(&client, expected)?;
        let before = found.map(|found| found.document).unwrap_or_default();
        let (key, now) = (self.tools.secrets.credentials(&self.view)?, seconds(self.now_ms));
        let pair = match client.pem_encoded_certificate.as_ref().or(before.pem_encoded_certificate.as_ref()) {
            None if client.private_key.is_none() => KeyPairPem::generate_client(&client.id, now),
            pem => {
                let pem = pem.map_or("", String::as_str);
                let open = |sealed| {
                    key.client_certificate_key(&ClientCertificate { private_key: Some(sealed), ..Default::default() })
                };
                let private_key = plain_key(pem, client.private_key.as_ref(), before.private_key.as_ref(), open)?;
                KeyPairPem::parse(pem, "", &private_key, Purpose::Client)
            }
        };
        let pair = pair.map_err(|problem| FIELDS.error(problem))?;
        client.pem_encoded_certificate = Some(format!("{}{}", pair.certificate, pair.chain));
        if client.pem_encoded_certificate != before.pem_encoded_certificate {
            pair.check_validity(now).map_err(|problem| FIELDS.error(problem))?;
            warnings.extend(pair.warnings.into_iter().map(|problem| FIELDS.warning(problem)));
        }
        client.private_key = Some(pair.private_key);
        client.created_date = before.created_date.or(Some(now));
        client.expiration_date = Some(pair.info.not_after);
        reject(key.seal_client_certificate(&mut client).into_messages())?;
        let rows = vec![self.row(&client, Vec::new(), expected)?];
        Ok(Planned { warnings, ..planned(client, rows) })
    }
}
