//! Asks every store for its status.

use std::collections::BTreeSet;

use futures_util::future::{join_all, try_join_all};
use sluice_proto::telemetry::{GetStoreStatusRequest, Ledger, SetLedgerRequest, StoreIdentity};
use tonic::{Code, Request, Status};

use super::ledger::{self, Presence};
use crate::querier::StoreClient;

/// A store that has responded.
pub(super) struct PresentStore {
    pub(super) client: StoreClient,
    pub(super) identity: StoreIdentity,
    pub(super) is_leaving: bool,
    pub(super) is_disk_full: bool,
    ledger: Option<Ledger>,
    leaving_period: u64,
}

/// No survey is possible, because a control node runs a release that cannot copy records.
pub(super) struct OlderReleaseError {
    /// The nodes whose stores do not respond.
    pub(super) absent: BTreeSet<String>,
}

/// The status of all stores at one time.
pub(super) struct Survey {
    pub(super) stores: Vec<PresentStore>,
    pub(super) presence: Presence,
}

impl Survey {
    /// Asks all stores, and makes those of the `leaving` nodes reject reports.
    pub(super) async fn take(
        clients: Vec<StoreClient>,
        cluster_id: &str,
        leaving: &BTreeSet<String>,
    ) -> Result<Self, OlderReleaseError> {
        let calls = clients.iter().map(|client| {
            let is_leaving = leaving.contains(&client.node_id);
            client
                .service
                .get_status(Request::new(GetStoreStatusRequest { cluster_id: cluster_id.to_owned(), is_leaving }))
        });
        let responses = join_all(calls).await;
        let mut survey = Self { stores: Vec::new(), presence: Presence::default() };
        let mut has_older_release = false;
        let mut absent = BTreeSet::new();
        for (client, response) in clients.into_iter().zip(responses) {
            survey.presence.members.insert(client.node_id.clone());
            let reply = match response {
                Ok(reply) => reply.into_inner(),
                Err(status) if status.code() == Code::Unimplemented => {
                    has_older_release = true;
                    continue;
                }
                Err(_) => {
                    absent.insert(client.node_id);
                    continue;
                }
            };
            let status = reply.status.unwrap_or_default();
            // A member's address can belong to its successor, and a removed node stays a member for a moment.
            let Some(identity) = status.identity.filter(|identity| identity.node_id == client.node_id) else {
                continue;
            };
            let is_leaving = leaving.contains(&client.node_id);
            survey.presence.present.push(identity.clone());
            if !is_leaving {
                survey.presence.staying.push(identity.clone());
            }
            survey.stores.push(PresentStore {
                client,
                identity,
                is_leaving,
                is_disk_full: reply.is_disk_full,
                ledger: status.ledger,
                leaving_period: if is_leaving { reply.leaving_period } else { 0 },
            });
        }
        if has_older_release { Err(OlderReleaseError { absent }) } else { Ok(survey) }
    }

    pub(super) fn ledger(&self) -> Option<&Ledger> {
        ledger::newest(self.stores.iter().filter_map(|store| store.ledger.as_ref()))
    }

    /// Returns whether a pass that began with this survey is still valid at the time of the `later` one.
    pub(super) fn still_holds(&self, later: &Self) -> bool {
        // A node that joins meanwhile has nothing to copy. The next pass includes it.
        self.stores.iter().all(|store| {
            let now = later.stores.iter().find(|other| other.identity == store.identity);
            now.is_some_and(|now| now.is_leaving == store.is_leaving && now.leaving_period == store.leaving_period)
        })
    }

    /// Writes `ledger` to the staying stores that have another one.
    pub(super) async fn publish(&self, ledger: &Ledger, cluster_id: &str) -> Result<(), Status> {
        let outdated = self.stores.iter().filter(|store| !store.is_leaving && store.ledger.as_ref() != Some(ledger));
        let request = SetLedgerRequest { cluster_id: cluster_id.to_owned(), ledger: Some(ledger.clone()) };
        try_join_all(outdated.map(|store| store.client.service.set_ledger(Request::new(request.clone())))).await?;
        Ok(())
    }
}
