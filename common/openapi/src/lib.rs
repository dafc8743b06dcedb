//! Imports and exports REST and HTTP APIs. Reads OpenAPI 3.0, 3.1 and Swagger 2.0, in JSON or YAML.
//!
//! All problems in a file are reported at once, with field paths, and any error fails the whole import. Features that can be stored but not
//! run are imported, and rejected at deployment. Exporting an API and importing the result yields the same API.
//!
//! The caller reads and decompresses files, and assigns IDs.

mod aggregation;
mod authorizer;
mod backend;
mod base_path;
mod canonical;
mod detect;
pub mod documentation;
mod expansion;
mod fields;
mod gateway_response;
mod http;
mod integration;
mod model;
mod model_name;
mod node;
mod notes;
mod operation;
mod parameter;
mod patch;
mod path;
mod paths;
mod problems;
pub mod public;
mod request_validator;
mod response;
mod rest_api;
mod schema;
mod security;
pub mod source;
mod text;
mod unchecked_parameters;
mod write;

use serde_json::Value;
use sluice_model::{
    diagnostic::{Diagnostic, Diagnostics},
    protocol::Protocol,
};
use sluice_proto::model::{Authorizer, GatewayResponse, Method, Model, RequestValidator, Resource, RestApi};

pub use crate::{
    authorizer::HTTP_JWT_ALGORITHMS,
    base_path::BasePath,
    http::ImportedHttpApi,
    notes::{APPLIED_DEFAULTS, FileNotes, UnenforcedScheme},
    schema::{each_reference, model_at},
    text::count_nodes,
    write::{Extensions, Format, Written, write, write_http},
};
use crate::{
    backend::Backend,
    model::Models,
    node::Document,
    problems::Problems,
    source::{Parameters, Resolver, Spellings, Substitution},
};

/// The cluster feature level (configuration format version) assigned to imported objects.
const LEVEL: u32 = sluice_model::level::FIRST;

/// Options for an import.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options<'a> {
    /// The ID of the new or existing API, used in references between models.
    pub api_id: &'a str,
    /// An API name that overrides `info.title`.
    pub name: Option<&'a str>,
    /// Proxies every operation that has no integration to this URL.
    pub backend: Option<&'a str>,
    /// How to treat the file's base path.
    pub base_path: BasePath,
}

/// The configuration documents of one imported API.
///
/// IDs are placeholders until the caller assigns real ones. A resource's ID is its path, a validator's or authorizer's ID is its name, and
/// a model's ID is empty. References such as `parent_id` and `authorizer_id` use the same placeholders. Parent resources precede their
/// children.
#[derive(Debug, Clone, PartialEq)]
pub struct ImportedApi {
    /// The API itself.
    pub rest_api: RestApi,
    /// The resource tree, including intermediate resources that have no operations.
    pub resources: Vec<Resource>,
    /// One method per operation, ordered by path and HTTP method.
    pub methods: Vec<Method>,
    /// The component schemas, and the inline schemas under generated names.
    pub models: Vec<Model>,
    /// The validators from `x-amazon-apigateway-request-validators`.
    pub validators: Vec<RequestValidator>,
    /// Security schemes that hold an `x-amazon-apigateway-authorizer`.
    pub authorizers: Vec<Authorizer>,
    /// The responses from `x-amazon-apigateway-gateway-responses`.
    pub gateway_responses: Vec<GatewayResponse>,
    /// Warnings for the file's author. Contains no errors.
    pub warnings: Diagnostics,
}

/// The result of an import: the configuration of either a REST API or an HTTP API.
#[derive(Debug, Clone, PartialEq)]
pub enum Imported {
    /// A REST API.
    Rest(ImportedApi),
    /// An HTTP API.
    Http(ImportedHttpApi),
}

/// Reads one API description as a REST API, with default values for the AWS pseudo parameters.
///
/// `text` is uncompressed JSON or YAML. `file_name` names the file in messages, and selects the syntax if the text is
/// ambiguous.
///
/// # Errors
/// All errors and warnings of the file, if there is at least one error.
pub fn read(text: &[u8], file_name: &str, options: &Options<'_>) -> Result<ImportedApi, Diagnostics> {
    read_with_parameters(text, file_name, options, &Parameters::default())
}

/// Imports an OpenAPI file as a REST API, resolving CloudFormation references and AWS variables from `parameters`.
///
/// # Errors
/// All diagnostics of the file, if any is an error. Missing parameters are listed in one error.
pub fn read_with_parameters(
    text: &[u8],
    file_name: &str,
    options: &Options<'_>,
    parameters: &Parameters,
) -> Result<ImportedApi, Diagnostics> {
    let (root, spellings, problems) = parse(text, file_name, parameters)?;
    read_tree(root, spellings, problems, options)
}

/// Imports an OpenAPI file as a REST or HTTP API. If `protocol` is `None`, the type is detected from the file.
///
/// # Errors
/// All diagnostics of the file, if any is an error. WebSocket APIs cannot be imported.
pub fn read_as(
    protocol: Option<Protocol>,
    text: &[u8],
    file_name: &str,
    options: &Options<'_>,
    parameters: &Parameters,
) -> Result<Imported, Diagnostics> {
    read_parsed(protocol, text, parse(text, file_name, parameters)?, options, |_, _, _| {})
        .map(|(imported, _)| imported)
}

/// Returns a file as JSON with its CloudFormation functions evaluated, or `None` if that fails.
pub fn evaluate(text: &[u8], file_name: &str, parameters: &Parameters) -> Option<Value> {
    parse(text, file_name, parameters).ok()?.0
}

/// Like [`read_as`], but lets `rewrite` change the [evaluated](evaluate) file before it is converted. Also stores the file's
/// descriptions, types and examples as the API's documentation.
///
/// # Errors
/// The errors that `rewrite` returns, or those of the file.
pub fn read_rewritten(
    protocol: Option<Protocol>,
    text: &[u8],
    file_name: &str,
    options: &Options<'_>,
    parameters: &Parameters,
    rewrite: &dyn Fn(&mut Value) -> Diagnostics,
) -> Result<Imported, Diagnostics> {
    read_with_notes(protocol, text, file_name, options, parameters, rewrite).map(|(imported, _)| imported)
}

/// Like [`read_rewritten`], but also returns the facts about the file that the API's documents do not retain.
///
/// # Errors
/// The errors that `rewrite` returns, or those of the file.
pub fn read_with_notes(
    protocol: Option<Protocol>,
    text: &[u8],
    file_name: &str,
    options: &Options<'_>,
    parameters: &Parameters,
    rewrite: &dyn Fn(&mut Value) -> Diagnostics,
) -> Result<(Imported, FileNotes), Diagnostics> {
    let (mut root, spellings, problems) = parse(text, file_name, parameters)?;
    if let Some(errors) = root.as_mut().map(rewrite).filter(Diagnostics::has_errors) {
        return Err(errors);
    }
    read_parsed(protocol, text, (root, spellings, problems), options, documentation::import::store)
}

fn read_parsed(
    protocol: Option<Protocol>,
    text: &[u8],
    (root, spellings, problems): (Option<Value>, Spellings, Problems),
    options: &Options<'_>,
    add_documentation: fn(&Document<'_>, BasePath, &mut RestApi),
) -> Result<(Imported, FileNotes), Diagnostics> {
    let detect = || Some(detect::protocol(root.as_ref()?, text, options.backend.is_some()));
    match protocol.or_else(detect).unwrap_or_default() {
        Protocol::Rest => {
            let ((api, notes), warnings) = convert(root, spellings, problems, |document| {
                let mut api = api(document, options);
                add_documentation(document, options.base_path, &mut api.rest_api);
                (api, FileNotes::take(document))
            })?;
            Ok((Imported::Rest(ImportedApi { warnings, ..api }), notes))
        }
        Protocol::Http => {
            let ((api, notes), warnings) = convert(root, spellings, problems, |document| {
                let mut api = http::read(document, options);
                add_documentation(document, options.base_path, &mut api.api);
                (api, FileNotes::take(document))
            })?;
            Ok((Imported::Http(ImportedHttpApi { warnings, ..api }), notes))
        }
        Protocol::WebSocket => {
            let error = Diagnostic::error("wrong-protocol", "", "an OpenAPI file cannot describe a WebSocket API");
            Err(Diagnostics::from_iter([error.hint("use a configuration file with `kind: WebSocketApi`")]))
        }
    }
}

/// Returns the path that an import with `base_path` puts before the paths of a file; `/` if there is none.
pub fn path_prefix(text: &[u8], file_name: &str, base_path: BasePath, parameters: &Parameters) -> String {
    let prefix = parse(text, file_name, parameters).and_then(|(root, spellings, problems)| {
        convert(root, spellings, problems, |document| base_path.read(&document.root()).to_string())
    });
    prefix.map_or_else(|_| "/".to_owned(), |(prefix, _)| prefix)
}

/// Parses a file and evaluates its CloudFormation intrinsic functions. The returned JSON value is `None` if that failed.
fn parse(
    text: &[u8],
    file_name: &str,
    parameters: &Parameters,
) -> Result<(Option<Value>, Spellings, Problems), Diagnostics> {
    let mut resolver = Resolver::new(parameters);
    let root = text::parse(text, file_name, &mut resolver).map_err(|error| Diagnostics::from_iter([error]))?;
    let spellings = resolver.take_spellings();
    let problems = Problems::for_file(text);
    problems.absorb("", resolver.finish());
    Ok((root, spellings, problems))
}

/// Checks that `text` is an OpenAPI file whose CloudFormation functions can be evaluated, and returns the parameters that it needs.
///
/// Errors and missing names are added to `resolver`, with `at` as their path prefix.
pub fn check_references(text: &[u8], file_name: &str, at: &str, resolver: &mut Resolver<'_>) -> Substitution {
    let mut file_resolver = Resolver::new(resolver.parameters());
    if let Err(error) = text::parse(text, file_name, &mut file_resolver) {
        resolver.include_errors(Diagnostics::from_iter([error]), at);
    }
    resolver.include(file_resolver, at)
}

/// Converts a parsed file. `root` is `None` if `problems` has errors that prevented parsing.
fn read_tree(
    root: Option<Value>,
    spellings: Spellings,
    problems: Problems,
    options: &Options<'_>,
) -> Result<ImportedApi, Diagnostics> {
    let (api, warnings) = convert(root, spellings, problems, |document| api(document, options))?;
    Ok(ImportedApi { warnings, ..api })
}

/// Converts a parsed OpenAPI file with `read`, and returns the result with any warnings. If there is an error, returns all diagnostics
/// instead.
fn convert<T>(
    root: Option<Value>,
    spellings: Spellings,
    problems: Problems,
    read: impl FnOnce(&Document<'_>) -> T,
) -> Result<(T, Diagnostics), Diagnostics> {
    let api = root.and_then(|root| Document::new(root, spellings, &problems).map(|document| read(&document)));
    match (api, problems.into_result()) {
        (Some(api), Ok(warnings)) => Ok((api, warnings)),
        (_, Err(diagnostics) | Ok(diagnostics)) => Err(diagnostics),
    }
}

fn api(document: &Document<'_>, options: &Options<'_>) -> ImportedApi {
    let root = document.root();
    let backend = options.backend.and_then(|url| Backend::parse(url, document.problems));
    let mut models = document.problems.tolerating_missing_models(|| Models::of_components(document, options.api_id));
    let security = security::Schemes::read(document, Protocol::Rest);
    let validators = request_validator::Validators::read(&root);
    let operations = operation::Operations { security: &security, validators: &validators, backend: backend.as_ref() };
    let found = paths::read(document, options.base_path, &operations, &mut models);
    let mut api = ImportedApi {
        rest_api: rest_api::read(&root, options.name),
        resources: found.resources,
        methods: found.methods,
        models: models.into_documents(),
        validators: validators.documents,
        authorizers: security.authorizers,
        gateway_responses: gateway_response::read(&root),
        warnings: Diagnostics::default(),
    };
    api.rest_api.trailing_slash_paths = found.trailing_slash_paths.into_iter().collect();
    patch::apply(&root, &mut api);
    api.belongs_to(options.api_id);
    api
}

impl ImportedApi {
    fn belongs_to(&mut self, api_id: &str) {
        api_id.clone_into(&mut self.rest_api.id);
        let owners = (self.resources.iter_mut().map(|document| &mut document.api_id))
            .chain(self.methods.iter_mut().map(|document| &mut document.api_id))
            .chain(self.models.iter_mut().map(|document| &mut document.api_id))
            .chain(self.validators.iter_mut().map(|document| &mut document.api_id))
            .chain(self.authorizers.iter_mut().map(|document| &mut document.api_id))
            .chain(self.gateway_responses.iter_mut().map(|document| &mut document.api_id));
        for owner in owners {
            api_id.clone_into(owner);
        }
    }
}
