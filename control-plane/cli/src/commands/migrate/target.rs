//! The cluster that receives the copy.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
    time::Duration,
};

use bytes::Bytes;
use sluice_model::{ids::ACCOUNT_ID, limits::PAGE_SIZE_MAX};
use sluice_proto::{
    admin::{
        Delete, ExportApiRequest, GetRequest, GrantUsageRequest, ImportStart, InitializeFunctionRequest, ListRequest,
        ListUsageRequest, Stored, UsageLine, operation,
    },
    model::{Account, Diagnostic, Kind, Ref, Stage, document},
};
use sluice_rpc::admin::{
    apis_client::ApisClient, changes_client::ChangesClient, problems_client::ProblemsClient, usage_client::UsageClient,
};

use crate::{
    args::request_id::RequestIds,
    client::{
        resource_kind::put,
        session::{Session, config},
    },
    commands::{
        access::usage,
        admin::cluster::cluster_status,
        apis::{api::import_bytes, deployment::diff::changes_since, route::routes_of},
        local::scratch::{Scratch, empty_code},
    },
    error::CliError,
    input::archive::Archive,
    output::{Format, Output},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// Writes nothing. The cluster validates each change instead.
    DryRun,
    /// Writes nothing, and downloads the code that the next pass uploads.
    Plan,
    Apply,
    /// Writes to a temporary node, which needs no code.
    Trial,
}

/// The time in which a data node must download a function's code and start it.
const START_TIMEOUT: Duration = Duration::from_secs(90);

/// The kind of a document, and its IDs joined by slashes.
type DocumentKey = (Kind, String);

pub(super) struct Target {
    session: Session,
    mode: Mode,
    /// The version in which each document was last read.
    versions: RefCell<BTreeMap<DocumentKey, u64>>,
    /// The documents that a plan has passed to [`Self::store`].
    planned: RefCell<BTreeMap<DocumentKey, document::Kind>>,
    /// Whether a dry run has left out a write on which later ones may depend.
    has_skipped_write: Cell<bool>,
}

impl Target {
    pub(super) fn new(session: &Session, mode: Mode) -> Self {
        Self {
            // With JSON output, the session prints no warnings. They belong in the report.
            session: Session { output: Output::new(Format::Json), ..session.clone() },
            mode,
            versions: RefCell::default(),
            planned: RefCell::default(),
            has_skipped_write: Cell::default(),
        }
    }

    pub(super) fn trial(scratch: &Scratch) -> Self {
        Self::new(&scratch.session, Mode::Trial)
    }

    /// Returns the cluster as a team sees it, for reading.
    pub(super) fn within_team(&self, team: &str) -> Result<Self, CliError> {
        let client = Rc::new(self.session.client.for_team(team)?);
        Ok(Self::new(&Session { client, ..self.session.clone() }, Mode::Plan))
    }

    pub(super) fn is_planning(&self) -> bool {
        matches!(self.mode, Mode::DryRun | Mode::Plan)
    }

    pub(super) fn is_applying(&self) -> bool {
        self.mode == Mode::Apply
    }

    /// Has a data node start a function. Returns the reason if it does not start.
    pub(super) async fn initialize(&self, message: InitializeFunctionRequest) -> Result<Option<String>, CliError> {
        let send = async |channel, request| ChangesClient::new(channel).initialize_function(request).await;
        Ok(self.session.client.read(self.session.timeout.max(START_TIMEOUT), message, send).await?.failure)
    }

    /// Returns the URIs of the integrations that a stage serves, and of its API's authorizers.
    pub(super) async fn called_uris(&self, stage: &Stage) -> Result<Vec<String>, CliError> {
        let routes = routes_of(&self.session, &stage.api_id, Some(stage.deployment_id.clone())).await?;
        let mut uris: Vec<_> = routes.into_iter().map(|route| route.uri).collect();
        for found in self.list(Kind::Authorizer, &[&stage.api_id]).await? {
            if let document::Kind::Authorizer(authorizer) = found {
                uris.extend(authorizer.authorizer_uri);
            }
        }
        Ok(uris)
    }

    /// Returns the OpenAPI file of what a stage serves, or else of the API's editable definition.
    pub(super) async fn export(&self, api_id: &str, stage_name: Option<&str>) -> Result<String, CliError> {
        let stage_name = stage_name.map(str::to_owned);
        let message = ExportApiRequest { api_id: api_id.to_owned(), stage_name, ..ExportApiRequest::default() };
        let send = async |channel, request| {
            ApisClient::new(channel).max_decoding_message_size(usize::MAX).export(request).await
        };
        Ok(self.session.client.read(self.session.timeout, message, send).await?.description_json)
    }

    pub(super) fn planned(&self, kind: Kind) -> Vec<document::Kind> {
        self.planned.borrow().iter().filter(|(key, _)| key.0 == kind).map(|(_, document)| document.clone()).collect()
    }

    pub(super) async fn status(&self) -> Result<sluice_proto::admin::StatusReply, CliError> {
        cluster_status(&self.session).await
    }

    /// Returns the archive that stands for all code in a trial.
    pub(super) async fn trial_code(&self) -> Result<Option<sluice_proto::model::FunctionCode>, CliError> {
        if self.mode == Mode::Trial { self.session.upload_code(&empty_code()).await.map(Some) } else { Ok(None) }
    }

    /// Returns the ID that distinguishes this cluster from all others.
    pub(super) async fn generation(&self) -> Result<String, CliError> {
        let reply = self.session.list(ListRequest { kind: Kind::Account.into(), ..ListRequest::default() }).await?;
        Ok(reply.revision.unwrap_or_default().generation)
    }

    pub(super) async fn account(&self) -> Result<Account, CliError> {
        Ok(match self.find(Kind::Account, &[ACCOUNT_ID]).await? {
            Some(document::Kind::Account(account)) => account,
            _ => Account::default(),
        })
    }

    /// Returns whether the archive with this digest must be uploaded.
    pub(super) async fn needs_code(&self, sha256: &str) -> Result<bool, CliError> {
        Ok(self.mode != Mode::DryRun && self.session.find_code(sha256).await?.is_none())
    }

    pub(super) async fn upload_code(&self, archive: &Archive) -> Result<(), CliError> {
        if self.is_planning() {
            return Ok(());
        }
        self.session.upload_code(archive).await.map(drop)
    }

    /// Returns whether an API has this deployment, and its editable definition equals it.
    pub(super) async fn has_definition_of(&self, api_id: &str, deployment_id: &str) -> Result<bool, CliError> {
        let exists = self.find(Kind::Deployment, &[api_id, deployment_id]).await?.is_some();
        Ok(exists && changes_since(&self.session, api_id, deployment_id).await? == 0)
    }

    /// Returns a document, if it exists. Fails if a team has taken its name, because the copy would then belong to that team.
    pub(super) async fn find(&self, kind: Kind, ids: &[&str]) -> Result<Option<document::Kind>, CliError> {
        let key = (kind, ids.join("/"));
        if let Some(planned) = self.planned.borrow().get(&key) {
            return Ok(Some(planned.clone()));
        }
        let message = GetRequest { r#ref: Some(reference(kind, ids)), for_upsert: true, ..GetRequest::default() };
        let stored = self.get(message).await?;
        self.versions.borrow_mut().insert(key, stored.version);
        Ok(stored.document.and_then(|document| document.kind))
    }

    /// Returns the team that owns a document. The result is empty for the caller's own documents.
    pub(super) async fn other_owner(&self, kind: Kind, id: &str) -> Result<String, CliError> {
        let message = GetRequest { r#ref: Some(reference(kind, &[id])), ..GetRequest::default() };
        let send = async |channel, request| config(channel).get(request).await;
        Ok(self.session.client.read(self.session.timeout, message, send).await?.team)
    }

    /// Returns the version that [`Self::find`] last read, or 0 for a missing document.
    pub(super) fn version(&self, kind: Kind, ids: &[&str]) -> u64 {
        self.versions.borrow().get(&(kind, ids.join("/"))).copied().unwrap_or(0)
    }

    /// Returns a write that fails if the document has changed since it was read, so that a run cannot undo a concurrent change.
    pub(super) fn put(&self, kind: Kind, ids: &[&str], document: document::Kind) -> operation::Kind {
        put(document, Some(self.version(kind, ids)))
    }

    /// Returns the value of an API key. Needs the role admin.
    pub(super) async fn key_value(&self, id: &str) -> Result<String, CliError> {
        let message =
            GetRequest { r#ref: Some(reference(Kind::ApiKey, &[id])), show_value: true, ..GetRequest::default() };
        match self.get(message).await?.document.and_then(|document| document.kind) {
            Some(document::Kind::ApiKey(key)) => Ok(key.value().to_owned()),
            _ => Err(CliError::not_found(format!("API key {id} no longer exists"))),
        }
    }

    async fn get(&self, message: GetRequest) -> Result<Stored, CliError> {
        let send = async |channel, request| config(channel).get(request).await;
        match self.session.client.read(self.session.timeout, message, send).await {
            Err(error) if error.code == "not-found" => Ok(Stored::default()),
            reply => Ok(reply?.stored.unwrap_or_default()),
        }
    }

    /// Returns all documents of a kind; none if their parent does not exist.
    pub(super) async fn list(&self, kind: Kind, parent: &[&str]) -> Result<Vec<document::Kind>, CliError> {
        let parent = reference(kind, parent).ids;
        let mut message =
            ListRequest { kind: kind.into(), parent, page_size: Some(PAGE_SIZE_MAX), ..ListRequest::default() };
        let mut documents = Vec::new();
        loop {
            let reply = match self.session.list(message.clone()).await {
                Err(error) if error.code == "not-found" => return Ok(Vec::new()),
                reply => reply?,
            };
            documents.extend(reply.items.into_iter().filter_map(|stored| stored.document?.kind));
            if reply.next_page_token.is_empty() {
                return Ok(documents);
            }
            message.page_token = Some(reply.next_page_token);
        }
    }

    /// Commits operations as one revision, and returns the warnings.
    pub(super) async fn change(&self, operations: Vec<operation::Kind>) -> Result<Vec<Diagnostic>, CliError> {
        match self.mode {
            Mode::Plan => Ok(Vec::new()),
            // The warnings would be about the deployments that the cluster has now. The trial has those of the new ones.
            Mode::DryRun => self.validate(operations).await.map(|_| Vec::new()),
            Mode::Apply | Mode::Trial => Ok(self.writer().change(operations).await?.diagnostics),
        }
    }

    /// Returns the error or the warnings that committing `operations` would have.
    pub(super) async fn preview(&self, operations: Vec<operation::Kind>) -> Result<Vec<Diagnostic>, CliError> {
        self.writer().preview(operations).await
    }

    /// Previews a change of a dry run.
    async fn validate(&self, operations: Vec<operation::Kind>) -> Result<Vec<Diagnostic>, CliError> {
        let may_lack_references = self.has_skipped_write.replace(true);
        match self.preview(operations).await {
            // The trial finds these errors, because it has all earlier writes.
            Err(error) if may_lack_references && ["invalid", "not-found"].contains(&&*error.code) => Ok(Vec::new()),
            // Releases up to 0.4.0 have no previews.
            Err(error) if error.code == "unimplemented" => Ok(Vec::new()),
            result => result,
        }
    }

    pub(super) async fn problems(&self) -> Result<Vec<Diagnostic>, CliError> {
        let send = async |channel, request| ProblemsClient::new(channel).list(request).await;
        Ok(self
            .session
            .client
            .read(self.session.timeout, sluice_proto::admin::ListProblemsRequest {}, send)
            .await?
            .items)
    }

    /// Stores a document that has no parent, together with its `record`, and returns the warnings.
    pub(super) async fn store(
        &self,
        kind: Kind,
        id: &str,
        document: document::Kind,
        record: Option<operation::Kind>,
    ) -> Result<Vec<Diagnostic>, CliError> {
        let mut operations = vec![self.put(kind, &[id], document.clone())];
        operations.extend(record);
        let warnings = match self.mode {
            Mode::DryRun => self.validate(operations).await?,
            _ => self.change(operations).await?,
        };
        if self.is_planning() {
            self.planned.borrow_mut().insert((kind, id.to_owned()), document);
        }
        Ok(warnings)
    }

    pub(super) async fn delete(&self, kind: Kind, ids: &[&str]) -> Result<(), CliError> {
        self.change(vec![deletion(kind, ids)]).await.map(drop)
    }

    /// Replaces the definition of an existing API with an OpenAPI file. Returns the warnings.
    pub(super) async fn import(&self, api_id: &str, name: &str, file: Bytes) -> Result<Vec<Diagnostic>, CliError> {
        if self.is_planning() {
            self.has_skipped_write.set(true);
            return Ok(Vec::new());
        }
        let start = ImportStart {
            api_id: Some(api_id.to_owned()),
            name: Some(name.to_owned()),
            file_name: "export.json".to_owned(),
            ..ImportStart::default()
        };
        Ok(import_bytes(&self.writer(), file, start, BTreeMap::new()).await?.diagnostics)
    }

    /// Returns today's usage of a plan by key ID; none if the plan does not exist.
    pub(super) async fn usage(&self, plan_id: &str) -> Result<BTreeMap<String, UsageLine>, CliError> {
        let plan_id = plan_id.to_owned();
        let mut lines = BTreeMap::new();
        let mut message = ListUsageRequest { plan_id, page_size: Some(PAGE_SIZE_MAX), ..ListUsageRequest::default() };
        loop {
            let reply = match usage::list(&self.session, message.clone()).await {
                Err(error) if error.code == "not-found" => return Ok(lines),
                reply => reply?,
            };
            lines.extend(reply.items.into_iter().map(|line| (line.key_id.clone(), line)));
            if reply.next_page_token.is_empty() {
                return Ok(lines);
            }
            message.page_token = Some(reply.next_page_token);
        }
    }

    pub(super) async fn import_usage(&self, message: GrantUsageRequest) -> Result<(), CliError> {
        if self.is_planning() {
            return Ok(());
        }
        let session = self.writer();
        let message = GrantUsageRequest { request_id: session.requests.next(), ..message };
        let send = async |channel, request| UsageClient::new(channel).grant(request).await;
        session.client.call(session.timeout, message, send).await.map(drop)
    }

    /// Returns a session with a new idempotency key for one write, because a single key could expire during a long migration. Reruns are
    /// still safe, because they compare before writing.
    fn writer(&self) -> Session {
        Session { requests: Rc::new(RequestIds::new(None)), ..self.session.clone() }
    }
}

pub(super) fn deletion(kind: Kind, ids: &[&str]) -> operation::Kind {
    operation::Kind::Delete(Delete { target: Some(reference(kind, ids)), expected_version: None, ..Delete::default() })
}

fn reference(kind: Kind, ids: &[&str]) -> Ref {
    Ref { kind: kind.into(), ids: ids.iter().map(|id| (*id).to_owned()).collect() }
}
