//! Health of the targets of VPC links: which data node probes which of them, and what all data nodes are told.
//!
//! Data nodes call once a second, on the connection on which they share limits, and both sides say all that counts: there is no
//! session, no order of messages and nothing that another leader would have to be handed. That is more bytes than news of
//! changes would be, some hundred for each target and second, and right whatever gets lost.
//!
//! Promise: a target has one data node that probes it; where that is not heard for [`SILENCE_MAX`](crate::attendance), another one does. While
//! nobody leads, or who does has not heard all yet, data nodes go on with what they know, for a minute. One that is cut
//! off probes on for as long, beside the one that took over: a few probes too many harm nobody. A data node of an earlier
//! release does not call, and is given nothing to probe; a control node of one does not know the call, which is as if nobody led.
//! Absent: anything replicated; a second opinion: what one data node cannot reach is unhealthy for all, unless it is all of a link.

mod term;

use std::{fmt, time::Instant};

use prost::Message as _;
use sluice_identity::Peer;
use sluice_model::limits::CHECKED_TARGETS_MAX;
use sluice_proto::{
    admin::TargetHealthLine,
    health::{ReportReply, ReportRequest},
    model::VpcLink,
    raft::Table,
};
use sluice_raft::Raft;
use sluice_rpc::health::health_server;
use sluice_state::{Tables, View};
use tonic::{Request, Response, Status};
use tracing::warn;

use self::term::{Prober, Term};
use crate::{directory::DirectoryServer, led::Led, source::Source};

/// Hears data nodes where the cluster is led. Clones share what they know.
#[derive(Clone)]
pub struct HealthServer<S: Source = Raft> {
    source: S,
    term: Led<Term>,
    directory: Option<DirectoryServer<S>>,
}

impl<S: Source> fmt::Debug for HealthServer<S> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("HealthServer").field("raft_id", &self.source.raft_id()).finish_non_exhaustive()
    }
}

impl<S: Source> HealthServer<S> {
    /// One that knows nothing yet.
    pub fn new(source: S) -> Self {
        Self { source, term: Led::default(), directory: None }
    }

    /// Exempts the edge nodes in `directory` from probing: a target that a distant node cannot reach would be unhealthy for all.
    #[must_use]
    pub fn with_directory(self, directory: DirectoryServer<S>) -> Self {
        Self { directory: Some(directory), ..self }
    }

    /// What is known of the targets of a link, a line for each address; where this node does not lead, nothing is.
    pub fn targets_of(&self, vpc_link_id: &str) -> Vec<TargetHealthLine> {
        self.in_term(|term| term.lines(vpc_link_id)).unwrap_or_default()
    }

    /// The service for the port that data nodes call.
    pub fn into_service(self) -> health_server::HealthServer<Self> {
        health_server::HealthServer::new(self)
    }

    /// Asks the present term, which knows the links as they are now; `None` where this node does not lead for sure.
    fn in_term<T>(&self, ask: impl FnOnce(&mut Term) -> T) -> Option<T> {
        self.term.ask(&self.source, Term::begin, |term| {
            // Not before the term: who waited longest for it would bring back the links of then.
            let view = self.source.view();
            let revision = view.revision();
            if term.revision.as_ref() != Some(&revision) {
                term.links_are(revision, checked_links(&view));
            }
            ask(term)
        })
    }
}

#[tonic::async_trait]
impl<S: Source> health_server::Health for HealthServer<S> {
    async fn report(&self, request: Request<ReportRequest>) -> Result<Response<ReportReply>, Status> {
        let node_id = Peer::data_node(&request)?;
        let request = request.into_inner();
        let is_edge = self.directory.as_ref().is_some_and(|directory| directory.is_edge(&node_id));
        let prober = if is_edge { Prober::Edge } else { Prober::Regional };
        let told = self.in_term(|term| term.report_from(prober, Instant::now(), &node_id, request)).flatten();
        Ok(Response::new(ReportReply { told }))
    }
}

/// The links that have a health check.
fn checked_links<T: Tables>(view: &View<T>) -> Vec<VpcLink> {
    let rows = view.list::<&str>(Table::VpcLink, &[], None, usize::MAX - 1).items;
    let links = rows.iter().filter_map(|(_, stored)| VpcLink::decode(&*stored.bytes).ok());
    let mut links: Vec<_> = links.filter(|link| link.health_check.is_some()).collect();
    let mut targets = 0;
    links.retain(|link| {
        targets += link.target_arns.len();
        targets <= CHECKED_TARGETS_MAX
    });
    if targets > CHECKED_TARGETS_MAX {
        warn!(targets, probed = CHECKED_TARGETS_MAX, "too many VPC link targets: some are not health-checked");
    }
    links
}
