//! A question for every data node.
//!
//! Promise: a data node that does not answer is named, and keeps nobody from the answers of the others.

use futures_util::{StreamExt as _, stream};
use sluice_proto::sync::{Test, Tested};

use super::run_on_data_node;
use crate::{access::call::Call, node::replica::Replica, services::admin::Admin};

/// Data nodes that are asked at once.
const ASKED_MAX: usize = 32;

/// What data nodes have answered.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// Each with the id of its node.
    pub(crate) given: Vec<(String, Tested)>,
    /// Ids of those that have not, in order.
    pub(crate) missing: Vec<String>,
}

/// Asks all that are connected to some control node.
pub(crate) async fn ask_everywhere<R: Replica>(admin: &Admin<R>, call: &Call, question: &Test) -> Answers {
    let nodes = admin.sessions.nodes().into_iter().filter(|node| node.role == "data" && node.state != "gone");
    let asked = nodes.map(|node| {
        let test = Test { node_id: node.id.clone(), ..question.clone() };
        async move { (node.id, run_on_data_node(admin, call, test).await) }
    });
    let mut answers = Answers::default();
    let mut coming = stream::iter(asked).buffer_unordered(ASKED_MAX);
    while let Some((node_id, answer)) = coming.next().await {
        match answer {
            Ok(tested) if tested.diagnostics.is_empty() => answers.given.push((node_id, tested)),
            Ok(_) | Err(_) => answers.missing.push(node_id),
        }
    }
    answers.missing.sort_unstable();
    answers
}
