//! Prints an object with the stack that owns it.

use serde_json::{Value, json};
use sluice_proto::{admin::FindStackOwnerRequest, model::Ref};
use sluice_rpc::admin::stacks_client::StacksClient;

use super::session::Session;

impl Session {
    /// Prints `value`, with the member `stack` if a stack created the object `reference`.
    pub(crate) async fn show_with_owner(&self, reference: Ref, mut value: Value) {
        let message = FindStackOwnerRequest { r#ref: Some(reference) };
        let send = async |channel, request| StacksClient::new(channel).find_owner(request).await;
        // A stale read must not wait for a leader. Errors are ignored, because older releases lack the service.
        if !self.freshness.stale
            && let Ok(owner) = self.client.read(self.timeout, message, send).await
            && !owner.stack_id.is_empty()
        {
            value["stack"] = json!({"name": owner.stack_name, "logicalId": owner.logical_id});
        }
        self.show(&value);
    }
}
