//! Tests of methods: requests that a data node sends apart from what it serves.
//!
//! Promise: a test runs on one data node that streams from here, once, or on none. Absent: what is tested, and data nodes of other
//! control nodes (`sluice-admin`).

use sluice_model::Diagnostic;
use sluice_proto::sync::{Test, Tested};
use tokio::sync::{mpsc, oneshot};

use super::Fleet;
use crate::source::Source;

/// Tests that wait for one data node.
pub(super) const ASKED_MAX: usize = 4;

/// A test on its way to a data node, and who waits for what comes of it.
pub(crate) type Asked = (Test, oneshot::Sender<Tested>);

/// The tests of one data node, in their order.
pub(crate) type Tests = mpsc::Receiver<Asked>;

impl<S: Source> Fleet<S> {
    /// Has a data node that streams from this node run a test, the one that it names or any; `None` when there is none that does.
    ///
    /// Cancellation: a test that was sent is run to its end.
    pub async fn test(&self, test: Test) -> Option<Tested> {
        let way = self.inner.own.tester(&test.node_id)?;
        let (reply, answer) = oneshot::channel();
        way.send((test, reply)).await.ok()?;
        Some(answer.await.unwrap_or_else(|_| lost()))
    }
}

/// What comes of a test whose data node has gone.
fn lost() -> Tested {
    let message = "the data node that ran the test disconnected; the backend may have been called";
    Tested { diagnostics: vec![Diagnostic::error("outcome-unknown", "", message).into()], ..Tested::default() }
}
