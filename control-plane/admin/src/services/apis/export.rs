//! `Apis.Export`: exports the current or deployed API as OpenAPI or Swagger.
//!
//! Backend credentials stay encrypted in the output.

use sluice_model::{Diagnostic, codes, defaults, ids::documentation_version_id, protocol::Protocol};
use sluice_openapi::{APPLIED_DEFAULTS, Extensions, Format, documentation::Documentation, public, write, write_http};
use sluice_plan::{StateView, cache::compiler::Compiler, contents::Contents, document::read, error::AdminError};
use sluice_proto::{
    admin::{ExportApiReply, ExportApiRequest},
    model::{DocumentationVersion, Kind, Method, RestApi, Stage},
};
use tonic::Response;

use crate::{
    access::call::Call,
    node::{blocking::run_blocking, replica::Replica},
    proposal::view::fresh_view,
    services::admin::Admin,
};

/// The format that describes an API for its consumers, without backend settings. SDKs are generated from it.
const PUBLIC: &str = "public";
/// The extension that lists the defaults that an export lacks.
const OMITTED: &str = "x-sluice-omitted";

/// Exports one API.
pub(super) async fn export<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    message: ExportApiRequest,
) -> Result<Response<ExportApiReply>, AdminError> {
    let format = match message.format.as_deref() {
        None | Some("oas30" | PUBLIC) => Format::OpenApi3,
        Some("swagger") => Format::Swagger2,
        Some(other) => {
            return Err(AdminError::invalid(
                "format",
                format!("the export format must be oas30 or swagger, found `{other}`"),
                "",
            ));
        }
    };
    let extensions =
        Extensions::parse(&message.extensions).map_err(|problem| AdminError::faults(vec![problem.into()]))?;
    let view = fresh_view(&admin.replica, call, message.stale).await?;
    let stale = message.stale;
    let number = view.number();
    let tools = admin.tools.clone();
    let reply = run_blocking(move || {
        let mut contents = contents(&view, &tools.compiler, &message.api_id, message.stage_name.as_deref())?;
        let is_public = message.format.as_deref() == Some(PUBLIC);
        let is_marked = has_applied_defaults(&view, &contents) && extensions != Extensions::Only(Vec::new());
        let omitted = take_inexpressible_defaults(&mut contents.rest_api);
        if !is_public {
            contents.methods.iter_mut().for_each(declare_cache_key_headers);
        }
        let mut written = match (Protocol::from_api(&contents.rest_api), format) {
            (protocol @ (Protocol::Rest | Protocol::Http), _) if is_public => {
                let documentation = documentation(&view, &contents, message.stage_name.as_deref());
                let description = if protocol == Protocol::Rest {
                    public::rest_api(contents.into(), &documentation)
                } else {
                    public::http_api(contents.into(), &documentation)
                };
                return Ok(ExportApiReply { description_json: description.to_string(), diagnostics: Vec::new() });
            }
            (Protocol::Rest, _) => write(contents.into(), format, &extensions),
            (Protocol::Http, Format::OpenApi3) => write_http(contents.into(), &extensions),
            (Protocol::Http, Format::Swagger2) => {
                return Err(AdminError::invalid("format", "Swagger 2.0 cannot describe an HTTP API", "use oas30"));
            }
            (Protocol::WebSocket, _) => {
                let hint = "export it as a configuration file with `sluice get WebSocketApi NAME`";
                return Err(AdminError::invalid("apiId", "OpenAPI cannot describe a WebSocket API", hint));
            }
        };
        if is_marked {
            written.description[APPLIED_DEFAULTS] = true.into();
        }
        if !omitted.is_empty() {
            // AWS's operations return only the file, so it names them too.
            written.description[OMITTED] = omitted.iter().map(|(field, _)| *field).collect();
        }
        for (field, description) in omitted {
            let message = format!("the export lacks {description}, which AWS cannot express");
            let hint = "set this in the backend, or copy the whole API with `sluice get`";
            written.warnings.push(Diagnostic::warning(codes::NOT_IN_AWS, field, message).hint(hint));
        }
        let description_json = written.description.to_string();
        Ok::<_, AdminError>(ExportApiReply { description_json, diagnostics: written.warnings.into_messages() })
    });
    Ok(admin.read_response(stale, number, reply.await??))
}

/// Returns whether some settings of the exported routes may come from defaults.
fn has_applied_defaults(view: &StateView, contents: &Contents) -> bool {
    let stored = read::by_id::<RestApi>(view, &contents.rest_api.id).and_then(|api| api.defaults);
    stored.as_ref().is_some_and(defaults::changes_routes)
}

/// Removes the defaults that did not become settings of routes, and returns the field and a description of each.
fn take_inexpressible_defaults(api: &mut RestApi) -> Vec<(&'static str, &'static str)> {
    let remaining = api.defaults.take().unwrap_or_default();
    let mut omitted = Vec::new();
    if Protocol::from_api(api) == Protocol::Rest && api.cors_configuration.take().is_some() {
        omitted.push(("defaults.cors", "the CORS settings of a REST API"));
    }
    if !remaining.request_headers.is_empty() {
        omitted.push(("defaults.requestHeaders", "the default request headers in the events of functions"));
    }
    if !remaining.response_headers.is_empty() {
        omitted.push(("defaults.responseHeaders", "the headers of all responses"));
    }
    omitted
}

/// Declares the headers in a method's cache key, as AWS requires. The key of the default backend has undeclared ones.
fn declare_cache_key_headers(method: &mut Method) {
    let keys = method.method_integration.iter().flat_map(|integration| &integration.cache_key_parameters);
    for name in keys.filter(|name| name.starts_with("method.request.header.")) {
        if !method.request_parameters.keys().any(|declared| declared.eq_ignore_ascii_case(name)) {
            method.request_parameters.insert(name.clone(), false);
        }
    }
}

/// Returns the stage's documentation version, or else the documentation parts in `contents`.
fn documentation(view: &StateView, contents: &Contents, stage: Option<&str>) -> Documentation {
    let key = |id: String| [contents.rest_api.id.clone(), id];
    let stage = stage.and_then(|name| read::find::<Stage>(view, &key(name.to_owned())));
    let id = stage.and_then(|stage| stage.document.documentation_version.as_deref().map(documentation_version_id));
    match id.and_then(|id| read::find::<DocumentationVersion>(view, &key(id))) {
        Some(version) => Documentation::parse(version.document.documentation.as_deref()),
        None => Documentation::parse(contents.rest_api.documentation.as_deref()),
    }
}

fn contents(view: &StateView, compiler: &Compiler, api_id: &str, stage: Option<&str>) -> Result<Contents, AdminError> {
    let entries = match stage {
        None => compiler.entries_of_api(view, api_id),
        Some(name) => {
            let stage = read::find::<Stage>(view, &[api_id.to_owned(), name.to_owned()]);
            let missing = || {
                AdminError::not_found(format!("stage {name} of api {api_id} does not exist"))
                    .about(Kind::Stage, &[api_id, name])
            };
            let stage = stage.ok_or_else(missing)?.document;
            super::matching::require_deployment(&stage)?;
            compiler.entries_of_deployment(view, api_id, &stage.deployment_id)
        }
    };
    Contents::of_entries(&entries)
        .ok_or_else(|| AdminError::not_found(format!("api {api_id} does not exist")).about(Kind::RestApi, &[api_id]))
}
