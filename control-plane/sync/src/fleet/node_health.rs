//! Reads a data node's health from its heartbeat.

use std::time::{SystemTime, UNIX_EPOCH};

use sluice_model::event_source;
use sluice_model::function::{FUNCTIONS_WITH_EVENTS_MAX, qualifier_settings::PROVISIONING_REPORTS_MAX};
use sluice_proto::{admin::NodeHealth, sync::Beat};

/// The maximum length of each error message in a data node's health status, so that the status of all nodes fits in one gRPC message.
const TEXT_BYTES_MAX: usize = 200;
const BREAKERS_MAX: usize = 32;
const PEERS_MAX: usize = 32;
const RUNTIMES_MAX: usize = 32;
const RUNTIME_BYTES_MAX: usize = 24;
const EVENT_SOURCE_ERRORS_MAX: usize = event_source::REPORTED_ERRORS_MAX;
/// An event source's error includes two names and the service's own message.
const EVENT_SOURCE_ERROR_BYTES_MAX: usize = 500;
/// The threshold for reporting a change in a data node's clock offset to the leader. Smaller changes may only be network delay.
const JITTER_SECONDS: u64 = 5;

/// Extracts a data node's health status from its heartbeat, and computes the offset of its clock from `now`.
pub(super) fn from_beat(beat: &Beat, previous: Option<&NodeHealth>, now: SystemTime) -> Option<NodeHealth> {
    let mut health = beat.health.clone()?;
    health.open_breakers.truncate(BREAKERS_MAX);
    health.peers.truncate(PEERS_MAX);
    health.peers.retain(|peer| peer.node_id.len() <= TEXT_BYTES_MAX);
    health.function_runtimes.take_if(|runtimes| runtimes.architecture.len() > RUNTIME_BYTES_MAX);
    for ids in
        health.function_runtimes.iter_mut().flat_map(|runtimes| [&mut runtimes.installed, &mut runtimes.defaults])
    {
        ids.retain(|id| id.len() <= RUNTIME_BYTES_MAX);
        ids.truncate(RUNTIMES_MAX);
    }
    health.functions_with_events.truncate(FUNCTIONS_WITH_EVENTS_MAX);
    health.provisioning.truncate(PROVISIONING_REPORTS_MAX);
    for text in [
        &mut health.last_good_error,
        &mut health.function_code_error,
        &mut health.domain_error,
        &mut health.confinement_gaps,
        &mut health.function_runtime_error,
    ]
    .into_iter()
    .chain(health.open_breakers.iter_mut())
    .chain(health.functions_with_events.iter_mut())
    .chain(
        health
            .provisioning
            .iter_mut()
            .flat_map(|entry| [&mut entry.function_name, &mut entry.version, &mut entry.error]),
    ) {
        text.truncate((0..=TEXT_BYTES_MAX).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0));
    }
    health.event_source_errors.truncate(EVENT_SOURCE_ERRORS_MAX);
    health.delivery_errors.truncate(EVENT_SOURCE_ERRORS_MAX);
    for text in health.event_source_errors.iter_mut().chain(&mut health.delivery_errors) {
        text.truncate((0..=EVENT_SOURCE_ERROR_BYTES_MAX).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0));
    }
    health.event_sources.truncate(event_source::REPORTS_MAX);
    for (index, text) in health.event_sources.iter_mut().filter_map(|report| report.error.as_mut()).enumerate() {
        let bytes_max = if index < EVENT_SOURCE_ERRORS_MAX { EVENT_SOURCE_ERROR_BYTES_MAX } else { 0 };
        text.truncate((0..=bytes_max).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0));
    }
    let now_seconds = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let measured = beat.time_seconds.wrapping_sub(now_seconds).cast_signed();
    let known = previous.map_or(0, |health| health.clock_offset_seconds);
    health.clock_offset_seconds = if measured.abs_diff(known) > JITTER_SECONDS { measured } else { known };
    Some(health)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_clock_offset_ignores_jitter_and_follows_steps() {
        let now = UNIX_EPOCH + Duration::from_secs(1_000);
        let mut health = None;
        for (time_seconds, expected) in [(998, 0), (1_400, 400), (1_399, 400), (100, -900), (1_000, 0)] {
            let beat = Beat { health: Some(NodeHealth::default()), time_seconds, ..Beat::default() };
            health = from_beat(&beat, health.as_ref(), now);
            assert_eq!(health.as_ref().unwrap().clock_offset_seconds, expected);
        }
        assert_eq!(from_beat(&Beat::default(), None, now), None, "older releases send no clock");
    }
}
