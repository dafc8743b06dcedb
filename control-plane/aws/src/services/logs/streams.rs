//! Maps log group names to the logs that Sluice records. A stage's log is one stream of its group, and a function has one for each
//! process.

use std::collections::{BTreeMap, BTreeSet};

use sluice_model::log_group::{
    EXECUTION_GROUP_PREFIX, FUNCTION_GROUP_PREFIX, access_group, execution_group, function_groups,
};
use sluice_model::owner::Owner;
use sluice_proto::{
    admin::GetRequest,
    model::{Function, Kind, LogGroup, Ownership, Ref, RestApi, Stage},
    telemetry::Log,
};
use tonic::Code;

use super::{errors::group_not_found, function_reader::has_function_events};
use crate::{
    client::{AdminClient, stored_name},
    error::Result,
};

/// A log stream.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stream {
    /// The access or execution log of a stage.
    Stage { log: Log, api_id: String, stage: String },
    /// The events that all processes of a function wrote to `group`.
    Function { name: String, group: String },
    /// The events that functions wrote to `group` before they were deleted, or moved to another group.
    DeletedFunctions { group: String },
}

impl Stream {
    pub(super) fn name(&self) -> String {
        match self {
            Self::Stage { log: Log::Access, api_id, stage } => format!("access/{api_id}/{stage}"),
            Self::Stage { log: Log::Execution, api_id, stage } => format!("execution/{api_id}/{stage}"),
            Self::Function { name, .. } => format!("function/{name}"),
            Self::DeletedFunctions { .. } => String::new(),
        }
    }
}

/// Selects streams by name.
#[derive(Debug, Clone)]
pub(super) enum StreamFilter {
    All,
    Names(Vec<String>),
    Prefix(String),
}

impl StreamFilter {
    pub(super) fn from_prefix(prefix: Option<String>) -> Self {
        prefix.filter(|prefix| !prefix.is_empty()).map_or(Self::All, Self::Prefix)
    }

    /// Returns texts of which every selected name starts with one, or none if all names are selected.
    pub(super) fn prefixes(&self) -> Vec<String> {
        match self {
            Self::All => Vec::new(),
            Self::Names(names) => names.clone(),
            Self::Prefix(prefix) => vec![prefix.clone()],
        }
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Names(names) => names.iter().any(|other| other == name),
            Self::Prefix(prefix) => name.starts_with(prefix),
        }
    }
}

/// A group that exists because a stage or function logs to it.
#[derive(Debug, Default)]
pub(super) struct ImplicitGroup {
    pub(super) streams: BTreeSet<Stream>,
    /// The group's creation time in Unix milliseconds: the earliest timestamp of the stages and functions that log to it.
    pub(super) creation_time: Option<i64>,
}

/// Returns the groups that stages and functions log to, by name.
pub(super) async fn implicit_groups(admin: &AdminClient) -> Result<BTreeMap<String, ImplicitGroup>> {
    let mut groups = BTreeMap::<String, ImplicitGroup>::new();
    let mut add = |name: String, stream: Stream, time_ms: Option<i64>| {
        let group = groups.entry(name).or_default();
        group.streams.insert(stream);
        group.creation_time = group.creation_time.into_iter().chain(time_ms).min();
    };
    for api in admin.list::<RestApi>(&[]).await? {
        let stages = match admin.list::<Stage>(&[&api.id]).await {
            Err(error) if error.is(Code::NotFound) => continue,
            result => result?,
        };
        for stage in stages {
            let time_ms = stage.created_date.map(|seconds| seconds.saturating_mul(1_000));
            let stream = |log| Stream::Stage { log, api_id: api.id.clone(), stage: stage.stage_name.clone() };
            if let Some(name) = access_group(&stage) {
                add(name.to_owned(), stream(Log::Access), time_ms);
            }
            let settings = stage.method_settings.values().chain(stage.route_settings.values());
            let mut levels = settings.filter_map(|setting| setting.logging_level.as_deref());
            if levels.any(|level| level != "OFF") {
                add(execution_group(&api, &stage.stage_name), stream(Log::Execution), time_ms);
            }
        }
    }
    for function in admin.list::<Function>(&[]).await?.into_iter().filter(|function| function.code.is_some()) {
        for group in function_groups(&function) {
            let stream = Stream::Function { name: function.function_name.clone(), group: group.clone() };
            add(group, stream, function.last_modified);
        }
    }
    Ok(groups)
}

/// Returns the ownership of an object, if it exists. For a team's member, who sees no other owner's writers, it is always empty.
async fn stored_ownership(admin: &AdminClient, kind: Kind, id: String) -> Result<Option<Ownership>> {
    let request = GetRequest { r#ref: Some(Ref { kind: kind.into(), ids: vec![id] }), ..GetRequest::default() };
    let reply = match admin.config().get(request).await {
        Err(status) if status.code() == Code::NotFound => return Ok(None),
        result => result?.into_inner(),
    };
    Ok(Some(Ownership { team: reply.team, shared_with: reply.shared_with, ..Ownership::default() }))
}

/// Removes the streams of owners that may not use `group`. They can have chosen its name before the group was created.
async fn permitted_streams(
    admin: &AdminClient,
    streams: BTreeSet<Stream>,
    group: &Ownership,
) -> Result<BTreeSet<Stream>> {
    let mut permitted = BTreeSet::new();
    for stream in streams {
        let writer = match &stream {
            // An execution log's group is named after its stage.
            Stream::Stage { log: Log::Execution, .. } => Some(group.clone()),
            // The control node checks the owner of each event.
            Stream::DeletedFunctions { .. } => Some(group.clone()),
            Stream::Stage { api_id, .. } => stored_ownership(admin, Kind::RestApi, api_id.clone()).await?,
            Stream::Function { name, .. } => stored_ownership(admin, Kind::Function, name.clone()).await?,
        };
        // The reader's own streams have no team here. A member's group of the same name must not hide them.
        if writer.is_some_and(|writer| writer.team.is_empty() || Owner::from_name(&writer.team).may_use(group)) {
            permitted.insert(stream);
        }
    }
    Ok(permitted)
}

/// Returns the streams of a group.
///
/// # Errors
/// The group was not created, nothing logs to it, and it has no events of an earlier function.
pub(super) async fn streams_of(admin: &AdminClient, name: &str) -> Result<BTreeSet<Stream>> {
    let mut streams = implicit_groups(admin).await?.remove(name).unwrap_or_default().streams;
    let is_stored = admin.find_named::<LogGroup>(name).await?.is_some();
    let exists = !streams.is_empty() || is_stored || has_function_events(admin, name).await?;
    if !exists {
        return Err(group_not_found().into());
    }
    if is_stored && let Some(group) = stored_ownership(admin, Kind::LogGroup, stored_name(name)).await? {
        streams = permitted_streams(admin, streams, &group).await?;
    }
    // This name identifies its stage, so the lines stay readable after logging is turned off or the stage is deleted.
    let stage = name.strip_prefix(EXECUTION_GROUP_PREFIX).and_then(|rest| rest.split_once('/'));
    if let Some((api_id, stage)) = stage.filter(|(api_id, stage)| !api_id.is_empty() && !stage.is_empty()) {
        streams.insert(Stream::Stage { log: Log::Execution, api_id: api_id.to_owned(), stage: stage.to_owned() });
    }
    // Likewise, a function's earlier events stay readable in its default group after it has moved to another, or was deleted.
    if let Some(function) = name.strip_prefix(FUNCTION_GROUP_PREFIX) {
        streams.insert(Stream::Function { name: function.to_owned(), group: name.to_owned() });
    } else if stage.is_none() {
        streams.insert(Stream::DeletedFunctions { group: name.to_owned() });
    }
    Ok(streams)
}
