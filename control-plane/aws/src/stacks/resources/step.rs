//! Runs the operations of one resource as the stack's caller.

use bytes::Bytes;
use serde_json::{Value, json};
use sluice_proto::admin::{self, Put, operation};
use tonic::Code;

use super::{
    merge,
    row::Row,
    shape::{entries, text},
};
use crate::{
    client::{AdminClient, Draft},
    error::OperationError,
    operation::{Call, Input, Operation, Output, Service},
    services,
    stacks::{
        context::Context,
        resource_type::{Physical, Properties, ResourceType as _, StepError},
    },
};

pub(super) type Result<T> = std::result::Result<T, StepError>;

/// How often a change is tried while other clients change the same document.
pub(super) const ATTEMPTS_MAX: usize = 16;

/// A call of an operation.
#[derive(Clone)]
pub(super) struct Request {
    pub(super) operation: &'static str,
    /// The values of the path's labels, in order. Surplus values are ignored.
    pub(super) labels: Vec<String>,
    pub(super) query: Vec<(String, String)>,
    pub(super) body: Bytes,
}

impl Request {
    pub(super) fn members(self, members: &Value) -> Self {
        Self { body: members.to_string().into(), ..self }
    }

    /// Sets the label that follows those of the row.
    pub(super) fn label(mut self, value: &Value) -> Self {
        self.labels.pop();
        self.labels.push(text(value));
        self
    }

    /// Makes the body a list of `replace` patches.
    pub(super) fn patches<'v>(self, values: impl IntoIterator<Item = (String, &'v Value)>) -> Self {
        let patch = |(path, value)| json!({"op": "replace", "path": path, "value": text(value)});
        self.members(&json!({"patchOperations": values.into_iter().map(patch).collect::<Value>()}))
    }
}

/// One resource during a creation, an update or a deletion.
#[derive(Clone)]
pub(super) struct Step<'a> {
    pub(super) row: &'a Row,
    pub(super) context: &'a Context,
    /// The properties, with a generated name.
    pub(super) properties: Value,
    /// The properties as members of the create operation.
    pub(super) members: Value,
    /// The previous properties, in an update.
    pub(super) old: Option<Value>,
    /// The value of `Ref`; empty before the creation.
    pub(super) id: String,
    pub(super) attributes: Properties,
}

impl<'a> Step<'a> {
    pub(super) fn new(row: &'a Row, context: &'a Context, mut properties: Value, physical: &Physical) -> Self {
        if let Some((name, chars_max)) = row.generated_name.filter(|(name, _)| text(&properties[*name]).is_empty()) {
            properties[name] = context.generated_name(chars_max).into();
        }
        // The runner has checked the properties.
        let members = row.shape.convert(&properties, row.case(), "", &mut Vec::new());
        let id = physical.id.clone();
        let attributes = physical.attributes.clone();
        let mut step = Self { row, context, properties, members, old: None, id, attributes };
        (row.prepare)(&mut step);
        step
    }

    /// Returns the step with the properties from before an update.
    pub(super) fn previous(&self) -> Option<Self> {
        let old = self.old.clone().filter(Value::is_object)?;
        let physical = Physical { id: self.id.clone(), attributes: self.attributes.clone(), state: Value::Null };
        Some(Self::new(self.row, self.context, old, &physical))
    }

    /// Returns a property or an attribute as text; empty if it is missing.
    pub(super) fn text(&self, name: &str) -> String {
        self.properties.get(name).or(self.attributes.get(name)).map(text).unwrap_or_default()
    }

    pub(super) fn has_changed(&self, name: &str) -> bool {
        self.old.as_ref().is_some_and(|old| old[name] != self.properties[name])
    }

    /// Returns a request with this resource's labels and members.
    pub(super) fn request(&self, operation: &'static str) -> Request {
        let mut members = self.members.clone();
        // Services without paths address a resource by members such as `PolicyArn`.
        if operation != self.row.create && !["apigateway", "lambda"].contains(&self.row.service().as_str()) {
            self.attributes.iter().for_each(|(name, value)| members[name] = value.clone());
            members["ResourceARN"] = json!(self.attributes.get("Arn"));
        }
        self.bare_request(operation).members(&members)
    }

    /// Returns a request with this resource's labels, and no members.
    pub(super) fn bare_request(&self, operation: &'static str) -> Request {
        let labels = self.row.labels.split_whitespace().map(|name| self.text(name)).chain([self.id.clone()]).collect();
        Request { operation, labels, query: Vec::new(), body: Bytes::new() }
    }

    pub(super) fn request_with_blanks(&self, operation: &'static str) -> Request {
        self.bare_request(operation).members(&self.members_with_blanks())
    }

    fn members_with_blanks(&self) -> Value {
        let mut members = self.members.clone();
        self.row.shape.add_blanks(&mut members, self.row.case());
        members
    }

    /// Returns the members that an update changes, with blank values for the removed ones.
    pub(super) fn changed_members(&self) -> Value {
        let previous = self.previous().map(|previous| previous.members_with_blanks()).unwrap_or_default();
        let members = self.members_with_blanks();
        let changed = entries(&members).filter(|(name, value)| previous[name] != **value);
        changed.map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    /// Returns the requests that create the resource.
    pub(super) fn creation(&self) -> Vec<Request> {
        std::iter::once(self.request(self.row.create)).chain((self.row.after_create)(self)).collect()
    }

    /// Checks that the caller may make a request.
    pub(super) fn authorize(&self, request: Request) -> Result<Call> {
        let (service, operation) = find_operation(self.row, request.operation)?;
        let names = operation.route.iter().flat_map(|route| route.pattern.split(['{', '}']).skip(1).step_by(2));
        let labels = names.zip(request.labels).collect();
        let input = Input { labels, query: request.query, body: request.body, ..Input::default() };
        self.context.authorize(service, operation, input)
    }

    pub(super) async fn call(&self, request: Request) -> Result<Value> {
        self.run(request.operation, self.authorize(request)?).await
    }

    /// Like [`Self::call`], for a request with an API definition, which its authorization loads.
    pub(super) async fn import(&self, request: Request) -> Result<Value> {
        let operation = request.operation;
        let reservation = self.context.reserve_import(operation, &request.body).await?;
        let call = self.authorize(request)?;
        drop(reservation);
        self.run(operation, call).await
    }

    async fn run(&self, operation: &str, call: Call) -> Result<Value> {
        let (service, operation) = find_operation(self.row, operation)?;
        match services::run(service, operation, call).await.map_err(|error| self.error(error))? {
            Output::Members(members) => Ok(members),
            _ => Ok(Value::Null),
        }
    }

    pub(super) fn error(&self, error: OperationError) -> StepError {
        match services::find(&self.row.service()) {
            Some(service) => StepError::from_operation(service, error),
            None => error.into(),
        }
    }

    /// Runs requests against a draft. Returns the client and the response of the first.
    pub(super) async fn draft(&self, draft: &Draft, requests: &[Request]) -> Result<(AdminClient, Value)> {
        let mut first = None;
        for request in requests {
            let mut call = self.authorize(request.clone())?;
            let admin = call.admin.clone();
            call.admin = admin.with_draft(draft.clone());
            let response = self.run(request.operation, call).await?;
            first.get_or_insert((admin, response));
        }
        first.ok_or_else(|| StepError::new("The resource applies to nothing"))
    }

    /// Commits `puts`. Returns false if a document has changed since it was read.
    pub(super) async fn commit(&self, admin: &AdminClient, puts: Vec<Put>) -> Result<bool> {
        if puts.is_empty() {
            return Ok(true);
        }
        let operations =
            puts.into_iter().map(|put| admin::Operation { kind: Some(operation::Kind::Put(put)) }).collect();
        match admin.change(operations).await {
            Err(error) if error.is(Code::Aborted) => Ok(false),
            result => result.map(|_| true).map_err(|error| self.error(error)),
        }
    }

    /// Runs requests as one change.
    pub(super) async fn call_together(&self, requests: Vec<Request>) -> Result<()> {
        if requests.is_empty() {
            return Ok(());
        }
        for _ in 0..ATTEMPTS_MAX {
            let draft = Draft::default();
            let (admin, _) = self.draft(&draft, &requests).await?;
            let puts = draft.puts().drain(..).map(|(_, put)| put).collect();
            if self.commit(&admin, puts).await? {
                return Ok(());
            }
        }
        Err(contention())
    }

    /// Creates the resource with one change.
    pub(super) async fn create(&self, requests: Vec<Request>, state: Value) -> Result<Physical> {
        for _ in 0..ATTEMPTS_MAX {
            if let Some(physical) = self.try_create(&Draft::default(), &requests, state.clone()).await? {
                return Ok(physical);
            }
        }
        Err(contention())
    }

    /// Returns `None` after a concurrent change.
    pub(super) async fn try_create(
        &self,
        draft: &Draft,
        requests: &[Request],
        mut state: Value,
    ) -> Result<Option<Physical>> {
        let (admin, response) = self.draft(draft, requests).await?;
        let mut puts = std::mem::take(&mut *draft.puts());
        if let Some((reference, put)) = puts.iter_mut().find(|(reference, _)| Some(reference.kind()) == self.row.kind) {
            // Operations such as PutMetricAlarm would overwrite an existing document.
            if self.row.table().is_some() {
                put.expected_version = Some(0);
                put.expected_digest = None;
            }
            merge::record(&mut state[self.row.name], reference, put);
        }
        let physical = self.announce(&response, state);
        let puts = puts.into_iter().map(|(_, put)| put).collect();
        Ok(self.commit(&admin, puts).await?.then_some(physical))
    }

    /// Returns the resource that the next change creates. It is stored with that change, where a new leader finds it.
    pub(super) fn announce(&self, response: &Value, state: Value) -> Physical {
        let id = self.expand(self.row.reference, response).unwrap_or_default();
        let physical = Physical { id, attributes: self.attributes_in(response), state };
        self.context.set_receipt(&physical);
        physical
    }

    pub(super) async fn read_attributes(&self, physical: &mut Physical) -> Result<()> {
        let response =
            if self.row.read.is_empty() { Value::Null } else { self.call(self.request(self.row.read)).await? };
        physical.attributes.extend(self.attributes_in(&response));
        Ok(())
    }

    fn attributes_in(&self, response: &Value) -> Properties {
        let attribute =
            |(name, pattern): &(&str, &str)| Some(((*name).to_owned(), self.expand(pattern, response)?.into()));
        self.row.attributes.iter().filter_map(attribute).collect()
    }

    /// Replaces `{Property}`, `{/pointer}` into the response, `{*member}` of any object in the response, and the names below. Returns
    /// `None` if a value is missing.
    pub(super) fn expand(&self, pattern: &str, response: &Value) -> Option<String> {
        let account = self.context.account();
        let piece = |(index, piece): (usize, &str)| match piece {
            _ if index % 2 == 0 => Some(piece.to_owned()),
            "partition" => Some(account.partition().to_owned()),
            "region" => Some(account.region().to_owned()),
            "account" => Some(account.id().to_owned()),
            "generated" => Some(self.context.generated_name(100)),
            _ => match piece.strip_prefix('*') {
                Some(member) => entries(response).find_map(|(_, object)| object.get(member)).map(text),
                None => response.pointer(piece).or(self.properties.get(piece)).map(text),
            },
        };
        pattern.split(['{', '}']).enumerate().map(piece).collect()
    }
}

pub(super) fn find_operation(row: &Row, name: &str) -> Result<(&'static Service, &'static Operation)> {
    let matches = |operation: &&Operation| {
        let is_v2 = operation.route.as_ref().is_some_and(|route| route.pattern.starts_with("/v2/"));
        operation.name == name && is_v2 == row.name.starts_with("ApiGatewayV2")
    };
    let found = services::find(&row.service()).and_then(|service| Some((service, service.operations().find(matches)?)));
    found.ok_or_else(|| StepError::new(format!("AWS::{} has no operation {name}", row.name)))
}

/// Returns `None` for a not-found error.
pub(super) fn unless_missing<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        result => result.map(Some),
    }
}

pub(super) fn contention() -> StepError {
    StepError::new("Other clients are changing the same object; deploy again")
}

pub(super) fn already_exists(subject: &str) -> StepError {
    StepError::new(format!("{subject} already exists, and a stack does not adopt it; delete it first"))
}
