//! Records that an update has changed an API's `ApiEndpoint`, which never changes on AWS.
//!
//! A property retains a whole address if a new one would replace its resource. A part of an address, as from `Fn::Split`, cannot be
//! recognized, so the runner rejects a replacement that loses data in such an update.

use serde_json::{Value, json};
use sluice_model::level;

use crate::stacks::{context::Context, resource_type::Physical};

const ATTRIBUTE: &str = "ApiEndpoint";
/// Level 6. The key in a resource's state for the last update that changed the attribute, and the value before it.
const MOVED: &str = "endpointMoved";

/// Returns whether the update in `epoch` has changed the resource's endpoint.
pub(in crate::stacks) fn has_moved(physical: &Physical, epoch: u64) -> bool {
    physical.state[MOVED]["epoch"] == epoch
}

pub(in crate::stacks::resources) fn current(physical: &Physical) -> Option<Value> {
    physical.attributes.get(ATTRIBUTE).cloned()
}

/// Compares the attribute with its `former` value. A rollback restores it, so that the next update notices the change again.
pub(in crate::stacks::resources) fn track(context: &Context, physical: &mut Physical, former: Value) {
    let is_recorded = has_moved(physical, context.epoch());
    if context.is_rollback() {
        let original = if is_recorded { physical.state[MOVED]["from"].clone() } else { former };
        physical.attributes.insert(ATTRIBUTE.to_owned(), original);
    } else if !is_recorded && physical.attributes[ATTRIBUTE] != former && context.has_level(level::SIXTH) {
        physical.state[MOVED] = json!({"epoch": context.epoch(), "from": former});
    }
}
