//! The part of `Stages.Review` that reports the effects of a stage's settings before they are saved.

use prost::Message as _;
use sluice_compile::{CompiledApi, Entry, McpTool};
use sluice_model::protocol::Protocol;
use sluice_plan::{StateView, document::read, error::AdminError, planner::Tools};
use sluice_proto::{
    admin::{IncompleteCacheKey, McpToolSummary, ReviewReply},
    model::{Deployment, Stage},
};

use crate::services::portal::references::public_description;

/// Previews an encoded stage of the API `api_id`, which the caller may read.
pub(super) fn preview(
    view: &StateView,
    tools: &Tools,
    api_id: String,
    stage: &[u8],
) -> Result<ReviewReply, AdminError> {
    let invalid =
        |error| AdminError::invalid("previewStage", format!("invalid stage: {error}"), "send an encoded Stage");
    let stage = Stage { api_id, ..Stage::decode(stage).map_err(invalid)? };
    let cache_keys = if stage.cache_cluster_enabled() { cache_keys(view, tools, &stage)? } else { Vec::new() };
    Ok(ReviewReply {
        cache_keys,
        mcp_tools: mcp_tools(view, tools, &stage).unwrap_or_default(),
        ..ReviewReply::default()
    })
}

fn cache_keys(view: &StateView, tools: &Tools, stage: &Stage) -> Result<Vec<IncompleteCacheKey>, AdminError> {
    let key = tools.secrets.credentials(view)?;
    let deployment = Deployment { allow_invalid_integrations: Some(true), ..Deployment::default() };
    let compile = |entries: Vec<Entry>| CompiledApi::compile_deployment(&deployment, &entries, &key, None, None).ok();
    // An unfinished definition must not make the deployed methods look safe.
    let api = compile(tools.compiler.entries_of_api(view, &stage.api_id))
        .or_else(|| compile(tools.compiler.entries_of_deployment(view, &stage.api_id, &stage.deployment_id)));
    let found =
        api.filter(|api| api.protocol == Protocol::Rest).into_iter().flat_map(|api| api.incomplete_cache_keys(stage));
    let keys = found.map(|key| IncompleteCacheKey {
        resource_id: key.method.resource.id.to_string(),
        http_method: key.method.verb.as_str().to_owned(),
        path: key.method.resource.path.to_string(),
        missing: key.missing,
        omits_caller: key.omits_caller,
    });
    let mut keys: Vec<_> = keys.collect();
    keys.sort_by(|left, right| (&left.path, &left.http_method).cmp(&(&right.path, &right.http_method)));
    Ok(keys)
}

fn mcp_tools(view: &StateView, tools: &Tools, stage: &Stage) -> Option<Vec<McpToolSummary>> {
    let settings = stage.mcp.as_ref().filter(|settings| settings.enabled())?;
    let deployment = read::find::<Deployment>(view, &[stage.api_id.clone(), stage.deployment_id.clone()])?.document;
    let entries = tools.compiler.entries_of_deployment(view, &stage.api_id, &stage.deployment_id);
    let key = tools.secrets.credentials(view).ok()?;
    let api = CompiledApi::compile_deployment(&deployment, &entries, &key, None, None).ok()?;
    let all = McpTool::from_description(&public_description(view, &tools.compiler, stage)?, settings.methods());
    let offered = all.iter().filter(|tool| tool.method(&api).is_some()).map(|tool| McpToolSummary {
        name: tool.name.clone(),
        http_method: tool.verb.as_str().to_owned(),
        path: tool.path().to_owned(),
    });
    Some(offered.collect())
}
