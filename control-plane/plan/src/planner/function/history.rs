//! The internal fields in which the leader records a function's past. A client's values for them do not count.

use sluice_proto::model::Function;

pub(super) fn clear(function: &mut Function) {
    function.incarnation = 0;
}

pub(super) fn record(function: &mut Function, before: Option<&Function>, now_ms: u64) {
    function.incarnation = before.map_or(now_ms, |before| before.incarnation);
}
