//! Documents to the compiled snapshot that a data node runs.
//!
//! Promise: what is compiled is complete and typed; what is wrong, or what this release cannot run, is a diagnostic with
//! the path of its field, and costs only the API it stands in. Nothing here is done per request but lookups, which
//! allocate nothing. A change costs what changed: methods are taken over from the previous form by the digest of their
//! document, whole parts by theirs, keys by shard. A panic while a stage is compiled is a diagnostic of that stage.
//! Absent: files, sockets, clocks; evaluating what was compiled (`sluice-pipeline`, `sluice-integrate`).

mod access_check;
mod access_log;
mod api;
mod authorizer;
mod backend_path;
mod caching;
mod callees;
mod caught;
mod compile;
mod context;
mod credential;
mod dot_segment;
mod execution_log;
mod function;
mod gateway_response;
mod http_proxy;
mod iam;
mod java_order;
mod key;
mod mapping;
mod media_range;
mod method;
mod mock;
mod part;
mod payload;
mod plan;
mod redacted_names;
mod resource_policy;
mod route;
mod rows;
mod schema;
mod service;
mod settings;
mod snapshot;
mod stage;
mod template;
mod uri;
mod user_pool;
mod validator;
mod value;
mod verb;
mod vpc_link;

pub use access_check::{check_access, check_identity_policy};
pub use access_log::{AccessLogFormat, LogPiece, Place};
pub use api::{CompiledApi, Endpoint, Entry, Exposure, KeySource, compile_entries};
pub use authorizer::{CompiledAuthorizer, Judge, Shown, TokenIssuers};
pub use backend_path::backend_path;
pub use caching::{CacheKey, CacheKeyParameter, Caching, Renewal, Unauthorized};
pub use callees::{Callees, callees_needed};
pub use caught::caught;
pub use compile::{Broken, compile};
pub use context::{Check, ContextVariable, LogVariable};
pub use credential::{AccessKey, AccessKeySource, AssumedRole, CompiledCredential, Credentials, Signing};
pub use dot_segment::has_dot_segment;
pub use execution_log::{ExecutionLog, ExecutionLogs, LogLevel};
pub use function::{Deadline, Functions, Invocation, LocalFunction, StagedFunction};
pub use gateway_response::{CompiledGatewayResponse, GatewayBody};
pub use http_proxy::{HeaderMapping, HttpProxy, QueryMapping, StagedHttpProxy, TlsPolicy};
pub use iam::{Identities, Identity, NoSignatory, Signatory, read_policy};
pub use java_order::in_java_order;
pub use key::{KeyEntry, KeyId, PlanList};
pub use mapping::{
    Mapping, MappingTemplate, Passthrough, ResponseHeader, ResponseMapping, ResponseSource, ResponseTemplate,
};
pub use method::{CompiledMethod, Judged, KeyNeed, MethodIntegration, SignatureNeed};
pub use mock::{Mock, MockAnswer, MockChoice, status_code};
pub use part::CompiledResource;
pub use payload::{ContentHandling, Payloads};
pub use plan::{CompiledPlan, KeyUsage, Throttle, ThrottleId, throttles_of};
pub use redacted_names::RedactedNames;
pub use route::{CAPTURES_MAX, Captures, MethodIndex, RouteIndex};
pub use rows::{Changed, MapRows, RowChange, Rows};
pub use schema::{BodyFormat, CompiledModel, Unfit, models_needed};
pub use service::StagedService;
pub use snapshot::{ApiUnit, Snapshot, StageUnit};
pub use stage::{CompiledCanary, CompiledIntegration, CompiledStage, CompiledVariant, Route, Staging, Variables};
pub use uri::{CompiledUri, Origin, Piece, Scheme};
pub use user_pool::{Issuer, UserPools};
pub use validator::{RequestCheck, RequiredParameter};
pub use value::{BodyPath, ValueSource};
pub use verb::{MethodVerb, Verb};
pub use vpc_link::{CompiledVpcLink, VpcLinks, link_called};

/// Code of diagnostics about a defect of this program: compiling panicked.
pub const COMPILE_PANICKED: &str = "compile-panicked";
/// Code of diagnostics about what AWS can do and this release cannot.
pub const NOT_SUPPORTED_YET: &str = "not-supported-yet";
