//! Looks up the records of rejected and failed requests for `sluice logs request` and `sluice logs errors`.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use sluice_model::error_report::{GROUPS_MAX, merge};
use sluice_pipeline::{FailedRequestRecord, FailureGroup};
use sluice_proto::admin::{ErrorGroup, ErrorQuery, ErrorReport, RequestStory};

use crate::traffic::Shared;

/// The record of the request with this ID, if a core still has it.
pub(crate) fn find(shared: &Shared, request_id: &str) -> Option<RequestStory> {
    shared.stories.iter().find_map(|core| core.find(request_id)).map(to_proto)
}

/// Merges the matching error groups of all cores.
pub(crate) fn report(shared: &Shared, query: &ErrorQuery) -> ErrorReport {
    let filter = query.filter.clone().unwrap_or_default();
    let range = filter.from_ms..filter.to_ms.unwrap_or(u64::MAX);
    let statuses = filter.status_min..=filter.status_max.unwrap_or(u32::MAX);
    let api_ids: BTreeSet<&str> = query.api_ids.iter().map(String::as_str).collect();
    let matches = |group: &ErrorGroup| {
        let names =
            [(&filter.stage, &group.stage), (&filter.resource, &group.resource), (&filter.method, &group.method)];
        (query.all_apis || api_ids.contains(group.api_id.as_str()))
            && statuses.contains(&group.status)
            && names.iter().all(|(expected, actual)| expected.is_empty() || expected == actual)
    };
    let groups = shared.stories.iter().flat_map(|core| core.groups(&range));
    merge(groups.filter_map(group_to_proto).filter(matches), GROUPS_MAX)
}

fn group_to_proto((group, count): (FailureGroup, u64)) -> Option<ErrorGroup> {
    let samples: Vec<_> = group.samples.into_iter().map(to_proto).collect();
    let newest = samples.first()?;
    Some(ErrorGroup {
        api_id: newest.api_id.clone(),
        stage: newest.stage_name.clone(),
        resource: group.resource,
        method: group.method.to_owned(),
        status: newest.status,
        phase: newest.phase.clone(),
        reason_pattern: group.reason_pattern,
        count,
        first_seen_ms: group.first_seen_ms,
        samples,
    })
}

fn to_proto(story: FailedRequestRecord) -> RequestStory {
    let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    let answered = story.answered.duration_since(UNIX_EPOCH).unwrap_or_default();
    let (api_id, stage_name) = story.stage.unzip();
    RequestStory {
        request_id: story.request_id,
        node_id: String::new(),
        timestamp: micros(answered) / 1_000,
        client: story.client.to_string(),
        http_method: story.method,
        host: story.host,
        path: story.path,
        api_id: api_id.as_deref().unwrap_or_default().to_owned(),
        stage_name: stage_name.as_deref().unwrap_or_default().to_owned(),
        status: story.status.map_or(0, u32::from),
        phase: story.phase.to_owned(),
        reason: story.reason,
        latency_us: micros(story.within),
        authorizer_latency_us: story.authorized_within.map(micros),
        integration_latency_us: story.integrated_within.map(micros),
    }
}
