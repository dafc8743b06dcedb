//! The ACME challenges that data nodes respond to.

use std::{collections::BTreeMap, sync::Arc};

use prost::Message as _;
use sluice_model::acme::{HTTP_01, TLS_ALPN_01};
use sluice_proto::{
    model::{AcmeChallenge, Certificate},
    raft::Table,
};

use crate::input::rows::{RowChange, Rows};

/// The challenges of the orders in progress, by the key of the certificate's row.
#[derive(Debug, Clone, Default)]
pub struct AcmeChallenges(BTreeMap<Vec<u8>, Arc<[AcmeChallenge]>>);

impl AcmeChallenges {
    pub(crate) fn from_rows(rows: &dyn Rows) -> Self {
        Self(rows.rows(Table::Certificate).filter_map(|(key, row)| Some((key.to_vec(), challenges(row)?))).collect())
    }

    pub(crate) fn with_changes(&self, rows: &dyn Rows, changes: &[RowChange]) -> Self {
        let mut updated = self.0.clone();
        for change in changes.iter().filter(|change| change.table == Table::Certificate) {
            match rows.get(Table::Certificate, &change.key).and_then(challenges) {
                Some(challenges) => updated.insert(change.key.clone(), challenges),
                None => updated.remove(&change.key),
            };
        }
        Self(updated)
    }

    /// Returns whether no challenge is pending.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the key authorization of the HTTP-01 challenge with this token. It is public, so the host does not matter.
    pub fn http_01(&self, token: &str) -> Option<&str> {
        self.find(HTTP_01, |challenge| challenge.token == token)
    }

    /// Returns the key authorization of the TLS-ALPN-01 challenge for a TLS server name.
    pub fn tls_alpn_01(&self, server_name: &str) -> Option<&str> {
        self.find(TLS_ALPN_01, |challenge| challenge.domain_name.eq_ignore_ascii_case(server_name))
    }

    fn find(&self, kind: &str, matches: impl Fn(&AcmeChallenge) -> bool) -> Option<&str> {
        let mut all = self.0.values().flat_map(|challenges| challenges.iter());
        all.find(|challenge| challenge.r#type == kind && matches(challenge)).map(|found| &*found.key_authorization)
    }
}

fn challenges(row: &[u8]) -> Option<Arc<[AcmeChallenge]>> {
    let challenges = Certificate::decode(row).ok()?.acme_status?.order?.challenges;
    (!challenges.is_empty()).then(|| challenges.into())
}
