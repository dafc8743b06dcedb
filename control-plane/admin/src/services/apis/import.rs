//! `Apis.Import`: imports an API definition as one revision.
//!
//! The receiving node decompresses and parses the file on a blocking thread, validates it and stages it in chunks. One commit then replaces
//! the API's parts, so an invalid file changes nothing.

mod upload;

use std::{collections::BTreeSet, sync::Arc};

use futures_util::Stream;
use sluice_model::{
    AwsAccount, diagnostic::codes::SETTING_REMOVED, dynamic_reference::DynamicReference, level::leveled,
    limits::IMPORT_BYTES_MAX, protocol::Protocol,
};
use sluice_openapi::{BasePath, Options, documentation::Documentation, source::Parameters};
use sluice_plan::{
    StateView,
    command::uploads::upload_commands,
    contents::{Contents, Owner, Parts, merged, overwritten, settled},
    document::{ids::Ids, read},
    error::{AdminError, Reason, in_words},
    files::{
        SecretMode,
        references::{self, ReferenceValues},
    },
    planner::{DryRun, Planner, Tools, changed_apis, seconds},
    protocol::check_unchanged,
    team::caller_warnings,
};
use sluice_proto::{
    admin::{AwsImport, ImportReply, ImportRequest, ImportResult, ImportStart, WarningGate, import_reply},
    model::{Diagnostic, Kind, RestApi},
    raft::{ReplaceParts, RequestId, RowChange, Stamp, Table, row_change},
};
use sluice_state::{OwnerView, Tables, View};
use tonic::Status;

use self::upload::{Replies, Upload, fingerprint, progress, received, send_progress, started};
use crate::{
    access::call::Call,
    node::{blocking::run_blocking, import_memory::estimate, replica::Replica},
    proposal::{
        commit::{CommitOptions, CommitOutcome, Intent, Proposer, Warned, Weight, commit_documents, review_guards},
        view::{barrier, fresh_view},
    },
    services::{
        admin::Admin,
        apis::{aws_import, inflate::inflated},
        config::references::look_up,
        import_limit,
    },
};

/// How an update treats existing items that the file omits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Overwrite,
    Merge,
}

/// A parsed file and the caller's import options.
struct ParsedImport {
    contents: Contents,
    notes: sluice_openapi::FileNotes,
    warnings: Vec<Diagnostic>,
    api_id: String,
    /// How to update the existing API. `None` creates a new API.
    update: Option<Mode>,
    /// The API's name: the caller's or, in an AWS-compatible import, the file's title. `None` preserves the name of an existing API.
    name: Option<String>,
    /// For an import through AWS's API, the warnings before they are adapted to AWS's.
    native_warnings: Vec<Diagnostic>,
    /// Whether a warning about the file fails an import through AWS's API. The call's gate decides about any other import.
    fail_on_warnings: bool,
    /// Whether the resource policy and a closed default endpoint remain unless the file sets them.
    retain_restrictions: bool,
    /// Present if the import follows AWS's behaviour.
    aws: Option<AwsImport>,
}

/// A decompressed upload whose memory is reserved.
struct PreparedUpload {
    upload: Upload,
    start: ImportStart,
    found: BTreeSet<DynamicReference>,
    /// The bytes reserved for the file.
    file_memory: u64,
    /// The bytes reserved for the stored API that the import updates or copies.
    stored_memory: u64,
    permit: import_limit::ImportPermit,
}

/// The result of planning an import. The warnings in the result itself are not about the file, so they never fail the import.
type ImportOutcome = Warned<ImportResult>;

/// Runs an import, sends progress to `replies` and returns the final response.
pub(super) async fn import<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    mut requests: impl Stream<Item = Result<ImportRequest, Status>> + Unpin,
    replies: &Replies,
    permit: import_limit::ImportPermit,
) -> Result<ImportReply, AdminError> {
    let start = started(&mut requests).await?;
    let upload = received(&mut requests, start.size, replies).await?;
    // AWS's `failOnWarnings` concerns only the file.
    let has_gate = start.fail_on_warnings && upload.aws.is_none();
    let call = &call.with_gate(has_gate.then(|| WarningGate { accepted_ids: start.accepted_ids.clone() }));
    let view = fresh_view(&admin.replica, call, false).await?;
    let request = admin.request_id_of(call, &start.request_id, &fingerprint(&start, &upload))?;
    let ids = Ids::for_request(&call.actor, &request.id);
    let target = target(&view, &start, &mut ids.clone());
    if let (Err(error), None) = (&target, &upload.aws) {
        return Err(error.clone());
    }
    let dry_run = upload.dry_run;
    let size = upload.bytes.len() as u64;
    let account = read::aws_account(&view);
    let PreparedUpload { upload, start, found, file_memory, stored_memory, mut permit } =
        prepare(admin, call, (upload, start), account, permit).await?;
    let (api_id, update) = match target {
        Ok(target) => target,
        // AWS reads the file before it looks for the API.
        Err(error) => return Err(unreadable_file_error(upload, start, permit).await?.unwrap_or(error)),
    };
    let values = Arc::new(look_up(&admin.outside(call), found, SecretMode::Compare).await?);
    let references = Arc::clone(&values);
    // Held by the thread too, which may outlive the call.
    let task_permit = permit.clone();
    let parsed = run_blocking(move || {
        let _permit = task_permit;
        let parsed = parse(view, upload, start, api_id, update, &references)?;
        Ok((estimate::for_contents(&parsed.contents), parsed))
    });
    let (plan_memory, parsed) = parsed.await?.map_err(|error| values.redact_error(error))?;
    // With `$ref`, a small file can describe a large API.
    if plan_memory > file_memory {
        admin.imports.reserve_memory(&mut permit, call, plan_memory + stored_memory).await?;
    }
    send_progress(replies, "parsed", size, size).await;

    let parsed = Arc::new(parsed);
    let plan = {
        let parsed = parsed.clone();
        let tools = admin.tools.clone();
        let permit = permit.clone();
        move |view: View<R::Tables>, stamp: &Stamp, attempt| {
            let _permit = &permit;
            let mut ids = ids.clone();
            // The first id was the API's.
            ids.api(|_| false);
            let view = OwnerView::for_row(&view, Table::RestApi, &[&parsed.api_id]);
            planned(&view, &tools, &parsed, stamp, attempt, &mut ids).map_err(|error| values.redact_error(error))
        }
    };
    if dry_run {
        return preview(admin, call, request, plan).await;
    }
    let options = CommitOptions { proposer: Proposer::Anywhere, weight: Weight::Heavy };
    let uploaded = {
        let replies = replies.clone();
        // Drop the progress message if the channel is full; the next one supersedes it.
        move |done: usize, total: usize| drop(replies.try_send(Ok(progress("uploaded", done as u64, total as u64))))
    };
    let done =
        commit_documents(&admin.replica, Some(admin.tools.clone()), call, request, options, plan, &uploaded).await?;
    admin.trial_warnings.record_import(&parsed.api_id, &parsed.native_warnings);
    let result = committed_result(admin, call, &parsed, done).await?;
    Ok(ImportReply { kind: Some(import_reply::Kind::Result(result)) })
}

/// Plans an import without committing it.
async fn preview<R, F>(admin: &Admin<R>, call: &Call, request: RequestId, plan: F) -> Result<ImportReply, AdminError>
where
    R: Replica,
    F: Fn(View<R::Tables>, &Stamp, u32) -> Result<Intent<ImportOutcome>, AdminError> + Send + 'static,
{
    let view = admin.replica.view();
    let stamp = call.stamp(admin.replica.now_ms(), Some(request));
    let tools = admin.tools.clone();
    let call = call.clone();
    let planned = run_blocking(move || -> Result<ImportOutcome, AdminError> {
        let mut intent = plan(call.writable(View(view.0.clone())), &stamp, 0)?;
        review_guards(&view, &tools, &call, &stamp, &mut intent)?;
        Ok(intent.reply_data)
    });
    Ok(ImportReply { kind: Some(import_reply::Kind::Result(with_all_warnings(planned.await??))) })
}

fn with_all_warnings((result, warnings): ImportOutcome) -> ImportResult {
    ImportResult { diagnostics: [warnings, result.diagnostics].concat(), ..result }
}

/// Returns the result of an import with its revision. For a replayed request, it describes the stored API.
async fn committed_result<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    parsed: &ParsedImport,
    done: CommitOutcome<ImportOutcome>,
) -> Result<ImportResult, AdminError> {
    let result = match done {
        CommitOutcome::Committed(outcome, committed) => {
            if let Some(step) = &call.stack_step {
                let (_, warnings) = &outcome;
                let removals = warnings.iter().filter(|warning| warning.code == SETTING_REMOVED.name());
                step.add_warnings(&removals.cloned().collect::<Vec<_>>());
            }
            ImportResult { revision: Some(admin.revision(committed.number)), ..with_all_warnings(outcome) }
        }
        CommitOutcome::Nothing(outcome) => {
            ImportResult { revision: Some(admin.replica.view().revision().into()), ..with_all_warnings(outcome) }
        }
        CommitOutcome::Replayed(committed) => {
            barrier(&admin.replica, call.deadline).await?;
            let contents = Contents::load(&call.readable(admin.replica.view()), &parsed.api_id).unwrap_or_default();
            let revision = Some(admin.revision(committed.number));
            ImportResult { revision, ..result_of(&contents, parsed.warnings.clone()) }
        }
    };
    Ok(result)
}

/// Returns the ID of the API to create or update, and the update mode.
fn target(view: &StateView, start: &ImportStart, ids: &mut Ids) -> Result<(String, Option<Mode>), AdminError> {
    let mode = match start.mode.as_deref() {
        None | Some("overwrite" | "") => Mode::Overwrite,
        Some("merge") => Mode::Merge,
        Some(other) => {
            let message = format!("the import mode must be merge or overwrite, found `{other}`");
            return Err(AdminError::invalid("mode", message, ""));
        }
    };
    match &start.api_id {
        Some(id) if read::api_exists(view, id) => Ok((id.clone(), Some(mode))),
        Some(id) => Err(AdminError::not_found(format!("api {id} does not exist")).about(Kind::RestApi, &[id])),
        None if start.mode.is_some() => Err(AdminError::invalid(
            "mode",
            "the import mode (merge or overwrite) applies only when updating an existing API",
            "specify the API to update",
        )),
        // Skip the collision check, so that a retry gets the same ID as the first execution.
        None => Ok((ids.api(|_| false), None)),
    }
}

/// Decompresses a file, waits for the memory that its import needs, and finds its dynamic references.
async fn prepare<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    (mut upload, mut start): (Upload, ImportStart),
    account: AwsAccount,
    permit: import_limit::ImportPermit,
) -> Result<PreparedUpload, AdminError> {
    let view = call.readable(admin.replica.view());
    let unpacked = run_blocking(move || -> Result<_, AdminError> {
        (upload.bytes, start.file_name) = inflated(upload.bytes, &start.file_name, IMPORT_BYTES_MAX)?;
        let file_memory = estimate::for_file(&upload.bytes, &start.file_name);
        let stored_api = start.api_id.as_ref().or_else(|| upload.aws.as_ref()?.clone_from.as_ref());
        let stored_memory = stored_api.map_or(0, |api_id| estimate::for_stored_api(&view, api_id));
        Ok((file_memory, stored_memory, upload, start, permit))
    });
    let (file_memory, stored_memory, upload, start, mut permit) = unpacked.await??;
    admin.imports.reserve_memory(&mut permit, call, file_memory + stored_memory).await?;
    run_blocking(move || {
        let parameters = Parameters::new(upload.values.clone(), account);
        let found = references::in_openapi(&upload.bytes, &start.file_name, &parameters);
        PreparedUpload { upload, start, found, file_memory, stored_memory, permit }
    })
    .await
}

async fn unreadable_file_error(
    upload: Upload,
    start: ImportStart,
    permit: import_limit::ImportPermit,
) -> Result<Option<AdminError>, AdminError> {
    run_blocking(move || {
        let _permit = permit;
        aws_import::unreadable_file_error(&upload.bytes, &start.file_name)
    })
    .await
}

fn parse_base_path(option: Option<&str>) -> Result<BasePath, AdminError> {
    match option {
        None | Some("ignore") => Ok(BasePath::Ignore),
        Some("prepend") => Ok(BasePath::Prepend),
        Some("split") => Ok(BasePath::Split),
        Some(other) => {
            let message = format!("the base path option must be ignore, prepend or split, found `{other}`");
            Err(AdminError::invalid("basepath", message, ""))
        }
    }
}

fn parse<T: Tables>(
    view: View<T>,
    Upload { bytes, values, aws, protocol, .. }: Upload,
    start: ImportStart,
    api_id: String,
    update: Option<Mode>,
    references: &ReferenceValues,
) -> Result<ParsedImport, AdminError> {
    let name = start.name.filter(|name| !name.is_empty());
    let fail_on_warnings = start.fail_on_warnings && aws.is_some();
    let retain_restrictions = start.retain_restrictions;
    if let Some(AwsImport { clone_from: Some(source), rest_api, .. }) = &aws {
        let contents = aws_import::cloned(&view, source, rest_api.clone().unwrap_or_default(), &api_id)?;
        return Ok(ParsedImport {
            contents,
            notes: sluice_openapi::FileNotes::default(),
            warnings: Vec::new(),
            native_warnings: Vec::new(),
            api_id,
            update,
            name,
            fail_on_warnings,
            retain_restrictions,
            aws,
        });
    }
    let parameters = Parameters::new(values, read::aws_account(&view));
    let existing = read::find::<RestApi>(&view, std::slice::from_ref(&api_id));
    let protocol = protocol.or_else(|| Some(Protocol::from_api(&existing.as_ref()?.document)));
    // AWS updates an API from a file that has no title.
    let existing = existing.filter(|_| aws.is_some());
    drop(view);
    let text = bytes;
    let file_name = start.file_name;
    let base_path = parse_base_path(start.basepath.as_deref())?;
    let options = Options { api_id: &api_id, name: name.as_deref(), backend: start.backend.as_deref(), base_path };
    let resolve = |root: &mut serde_json::Value| references.resolve_openapi(root);
    let read = |options| sluice_openapi::read_with_notes(protocol, &text, &file_name, &options, &parameters, &resolve);
    let imported = match (read(options), &existing) {
        (Err(problems), Some(api)) if problems.iter().any(|problem| problem.code == "name-missing") => {
            read(Options { name: Some(&api.document.name), ..options })
        }
        (result, _) => result,
    };
    let (imported, notes) = imported.map_err(|diagnostics| AdminError::faults(diagnostics.into_messages()))?;
    let (mut contents, mut warnings) = Contents::from_import(imported);
    references.redact(&mut warnings);
    // With a name, the import renames an existing API, as AWS does.
    let name = name.or_else(|| aws.as_ref().map(|_| contents.rest_api.name.clone()));
    let mut native_warnings = Vec::new();
    if let Some(aws) = &aws {
        native_warnings.clone_from(&warnings);
        if Protocol::from_api(&contents.rest_api) == Protocol::Rest {
            aws_import::read_documentation(&mut contents.rest_api, &text, aws);
        } else {
            aws_import::move_to_import_info(&mut warnings, &mut contents.rest_api, STORED_WARNINGS_MAX);
        }
        warnings =
            aws_import::warnings(warnings, || sluice_openapi::path_prefix(&text, &file_name, base_path, &parameters));
    }
    Ok(ParsedImport {
        contents,
        notes,
        warnings,
        native_warnings,
        api_id,
        update,
        name,
        fail_on_warnings,
        retain_restrictions,
        aws,
    })
}

/// Plans the import's row changes against the current state.
fn planned(
    view: &StateView,
    tools: &Tools,
    parsed: &ParsedImport,
    stamp: &Stamp,
    attempt: u32,
    ids: &mut Ids,
) -> Result<Intent<ImportOutcome>, AdminError> {
    let present = Contents::load(view, &parsed.api_id);
    check_target(parsed, present.as_ref())?;
    let owner = Owner::new(parsed.api_id.clone(), seconds(stamp.time_ms));
    let mut contents = settled(parsed.contents.clone(), present.as_ref(), &owner, ids);
    // Preserve the name, which scripts rely on. AWS's PutRestApi uses the file's title on overwrite, so the AWS-compatible API passes the
    // title as the name.
    let name = parsed.name.clone().or_else(|| Some(present.as_ref()?.rest_api.name.clone()));
    let mut warnings = parsed.warnings.clone();
    contents.relate_to_defaults(&parsed.notes, &mut warnings)?;
    let file_warnings = warnings.clone();
    // An API of AWS's tools must route as on AWS, unless it has defaults.
    if parsed.aws.is_some() && contents.rest_api.defaults.is_none() {
        contents.rest_api.trailing_slash_paths.clear();
    }
    let existing = parsed.aws.as_ref().and(present.as_ref()).map(|present| present.rest_api.clone());
    if let (Some(Mode::Merge), Some(present)) = (parsed.update, &present) {
        warnings.extend(Documentation::merge_into(&mut contents.rest_api, &present.rest_api).into_messages());
    }
    let removed_settings = present.as_ref().map(|present| contents.retain_native(present)).unwrap_or_default();
    contents = match (parsed.update, present) {
        (Some(Mode::Merge), Some(present)) => merged(present, contents),
        (Some(Mode::Overwrite), Some(present)) => {
            contents.rest_api = with_retained_settings(contents.rest_api, &present.rest_api, parsed);
            overwritten(&present, contents)
        }
        (_, None) | (None, Some(_)) => contents,
    };
    name.into_iter().for_each(|name| contents.rest_api.name = name);
    if let Some(aws) = &parsed.aws {
        if parsed.update.is_none() && view.level() >= sluice_model::level::FOURTH {
            contents.rest_api.region.clone_from(&aws.region);
        }
        contents.rest_api = aws_import::apply_settings(contents.rest_api, existing, aws);
    }
    contents.rest_api.warnings = removed_settings.iter().chain(&file_warnings).map(in_words).collect();
    contents.rest_api.warnings.truncate(STORED_WARNINGS_MAX);
    warnings.extend(contents.check_and_seal(view, &*tools.secrets)?);
    if parsed.fail_on_warnings && !warnings.is_empty() {
        let message = "the file has warnings and the import is set to fail on warnings; nothing was changed";
        let mut error = AdminError::new(Reason::Invalid, message);
        error.diagnostics = warnings;
        return Err(error);
    }
    // AWS would not report these, so they do not fail an import through its API.
    warnings.extend(removed_settings);
    let mut notices = caller_warnings(view, Table::RestApi, &parsed.api_id, contents.rest_api.policy.as_deref());
    let parts = Parts::of(contents.entries())?;
    let replace = ReplaceParts {
        api_id: parsed.api_id.clone(),
        name: contents.rest_api.name.clone(),
        parts: parts.digest_bytes(),
        expected_version: Some(read::api_version(view, &parsed.api_id).unwrap_or(0)),
    };
    let uploads = if attempt == 0 { parts.missing(view) } else { parts.all() };
    let mut rows = vec![RowChange { kind: Some(row_change::Kind::ReplaceParts(replace)) }];
    let api_ids = changed_apis(view, rows.iter());
    if !api_ids.is_empty() {
        let mut dry_run = DryRun::new(view, stamp);
        upload_commands(uploads.clone(), stamp).iter().try_for_each(|upload| dry_run.command(upload))?;
        dry_run.play(&rows)?;
        let imported = OwnerView::new(dry_run.view());
        let mut planner = Planner::for_owner(&imported, tools, ids, stamp);
        let deployed = planner.auto_deploy(view, &[&rows[0]], &api_ids)?;
        rows.extend(deployed.rows);
        notices.extend(deployed.warnings);
    }
    Ok(Intent { uploads, rows, reply_data: (result_of(&contents, notices), warnings) })
}

/// Checks that an update finds an API of its type, and that a new API has a free ID.
fn check_target(parsed: &ParsedImport, present: Option<&Contents>) -> Result<(), AdminError> {
    let api_id = &parsed.api_id;
    match (&parsed.update, present) {
        (Some(_), None) => {
            Err(AdminError::not_found(format!("api {api_id} does not exist")).about(Kind::RestApi, &[api_id]))
        }
        (None, Some(_)) => {
            Err(AdminError::conflict(format!("api {api_id} already exists")).about(Kind::RestApi, &[api_id]))
        }
        (Some(_), Some(Contents { rest_api, .. })) => {
            let protocol = Protocol::from_api(&parsed.contents.rest_api);
            check_unchanged(&rest_api.name, Protocol::from_api(rest_api), protocol)
        }
        (None, None) => Ok(()),
    }
}

/// Adds the settings of `present` that an overwrite leaves unless the file has them.
fn with_retained_settings(mut api: RestApi, present: &RestApi, parsed: &ParsedImport) -> RestApi {
    if parsed.retain_restrictions {
        api.policy = api.policy.or_else(|| present.policy.clone());
        api.disable_execute_api_endpoint = api.disable_execute_api_endpoint.or(present.disable_execute_api_endpoint);
    }
    leveled(api)
}

/// Maximum number of warnings stored with the API. The import response has all of them.
const STORED_WARNINGS_MAX: usize = 100;

fn result_of(contents: &Contents, diagnostics: Vec<Diagnostic>) -> ImportResult {
    let count = |items: usize| u32::try_from(items).unwrap_or(u32::MAX);
    ImportResult {
        api_id: contents.rest_api.id.clone(),
        name: contents.rest_api.name.clone(),
        revision: None,
        resources: count(contents.resources.len()),
        methods: count(contents.methods.len()),
        models: count(contents.models.len()),
        routes: contents.rest_api.protocol_type.as_ref().map(|_| count(contents.routes.len())),
        diagnostics,
    }
}
