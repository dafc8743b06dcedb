//! The `Teams` service: moves, shares and lists the objects of teams.

#[cfg(test)]
mod console_catalog;
mod objects;

use sluice_model::{
    CredentialKey,
    log_group::row_key,
    staging::{has_implied_owner, legacy_origin, parameter_id},
    team::kinds,
};
use sluice_plan::{
    StateView,
    access::ChangedObjects,
    command::{change, uploads::Uploads},
    document::{read, resource_kind::row},
    error::AdminError,
    team::{ObjectId, StackLinks, Transfer, id_may_hide_name},
};
use sluice_proto::{
    admin::{
        AssignObjectsRequest, ListTeamObjectsReply, ListTeamObjectsRequest, NodeLine, ShareObjectsRequest,
        TeamObjectRef, TeamObjectsReply,
    },
    raft::{RequestId, RowChange, Table},
};
use sluice_rpc::admin::teams_server;
use tonic::{Request, Response, Status};

use self::objects::{describe, list, table_named};
use crate::{
    access::call::Call,
    node::{blocking::run_blocking, function_hosts::node_with_events, replica::Replica},
    proposal::{
        guards::PlannedChange,
        propose,
        stack_names::live_stacks,
        stack_rows,
        stack_uses::{stack_imports, stack_links},
        summary::{record_changes, with_changes, with_warnings},
        view::fresh_view,
    },
    services::admin::Admin,
};

/// The number of objects that one command moves.
pub(super) const BATCH_ROWS: usize = 2_000;
/// The number of changed objects that a response lists.
const LISTED_OBJECTS_MAX: usize = 1_000;

/// An asynchronous event runs only for the owner that accepted it, so it would expire after a move.
fn reject_pending_events(transfer: &Transfer, nodes: &[NodeLine]) -> Result<(), AdminError> {
    for ObjectId { id: name, .. } in transfer.objects.keys().filter(|object| object.table == Table::Function) {
        if let Some(node) = node_with_events(nodes, name) {
            return Err(AdminError::conflict(format!(
                "data node {node} may have pending events or dead letters of function {name}, which cannot run after the move; let \
                 them finish, or pass --force"
            )));
        }
    }
    Ok(())
}

#[tonic::async_trait]
impl<R: Replica> teams_server::Teams for Admin<R> {
    async fn assign(&self, request: Request<AssignObjectsRequest>) -> Result<Response<TeamObjectsReply>, Status> {
        let call = Call::from_request(&request);
        let message = request.into_inner();
        let id = self.request_id(&call, &message.request_id, &message)?;
        let id = (!message.dry_run).then_some(id);
        let nodes = self.sessions.nodes();
        let reply = transfer(self, &call, id, move |view, key| {
            let mut objects = resolve(view, key, &message.objects)?;
            add_nested_stacks(view, &mut objects)?;
            objects.extend(stack_resources(view, &objects));
            let stacks = links_with_imports(view, key);
            let transfer = Transfer::assign_with_stacks(view, objects, &message, &stacks)?;
            if !message.force {
                reject_pending_events(&transfer, &nodes)?;
            }
            Ok(transfer)
        });
        Ok(Response::new(reply.await?))
    }

    async fn share(&self, request: Request<ShareObjectsRequest>) -> Result<Response<TeamObjectsReply>, Status> {
        let call = Call::from_request(&request);
        let message = request.into_inner();
        let id = self.request_id(&call, &message.request_id, &message)?;
        Ok(Response::new(share(self, &call, Some(id), message).await?))
    }

    async fn list_objects(
        &self,
        request: Request<ListTeamObjectsRequest>,
    ) -> Result<Response<ListTeamObjectsReply>, Status> {
        let call = Call::from_request(&request);
        let message = request.into_inner();
        let view = fresh_view(&self.replica, &call, false).await?;
        // Only the names of stacks need the key.
        let key = self.tools.secrets.credentials(&self.replica.view()).ok();
        Ok(Response::new(run_blocking(move || list(&view, key.as_ref(), &message)).await??))
    }
}

/// Changes the shares of objects. Without a request ID, it is a dry run.
pub(super) async fn share<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    request: Option<RequestId>,
    message: ShareObjectsRequest,
) -> Result<TeamObjectsReply, AdminError> {
    let reply = transfer(admin, call, request, move |view, key| {
        let stacks = links_with_imports(view, key);
        Transfer::share_with_stacks(view, resolve(view, key, &message.objects)?, &message, &stacks)
    });
    reply.await
}

/// Plans a change of ownership and commits it. Without a request ID, it is a dry run.
async fn transfer<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    request: Option<RequestId>,
    plan: impl FnOnce(&StateView, &CredentialKey) -> Result<Transfer, AdminError> + Send + 'static,
) -> Result<TeamObjectsReply, AdminError> {
    let _turn = admin.turns.next(call.deadline).await?;
    let view = fresh_view(&admin.replica, call, false).await?;
    let tools = admin.tools.clone();
    let caller = call.clone();
    let stamp = call.stamp(admin.replica.now_ms(), None);
    let planned = run_blocking(move || -> Result<_, AdminError> {
        let key = tools.secrets.credentials(&view)?;
        let mut transfer = plan(&view, &key).map_err(|mut error| {
            let details = error.diagnostics.iter_mut().map(|problem| &mut problem.message);
            name_stacks(&view, &key, details.chain([&mut error.message]));
            error
        })?;
        name_stacks(&view, &key, transfer.warnings.iter_mut().map(|warning| &mut warning.message));
        let rows = transfer.rows(&view);
        // The requests of a detached mapping can go to another. Rows of ownership, of which there can be many, guard nothing.
        let is_guarding = |row: &&RowChange| !ChangedObjects::from_rows(std::slice::from_ref(row)).is_empty();
        let guarding: Vec<RowChange> = rows.iter().filter(is_guarding).cloned().collect();
        let uploads = &Uploads::default();
        let change =
            PlannedChange { view: &view, tools: &tools, call: &caller, stamp: &stamp, uploads, rows: &guarding };
        let weakened = change.review(&mut transfer.warnings)?;
        let changes = record_changes(&view, &caller, uploads, &rows);
        let count = transfer.objects.len() as u64;
        let mut changed = Vec::from_iter(transfer.objects);
        changed.sort_by_key(|(object, _)| object.table == Table::ApiKey);
        changed.truncate(LISTED_OBJECTS_MAX);
        let objects =
            changed.into_iter().map(|(object, ownership)| describe(&view, Some(&key), object, ownership)).collect();
        let reply = TeamObjectsReply { objects, count, revision: None, diagnostics: transfer.warnings };
        Ok((rows, weakened, changes, reply))
    });
    let (rows, weakened, mut changes, mut reply) = planned.await??;
    let Some(request) = request else { return Ok(reply) };
    // The last batch is a full one, so that everything but API keys moves at once.
    for (remaining, batch) in rows.rchunks(BATCH_ROWS).enumerate().rev() {
        let stamp = call.stamp(admin.replica.now_ms(), (remaining == 0).then(|| request.clone()));
        let mut command = change(stamp, batch.to_vec());
        if remaining == 0 {
            command = with_changes(with_warnings(command, &weakened), std::mem::take(&mut changes));
        } else {
            command = with_warnings(command, &[]);
        }
        let committed = propose::here(&admin.replica, command, call.deadline).await?;
        reply.revision = Some(admin.revision(committed.number));
    }
    Ok(reply)
}

/// Returns the links of all stacks, and which of them are imports.
fn links_with_imports(view: &StateView, key: &CredentialKey) -> StackLinks {
    let mut links = stack_links(view, key);
    links.imports.extend(stack_imports(view, key));
    links
}

/// Replaces the IDs of stacks in `messages` with their names, which the planner cannot decrypt.
fn name_stacks<'a>(view: &StateView, key: &CredentialKey, messages: impl Iterator<Item = &'a mut String>) {
    let mut stacks = None;
    for message in messages.filter(|message| message.contains("stack ")) {
        for stack in &*stacks.get_or_insert_with(|| live_stacks(view, key)) {
            *message = message.replace(&format!("stack {}", stack.key), &format!("stack {}", stack.name));
        }
    }
}

/// Finds objects by ID or name.
fn resolve(view: &StateView, key: &CredentialKey, objects: &[TeamObjectRef]) -> Result<Vec<ObjectId>, AdminError> {
    let find = |TeamObjectRef { kind, id }: &TeamObjectRef| -> Result<ObjectId, AdminError> {
        let table = table_named(kind)?;
        let ids = match table {
            _ if read::exists(view, table, &[row_key(id)]) => {
                // A team can choose an ID, which must not hide another owner's name.
                let may_hide = table != Table::Stack && id_may_hide_name(view, table, &row_key(id));
                let mut ids = if may_hide { read::ids_by_name(view, table, id) } else { Vec::new() };
                ids.retain(|other| *other != row_key(id));
                ids.push(row_key(id));
                ids
            }
            Table::StagingParameter if read::exists(view, table, &[parameter_id(id)]) => vec![parameter_id(id)],
            Table::Stack => Vec::from_iter(find_stack(view, key, id)?),
            _ => read::ids_by_name(view, table, id),
        };
        match ids.as_slice() {
            [found] => check_transferable(view, ObjectId::new(table, found), &format!("{kind} {id}")),
            [] => Err(AdminError::not_found(format!("there is no {kind} with the ID or name `{id}`"))),
            _ => {
                let message = format!("{} objects of kind {kind} are named `{id}`", ids.len());
                Err(AdminError::invalid("objects", message, "select one of them by ID"))
            }
        }
    };
    objects.iter().map(find).collect()
}

/// Returns the key of the only stack that has this name or ARN.
fn find_stack(view: &StateView, key: &CredentialKey, name: &str) -> Result<Option<String>, AdminError> {
    let mut stacks = live_stacks(view, key);
    stacks.retain(|stack| stack.matches(name));
    if stacks.len() <= 1 {
        return Ok(stacks.pop().map(|stack| stack.key));
    }
    let mut choices: Vec<_> = stacks.iter().map(|stack| format!("stack/{}", stack.id)).collect();
    choices.sort();
    let message = format!("stack {name} exists in several regions; select one by ID: {}", choices.join(", "));
    Err(AdminError::invalid("objects", message, ""))
}

/// Returns `object`, unless it cannot be assigned or shared by itself.
fn check_transferable(view: &StateView, object: ObjectId, label: &str) -> Result<ObjectId, AdminError> {
    let name = view.get(object.table, &[&object.id]).map(|stored| stored.name).unwrap_or_default();
    if legacy_origin(object.table, &name).is_some() {
        let message = format!("{label} has the owner of its stack until the upgrade to feature level 5 is complete");
        return Err(AdminError::invalid("objects", message, "assign its stack"));
    }
    if has_implied_owner(object.table, &name) {
        return Err(AdminError::invalid(
            "objects",
            format!("{label} is from a bootstrap stack, and all teams use it"),
            "",
        ));
    }
    Ok(object)
}

/// Adds the descendants of the stacks among `objects`. A nested stack moves only with its parent, to whose row its own refers.
fn add_nested_stacks(view: &StateView, objects: &mut Vec<ObjectId>) -> Result<(), AdminError> {
    let mut pending: Vec<_> =
        objects.iter().filter(|object| object.table == Table::Stack).map(|object| object.id.clone()).collect();
    let mut parents = pending.iter().flat_map(|key| view.refs_from(Table::Stack, &[key])).collect::<Vec<_>>();
    while let Some(key) = pending.pop() {
        let children = view.refs_to(Table::Stack, &[&key], usize::MAX - 1).into_iter();
        pending.extend(children.filter(|(table, _)| *table == Table::Stack).map(|(_, child)| child.concat()));
        parents.retain(|parent| parent.table() == Table::Stack && parent.key.concat() != key);
        objects.push(ObjectId::new(Table::Stack, key));
    }
    if parents.is_empty() {
        return Ok(());
    }
    Err(AdminError::invalid("objects", "a nested stack has the team of its parent", "assign its root stack"))
}

/// Returns the objects that the stacks among `objects` have created.
fn stack_resources(view: &StateView, objects: &[ObjectId]) -> Vec<ObjectId> {
    let stacks: Vec<&String> =
        objects.iter().filter(|object| object.table == Table::Stack).map(|object| &object.id).collect();
    let mut resources = Vec::new();
    for (table, _) in kinds().filter(|_| !stacks.is_empty()) {
        for (key, _) in view.list::<&str>(table, &[], None, usize::MAX - 1).items {
            let object = row(table, key);
            if stack_rows::owner(view, &object).is_some_and(|owner| stacks.contains(&&owner.stack)) {
                resources.push(ObjectId::new(table, object.key.concat()));
            }
        }
    }
    resources
}
