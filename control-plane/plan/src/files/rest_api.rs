//! Plans an API of any type with its documents and stages. [`route_api`] parses the routes of HTTP and WebSocket APIs.
//!
//! ```yaml
//! spec:
//!   description: Pets                # and the other fields of the model's RestApi
//!   resources:
//!     /pets/{id}:
//!       methods:
//!         GET: { requestValidator: all, authorizer: tokens, methodIntegration: { ... } }
//!   models: { Pet: { schema: "..." } }
//!   requestValidators: { all: { validateRequestBody: true } }
//!   authorizers: { tokens: { type: TOKEN } }
//!   gatewayResponses: { DEFAULT_4XX: { statusCode: "404" } }
//!   stages: { prod: { deploy: true, variables: { backend: b1 } } }
//! ```
//! If `openapi` is set, that file defines everything except the stages, `defaults`, `disableExecuteApiEndpoint` and `relaxedChecks`.

use sluice_model::{AwsAccount, protocol::Protocol};
use sluice_openapi::{FileNotes, Options, source::Parameters};
use sluice_proto::{
    admin::Object,
    model::{Authorizer, Diagnostic, GatewayResponse, Method, Model, RequestValidator, Resource, RestApi},
    raft::{ReplaceParts, RowChange, Table, row_change},
};

use crate::{
    contents::{Contents, Owner, Parts, settled},
    document::read,
    error::AdminError,
    files::{
        Effect, Files, ObjectPlan, diff,
        document::NAME_IS_OUTSIDE,
        export::{api_spec, stage_spec},
        names, route_api,
        secrets::{SecretMode, replace_in_defaults, replace_in_integrations, replace_in_methods},
        spec::Spec,
        stage::{self, StageSpec},
    },
    planner::{PENDING, Planner, seconds},
};

const LEADER_MAKES_IT: &str = "this field is set by the server and cannot be specified";
const BY_ITS_PLACE: &str =
    "this field cannot be specified here: its value follows from where the object is nested in the file";
const NAMED_BY_PLACE: [(&str, &str); 3] = [("id", LEADER_MAKES_IT), ("apiId", BY_ITS_PLACE), ("name", BY_ITS_PLACE)];

/// The desired state of an API, parsed from a configuration file.
struct ApiSpec {
    contents: Contents,
    notes: FileNotes,
    stages: Vec<StageSpec>,
    warnings: Vec<Diagnostic>,
}

/// Plans one API.
pub(super) fn plan(
    planner: &mut Planner<'_>,
    object: &Object,
    protocol: Protocol,
    files: &Files,
) -> Result<ObjectPlan, AdminError> {
    let present_id = names::present_api(planner.view, protocol, &object.name)?;
    let view = planner.view;
    let api_id = present_id.clone().unwrap_or_else(|| planner.ids.api(|id| read::api_exists(view, id)));
    let present = present_id.as_ref().and_then(|id| Contents::load(planner.view, id));
    let ApiSpec { mut contents, notes, mut stages, mut warnings } = desired(planner, object, protocol, &api_id, files)?;
    if let (Some(present), None) = (&present, &object.openapi) {
        // Files do not contain import warnings or notes, so preserve the stored ones.
        contents.rest_api.warnings.clone_from(&present.rest_api.warnings);
        contents.rest_api.import_info.clone_from(&present.rest_api.import_info);
    }
    let owner = Owner { api_id: api_id.clone(), now: seconds(planner.now_ms) };
    let mut contents = settled(contents, present.as_ref(), &owner, planner.ids);
    contents.relate_to_defaults(&notes, &mut warnings).map_err(|error| error.under("openapi"))?;
    if files.secrets == SecretMode::Ignore {
        warnings.extend(replace_in_defaults(&mut contents, present.as_ref()));
        warnings.extend(replace_in_methods(&mut contents, present.as_ref()));
        warnings.extend(replace_in_integrations(&mut contents, present.as_ref()));
        warnings.extend(stage::replace_secrets(planner, &api_id, &mut stages));
    }
    let found = contents.check_and_seal(planner.view, &*planner.tools.secrets);
    warnings.extend(found.map_err(|error| error.under("spec"))?);
    let policy = contents.rest_api.policy.as_deref();
    warnings.extend(crate::team::caller_warnings(planner.view, Table::RestApi, &api_id, policy));
    let parts = Parts::of(contents.entries())?;

    let mut differences =
        diff::differences(&present.as_ref().map_or_else(|| serde_json::json!({}), api_spec), &api_spec(&contents));
    let mut rows = Vec::new();
    let applied = planner.view.api_row(&api_id).map(|(_, row)| row.parts);
    if applied.as_deref() != Some(&parts.digest_bytes()[..]) {
        rows.push(replace_parts(planner, &contents.rest_api, &parts));
    }
    let staged = stage::plan(planner, &api_id, protocol, &parts, stages)?;
    let stages_before =
        staged.before.iter().map(|stage| (stage.stage_name.clone(), stage_spec(planner.view, stage, protocol)));
    let stages_after =
        staged.after.iter().map(|stage| (stage.stage_name.clone(), stage_spec(planner.view, stage, protocol)));
    differences.extend(diff::differences(
        &serde_json::json!({ "stages": stages_before.collect::<serde_json::Map<_, _>>() }),
        &serde_json::json!({ "stages": stages_after.collect::<serde_json::Map<_, _>>() }),
    ));
    differences.extend(staged.deployed.iter().map(|stage| format!("stages.{stage}: deployed")));
    rows.extend(staged.rows);
    warnings.extend(staged.warnings);
    let effect = match (&present, rows.is_empty()) {
        (None, _) => Effect::Created,
        (Some(_), true) => Effect::Unchanged,
        (Some(_), false) => Effect::Changed,
    };
    let uploads = if rows.is_empty() { Default::default() } else { parts.missing(planner.view) };
    Ok(ObjectPlan { uploads, rows, id: api_id, effect, differences, warnings })
}

fn replace_parts(planner: &Planner<'_>, api: &RestApi, parts: &Parts) -> RowChange {
    let version = read::api_version(planner.view, &api.id).unwrap_or(0);
    RowChange {
        kind: Some(row_change::Kind::ReplaceParts(ReplaceParts {
            api_id: api.id.clone(),
            name: api.name.clone(),
            parts: parts.digest_bytes(),
            expected_version: (version != PENDING).then_some(version),
        })),
    }
}

/// Parses an API object. As in an OpenAPI import, the resulting documents refer to each other by path or name.
fn desired(
    planner: &Planner<'_>,
    object: &Object,
    protocol: Protocol,
    api_id: &str,
    files: &Files,
) -> Result<ApiSpec, AdminError> {
    let mut spec = Spec::parse(&planner.tools.schema, &object.spec_json)?;
    let stages = stage::read(&mut spec, protocol);
    let default_authorizer = spec.fields_mut().get_mut("defaults").and_then(|defaults| defaults.get_mut("authorizer"));
    if let Some(fields) = default_authorizer.and_then(serde_json::Value::as_object_mut) {
        route_api::convert_authorizer(fields);
    }
    let (contents, notes, warnings) = match &object.openapi {
        Some(text) => {
            let account = read::aws_account(planner.view);
            from_openapi(&mut spec, object, text, protocol, api_id, account, files)?
        }
        None => (from_spec(&mut spec, object, protocol), FileNotes::default(), Vec::new()),
    };
    if spec.faults.is_empty() {
        Ok(ApiSpec { contents, notes, stages, warnings })
    } else {
        Err(AdminError::faults(spec.faults))
    }
}

fn from_openapi(
    spec: &mut Spec<'_>,
    object: &Object,
    text: &str,
    protocol: Protocol,
    api_id: &str,
    account: AwsAccount,
    files: &Files,
) -> Result<(Contents, FileNotes, Vec<Diagnostic>), AdminError> {
    // The caller has already loaded the file that `openapi` points to.
    spec.take("openapi");
    let backend = spec.take_text("backend");
    let parameters = Parameters::new(spec.take_text_map("parameters"), account);
    let relaxed_checks = spec.take_texts("relaxedChecks");
    let RestApi { defaults, disable_execute_api_endpoint, .. } = take_settings(spec, protocol).unwrap_or_default();
    if backend.is_some() && defaults.as_ref().is_some_and(|defaults| defaults.backend.is_some()) {
        let message = "`backend` gives every route an integration, so `defaults.backend` would receive no request";
        spec.faults.push(crate::error::fault("invalid-combination", "spec.backend", message, "remove one of the two"));
    }
    spec.nothing_left();
    let options = Options { api_id, name: Some(&object.name), backend: backend.as_deref(), ..Options::default() };
    let resolve = |root: &mut serde_json::Value| files.references.resolve_openapi(root);
    match sluice_openapi::read_with_notes(
        Some(protocol),
        text.as_bytes(),
        &object.source,
        &options,
        &parameters,
        &resolve,
    ) {
        Ok((imported, notes)) => {
            let (mut contents, warnings) = Contents::from_import(imported);
            contents.rest_api.defaults = defaults;
            if disable_execute_api_endpoint.is_some() {
                contents.rest_api.disable_execute_api_endpoint = disable_execute_api_endpoint;
            }
            if let Some(checks) = relaxed_checks {
                contents.rest_api.relaxed_checks = checks;
                contents.rest_api = sluice_model::level::leveled(contents.rest_api);
            }
            Ok((contents, notes, warnings))
        }
        Err(diagnostics) => {
            let error = AdminError::faults(diagnostics.into_messages()).under("openapi");
            let faults = std::mem::take(&mut spec.faults).into_iter().chain(error.diagnostics);
            Err(AdminError::faults(faults.collect()))
        }
    }
}

/// Reads the settings beside `openapi` that a generated file lacks, as the fields of an otherwise empty API.
fn take_settings(spec: &mut Spec<'_>, protocol: Protocol) -> Option<RestApi> {
    let mut fields = serde_json::Map::new();
    for name in ["defaults", "disableExecuteApiEndpoint"] {
        fields.extend(spec.take(name).map(|value| (name.to_owned(), value)));
    }
    if fields.is_empty() {
        return None;
    }
    if protocol != Protocol::Rest {
        fields.insert("protocolType".to_owned(), protocol.as_str().into());
    }
    let mut api = spec.child(fields, spec.at.clone());
    let document = api.document::<RestApi>(&[("name", NAME_IS_OUTSIDE)]);
    spec.faults.append(&mut api.faults);
    document
}

fn from_spec(spec: &mut Spec<'_>, object: &Object, protocol: Protocol) -> Contents {
    if spec.take("openapi").is_some() {
        let at = format!("{}.openapi", spec.at);
        spec.faults.push(crate::error::fault(
            "invalid",
            at,
            "the configuration refers to another file, which was not sent with the request",
            "use `sluice apply`, which sends referenced files",
        ));
    }
    let mut contents = Contents::default();
    if protocol == Protocol::Rest {
        read_resources(spec, &mut contents);
        read_validators_and_responses(spec, &mut contents);
    }
    for (name, mut one) in spec.take_objects("models") {
        if let Some(model) = one.document::<Model>(&NAMED_BY_PLACE) {
            contents.models.push(Model { name, ..model });
        }
        spec.faults.append(&mut one.faults);
    }
    for (name, mut one) in spec.take_objects("authorizers") {
        if protocol != Protocol::Rest {
            route_api::convert_authorizer(one.fields_mut());
        }
        if let Some(authorizer) = one.document::<Authorizer>(&NAMED_BY_PLACE) {
            contents.authorizers.push(Authorizer { id: name.clone(), name, ..authorizer });
        }
        spec.faults.append(&mut one.faults);
    }
    if protocol != Protocol::Rest {
        route_api::read(spec, protocol, &mut contents);
    }
    if spec.take("protocolType").is_some() {
        let message = "the type of an API follows from `kind`";
        let hint = "use RestApi, HttpApi or WebSocketApi";
        spec.faults.push(crate::error::fault("not-here", "spec.protocolType", message, hint));
    }
    if protocol != Protocol::Rest {
        spec.fields_mut().insert("protocolType".to_owned(), protocol.as_str().into());
    }
    let made = [
        ("id", LEADER_MAKES_IT),
        ("name", NAME_IS_OUTSIDE),
        ("rootResourceId", LEADER_MAKES_IT),
        ("createdDate", LEADER_MAKES_IT),
        ("warnings", LEADER_MAKES_IT),
        ("importInfo", LEADER_MAKES_IT),
    ];
    if let Some(api) = spec.document::<RestApi>(&made) {
        contents.rest_api = RestApi { name: object.name.clone(), ..api };
    }
    contents
}

fn read_validators_and_responses(spec: &mut Spec<'_>, contents: &mut Contents) {
    for (name, mut one) in spec.take_objects("requestValidators") {
        if let Some(validator) = one.document::<RequestValidator>(&NAMED_BY_PLACE) {
            contents.validators.push(RequestValidator { id: name.clone(), name, ..validator });
        }
        spec.faults.append(&mut one.faults);
    }
    for (response_type, mut one) in spec.take_objects("gatewayResponses") {
        if let Some(response) =
            one.document::<GatewayResponse>(&[("apiId", BY_ITS_PLACE), ("responseType", BY_ITS_PLACE)])
        {
            contents.gateway_responses.push(GatewayResponse { response_type, ..response });
        }
        spec.faults.append(&mut one.faults);
    }
}

/// Reads `resources`, adding a resource for every path and each of its ancestors.
fn read_resources(spec: &mut Spec<'_>, contents: &mut Contents) {
    let mut paths = std::collections::BTreeSet::from(["/".to_owned()]);
    for (path, mut resource) in spec.take_objects("resources") {
        if !path.starts_with('/') || (path.len() > 1 && path.ends_with('/')) {
            let at = resource.at.clone();
            let message = format!("expected a path that begins with / and does not end with one, found `{path}`");
            spec.faults.push(crate::error::fault("invalid-path", at, message, ""));
            continue;
        }
        for (verb, mut method) in resource.take_objects("methods") {
            let validator = method.take_text("requestValidator");
            let authorizer = method.take_text("authorizer");
            let not_here = [
                ("apiId", BY_ITS_PLACE),
                ("resourceId", BY_ITS_PLACE),
                ("httpMethod", BY_ITS_PLACE),
                ("requestValidatorId", "refer to the validator by name, in `requestValidator`"),
                ("authorizerId", "refer to the authorizer by name, in `authorizer`"),
            ];
            if let Some(found) = method.document::<Method>(&not_here) {
                contents.methods.push(Method {
                    resource_id: path.clone(),
                    http_method: verb,
                    request_validator_id: validator,
                    authorizer_id: authorizer,
                    ..found
                });
            }
            resource.faults.append(&mut method.faults);
        }
        resource.nothing_left();
        spec.faults.append(&mut resource.faults);
        let slashes = path.match_indices('/').map(|(at, _)| at).filter(|at| *at > 0);
        paths.extend(slashes.map(|at| path[..at].to_owned()));
        paths.insert(path);
    }
    contents.resources = paths.into_iter().map(resource).collect();
    unknown_names(spec, contents);
}

/// Creates a resource that uses paths as placeholders for its own ID and its parent's.
fn resource(path: String) -> Resource {
    let (parent, part) = path.rsplit_once('/').unwrap_or(("", &path));
    let is_root = part.is_empty();
    let parent = if parent.is_empty() { "/" } else { parent };
    Resource {
        id: path.clone(),
        parent_id: (!is_root).then(|| parent.to_owned()),
        path_part: (!is_root).then(|| part.to_owned()),
        path: path.clone(),
        ..Resource::default()
    }
}

/// Reports request validators and authorizers that methods refer to but the file does not define.
fn unknown_names(spec: &mut Spec<'_>, contents: &Contents) {
    let validators = spec.names_of("requestValidators");
    let authorizers = spec.names_of("authorizers");
    for method in &contents.methods {
        let at = format!("{}.resources[\"{}\"].methods.{}", spec.at, method.resource_id, method.http_method);
        for (field, name, known) in [
            ("requestValidator", &method.request_validator_id, &validators),
            ("authorizer", &method.authorizer_id, &authorizers),
        ] {
            let Some(name) = name.as_ref().filter(|name| !known.contains(name)) else { continue };
            let message = format!("`{name}` is not defined in this file");
            let hint = sluice_model::nearest::did_you_mean(name, known.iter().map(String::as_str));
            spec.faults.push(crate::error::fault("not-found", format!("{at}.{field}"), message, hint));
        }
    }
}
