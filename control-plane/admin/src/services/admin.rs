//! State that all services share.

use std::{sync::Arc, time::Duration};

use prost::Message;
use sluice_identity::roles::STALE_METADATA;
use sluice_proto::{model::Revision, raft::RequestId};
use tokio_util::task::TaskTracker;
use tonic::Response;

use crate::{
    access::call::Call,
    error::Refused,
    node::{replica::Replica, sessions::Sessions},
    planning::plan::Tools,
    proposal::apply_lock::Turns,
    services::{alarms::AlarmProgress, cluster::Strangers, import_limit::Imports, key_rotation::Progress},
};

/// The services of one node: one value implements them all, so that each noun's file holds only its own.
#[derive(Clone)]
pub(crate) struct Admin<R> {
    pub(crate) replica: R,
    pub(crate) tools: Arc<Tools>,
    pub(crate) sessions: Arc<dyn Sessions>,
    pub(crate) alarm_progress: Arc<dyn AlarmProgress>,
    pub(crate) imports: Imports,
    /// What goes on when its caller has hung up: a node that stops waits for it.
    pub(crate) tasks: TaskTracker,
    pub(crate) about: Arc<About>,
    pub(crate) rotation: Arc<Progress>,
    pub(crate) strangers: Strangers,
    pub(crate) turns: Turns,
}

/// What a node says of itself.
#[derive(Debug, Clone, Default)]
pub(crate) struct About {
    pub(crate) node_id: String,
    /// How long a certificate is good that this node signs.
    pub(crate) certificate_lifetime: Duration,
}

impl<R: Replica> Admin<R> {
    /// The revision of `number` in the cluster's present generation.
    pub(crate) fn revision(&self, number: u64) -> Revision {
        Revision { generation: self.replica.view().revision().generation.to_string(), number }
    }

    /// What the log and the state know the request `message` of `call` by; `id` is the caller's.
    ///
    /// # Errors
    /// As of `Call::request_id` and `Secrets::request_hash`.
    pub(crate) fn request_id(&self, call: &Call, id: &[u8], message: &impl Message) -> Result<RequestId, Refused> {
        self.request_id_of(call, id, &message.encode_to_vec())
    }

    /// As [`Admin::request_id`], of what was received.
    pub(crate) fn request_id_of(&self, call: &Call, id: &[u8], received: &[u8]) -> Result<RequestId, Refused> {
        let hash = self.tools.secrets.request_hash(&self.replica.view(), received)?;
        Ok(RequestId { id: call.request_id(id)?.into(), hash: hash.to_vec().into() })
    }

    /// The answer to a read at revision `number`; one that was asked for `stale` says whose knowledge it is.
    pub(crate) fn answer<T>(&self, stale: bool, number: u64, reply: T) -> Response<T> {
        let mut response = Response::new(reply);
        let mark = format!("{} {number}", self.about.node_id).parse();
        // Ids of nodes are made by the cluster, of letters and digits.
        if let (true, Ok(mark)) = (stale, mark) {
            response.metadata_mut().insert(STALE_METADATA, mark);
        }
        response
    }
}
