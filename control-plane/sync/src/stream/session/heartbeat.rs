//! Sends and receives the heartbeats of a stream.

use std::time::SystemTime;

use sluice_model::Revision;
use sluice_proto::sync::{Beat, Contacts, FromData, from_control};
use tokio_stream::Stream;
use tonic::Status;
use tracing::warn;

use super::{EndReason, Session, TableDigests};
use crate::{source::Source, stream::contacts::Ring};

impl<S, I> Session<'_, S, I>
where
    S: Source,
    I: Stream<Item = Result<FromData, Status>> + Send + Unpin,
{
    pub(super) async fn beat(&mut self) -> Result<(), EndReason> {
        let fleet = &self.shared.fleet;
        self.shared.deltas.forget_built(fleet.inner.timing.delta_retention);
        let beat = {
            let view = fleet.inner.source.view();
            // The node may have been removed since its stream was authorized.
            if view.is_removed(&self.caller.node_id) {
                return Err(sluice_identity::removed(&self.caller.node_id).into());
            }
            Beat {
                revision: Some(view.revision().into()),
                digest: view.digest().to_bytes().to_vec().into(),
                confirmation: Some(fleet.confirmation()),
                contacts: self.changed_contacts(),
                ..Beat::default()
            }
        };
        self.refresh_welcome().await?;
        self.send_message(from_control::Kind::Beat(beat)).await
    }

    fn changed_contacts(&mut self) -> Option<Contacts> {
        let inner = &self.shared.fleet.inner;
        let ring = self.shared.ring.get(inner.timing.heartbeat_interval, || {
            let view = inner.source.view();
            Ring::new(view.nodes(), view.removed_nodes())
        });
        let contacts = Some(ring.contacts_of(&self.caller.node_id));
        if contacts == self.contacts {
            return None;
        }
        self.contacts.clone_from(&contacts);
        contacts
    }

    /// Handles a data node's heartbeat. Fails if an older process runs with the same identity.
    pub(super) fn take_beat(&mut self, beat: &Beat) -> Result<(), EndReason> {
        let node_id = &self.caller.node_id;
        let contest = self.shared.fleet.contest_of(node_id);
        if let Some(contest) = contest.as_ref().filter(|contest| contest.duplicates.contains(&self.incarnation)) {
            warn!(node = node_id, "two processes have the identity of one data node; stopping the newer one");
            return Err(sluice_identity::duplicate(node_id, &contest.address).into());
        }
        self.registered.count_heartbeat(contest.is_some());
        self.registered.report_health(beat, SystemTime::now());
        self.compare(beat);
        Ok(())
    }

    /// Schedules a resync if the data node has the same revision as this node but a different digest.
    fn compare(&mut self, beat: &Beat) {
        let Some(theirs) = beat.revision.as_ref().map(Revision::from) else { return };
        let view = self.shared.fleet.inner.source.view();
        let is_settled = self.held.is_some() && self.in_flight.is_none() && !self.is_ahead;
        if is_settled && view.revision() == theirs && view.digest().to_bytes()[..] != beat.digest[..] {
            self.resync(
                "the data node's configuration checksum differs from this control node's",
                TableDigests::of(beat.revision.as_ref(), &beat.tables),
            );
        }
    }
}
