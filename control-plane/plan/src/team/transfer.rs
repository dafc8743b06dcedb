//! Moves objects between teams and shares them, without silently cutting an object off from those that it uses.

use std::collections::{BTreeMap, BTreeSet};

use sluice_model::{
    function::has_policy,
    level::FOURTH,
    limits::DIAGNOSTICS_MAX,
    owner::{Owner, PLATFORM},
    team::{kinds, may_use, needs_level_4},
};
use sluice_proto::{
    admin::{AssignObjectsRequest, ShareObjectsRequest},
    model::{Credential, Diagnostic, Function, Kind, Ownership, Team},
    raft::{RowChange, Table},
};

use super::{
    callers,
    documents::has_node_identity,
    grants,
    references::is_permitted,
    rows::{ObjectId, ownership_row, put_ownership, stored_documents},
    upgrade::is_implicitly_shared,
    uses::{api_backends, named_objects},
};
use crate::{
    StateView,
    command::level::require_level,
    document::change::removal,
    document::read,
    error::{AdminError, Reason, fault},
};

/// Pairs of an object and an object that it uses.
pub(super) type Uses = BTreeSet<(ObjectId, ObjectId)>;

/// A planned change of ownership.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Transfer {
    /// The new ownership of each object that changes.
    pub objects: BTreeMap<ObjectId, Ownership>,
    /// Problems that do not prevent the change.
    pub warnings: Vec<Diagnostic>,
    /// The new ownership of the objects that do not move, but whose policies name a moved caller.
    rebound: BTreeMap<ObjectId, Ownership>,
}

impl Transfer {
    /// Plans to move `objects`, and those that belong with them, to the request's team.
    ///
    /// # Errors
    /// The team does not exist or would exceed its limit, or an object would lose access to another.
    pub fn assign(
        view: &StateView,
        mut objects: Vec<ObjectId>,
        request: &AssignObjectsRequest,
    ) -> Result<Self, AdminError> {
        let team = if request.team.is_empty() { Team::default() } else { existing_team(view, &request.team)? };
        let (mut transfer, mut uses, mut key_uses) = (Self::default(), all_uses(view), Uses::new());
        while let Some(object) = objects.pop() {
            let mut ownership = object.ownership(view);
            if ownership.team == team.name || transfer.objects.contains_key(&object) {
                continue;
            }
            let mut companions = Vec::new();
            if object.table == Table::ApiKey {
                let plans = read::plans_of_key(view, &object.id).into_iter().map(|id| ObjectId::new(Table::Plan, id));
                for plan in plans.filter(|plan| !transfer.objects.contains_key(plan)) {
                    companions.extend(request.with_related.then(|| plan.clone()));
                    key_uses.insert((plan, object.clone()));
                }
            } else {
                companions = related(view, &uses, &object, request);
            }
            objects.extend(companions.into_iter().filter(|other| other.ownership(view).team == ownership.team));
            ownership.team.clone_from(&team.name);
            ownership.named_by_team = false;
            remove_share(&mut ownership, Owner::from_name(&team.name).name());
            transfer.objects.insert(object, ownership);
        }
        let added = transfer.objects.keys().filter(|object| object.table != Table::Stack).count() as u64;
        let count = view.team_object_count(&team.name) + added;
        if let Some(limit) = team.max_objects.filter(|limit| added > 0 && count > u64::from(*limit)) {
            let message = format!("team {} would own {count} objects, but its limit is {limit}", team.name);
            return Err(AdminError::new(Reason::Capacity, message));
        }
        grants::check_move(view, &transfer.objects)?;
        transfer.warnings.extend(transfer.default_credential_warning(view, &team));
        uses.append(&mut key_uses);
        uses.retain(|(user, used)| !transfer.preserve(view, user, used));
        transfer.rebound = callers::follow_move(view, &mut transfer);
        transfer.checked(view, &uses, request.force)
    }

    /// Plans to change the owners that share `objects`. Sharing an object again confirms a share that the upgrade added.
    ///
    /// # Errors
    /// A team does not exist, the share needs a higher feature level, or a removed owner still uses an object.
    pub fn share(view: &StateView, objects: Vec<ObjectId>, request: &ShareObjectsRequest) -> Result<Self, AdminError> {
        Self::share_with_imports(view, objects, request, Vec::new())
    }

    /// Like [`Transfer::share`], and also protects `imports`: pairs of a stack and a stack whose export it imports.
    ///
    /// # Errors
    /// As for [`Transfer::share`].
    pub fn share_with_imports(
        view: &StateView,
        objects: Vec<ObjectId>,
        request: &ShareObjectsRequest,
        imports: Vec<(ObjectId, ObjectId)>,
    ) -> Result<Self, AdminError> {
        for name in request.add_teams.iter().chain(&request.remove_teams).filter(|name| *name != PLATFORM) {
            existing_team(view, name)?;
        }
        let mut transfer = Self::default();
        for object in objects {
            let before = object.ownership(view);
            let mut after = before.clone();
            request.add_teams.iter().for_each(|name| add_share(&mut after, &Owner::from_name(name)));
            request.remove_teams.iter().for_each(|name| remove_share(&mut after, name));
            if needs_level_4(object.table, &after) {
                require_level(&format!("share of {object}"), FOURTH, view)?;
            }
            if after != before {
                transfer.objects.insert(object, after);
            }
        }
        let mut uses = if request.remove_teams.is_empty() { Uses::new() } else { all_uses(view) };
        uses.extend(imports);
        for key in transfer.objects.keys().filter(|object| object.table == Table::ApiKey) {
            let plans = read::plans_of_key(view, &key.id).into_iter();
            uses.extend(plans.map(|plan| (ObjectId::new(Table::Plan, plan), key.clone())));
        }
        transfer.checked(view, &uses, request.force)
    }

    /// Returns the rows to commit. API keys come first, so that a move that stops halfway can be repeated.
    pub fn rows(&self, view: &StateView) -> Vec<RowChange> {
        let mut objects: Vec<_> = self.objects.iter().chain(&self.rebound).collect();
        objects.sort_by_key(|(object, _)| object.table != Table::ApiKey);
        let rows = objects.into_iter().map(|(object, ownership)| {
            let row = ownership_row(object.table, &object.id);
            let version = Some(view.get(row.table(), &row.key).map_or(0, |stored| stored.version));
            if *ownership == Ownership::default() {
                removal(row, version)
            } else {
                put_ownership(object.table, &object.id, ownership, version)
            }
        });
        rows.collect()
    }

    fn default_credential_warning(&self, view: &StateView, team: &Team) -> Option<Diagnostic> {
        read::default_credential(view).filter(|_| !team.name.is_empty() && !team.allow_default_credential())?;
        self.objects.keys().find(|object| matches!(object.table, Table::RestApi | Table::Function))?;
        let message = format!("team {} may not use the default credential, so calls that rely on it fail", team.name);
        Some(as_warning(fault("default-credential-denied", "team", message, "grant it with `sluice team set`")))
    }

    /// Reports the uses that the change breaks, and node identities that it hands out. With `force`, they are warnings.
    fn checked(mut self, view: &StateView, uses: &Uses, force: bool) -> Result<Self, AdminError> {
        let mut problems = Vec::new();
        for (user, used) in uses {
            if self.breaks(view, user, used) {
                let is_move = [user, used].iter().any(|one| self.ownership(view, one).team != one.ownership(view).team);
                let hint = match is_move {
                    true => "move both objects (--with-related), share the one that is used, or pass --force",
                    false => "remove that use first, or pass --force",
                };
                problems.push(fault("team-boundary", "", format!("{user} would lose access to {used}"), hint));
            }
        }
        for (object, after) in self.objects.iter().filter(|(object, _)| object.table == Table::Credential) {
            let before = object.ownership(view);
            let mut teams = after.shared_with.iter().chain([&after.team]);
            if teams.any(|team| !team.is_empty() && !may_use(&before, team))
                && read::by_id::<Credential>(view, &object.id).as_ref().is_some_and(has_node_identity)
            {
                let message = format!("{object} would let the team use the identity of the data nodes");
                problems.push(fault("node-identity", "", message, "give the team an access key, or pass --force"));
            }
        }
        problems.truncate(DIAGNOSTICS_MAX);
        if !force && !problems.is_empty() {
            return Err(AdminError::faults(problems));
        }
        self.warnings.extend(problems.into_iter().map(as_warning));
        Ok(self)
    }

    /// Returns the ownership of an object after this change.
    pub(super) fn ownership(&self, view: &StateView, object: &ObjectId) -> Ownership {
        self.objects.get(object).cloned().unwrap_or_else(|| object.ownership(view))
    }

    /// Returns whether `user` may use `used` after this change.
    pub(super) fn allows(&self, view: &StateView, user: &ObjectId, used: &ObjectId) -> bool {
        is_permitted((user.table, &self.ownership(view, user)), (used.table, &self.ownership(view, used)))
    }

    /// Returns whether this change ends a use that works.
    fn breaks(&self, view: &StateView, user: &ObjectId, used: &ObjectId) -> bool {
        (self.objects.contains_key(user) || self.objects.contains_key(used))
            && !self.allows(view, user, used)
            && (Self::default().allows(view, user, used) || is_implicitly_shared(view, user, used))
    }

    /// Shares `used` if the move separates it from an object that commonly spans owners: the platform's plan, domain, portal or alarm, or the
    /// caller of a function that has a policy. Returns whether it did.
    fn preserve(&mut self, view: &StateView, user: &ObjectId, used: &ObjectId) -> bool {
        if !self.breaks(view, user, used) {
            return false;
        }
        let holder = Owner::from_name(&self.ownership(view, user).team);
        let spans_teams = matches!(user.table, Table::Plan | Table::DomainName | Table::Portal | Table::Alarm);
        let is_preserved = (spans_teams && holder == Owner::Platform) || is_function_with_policy(view, used);
        // Below this level, the upgrade adds the share later.
        if is_preserved && view.level() >= FOURTH {
            let mut ownership = self.ownership(view, used);
            add_share(&mut ownership, &holder);
            self.objects.insert(used.clone(), ownership);
        }
        is_preserved
    }
}

pub(super) fn add_share(ownership: &mut Ownership, owner: &Owner) {
    remove_share(ownership, owner.name());
    if !owner.owns(ownership) {
        ownership.shared_with.push(owner.name().to_owned());
        ownership.shared_with.sort_unstable();
    }
}

fn remove_share(ownership: &mut Ownership, name: &str) {
    ownership.shared_with.retain(|other| other != name);
    ownership.unreviewed.retain(|other| other != name);
}

pub(super) fn is_function_with_policy(view: &StateView, object: &ObjectId) -> bool {
    object.table == Table::Function && read::by_id::<Function>(view, &object.id).as_ref().is_some_and(has_policy)
}

/// Returns the objects that move with `object` if they have the same owner. Shared objects stay, as do the domains that map an API.
fn related(view: &StateView, uses: &Uses, object: &ObjectId, request: &AssignObjectsRequest) -> Vec<ObjectId> {
    let followed = uses.iter().filter(|(user, _)| request.with_related || user.table == Table::IamAccessKey);
    let others = followed.filter_map(|(user, used)| {
        if user == object { Some(used) } else { (used == object && user.table != Table::DomainName).then_some(user) }
    });
    let mut others: Vec<ObjectId> =
        others.filter(|other| other.ownership(view).shared_with.is_empty()).cloned().collect();
    if object.table == Table::Plan {
        others.extend(read::keys_of_plan(view, &object.id).map(|id| ObjectId::new(Table::ApiKey, id)));
    }
    others
}

/// Returns all uses between existing objects, except those of API keys.
pub(super) fn all_uses(view: &StateView) -> Uses {
    let mut uses = Uses::new();
    for (table, _) in kinds().filter(|(table, _)| !matches!(table, Table::ApiKey | Table::Stack)) {
        for (key, _) in view.list::<&str>(table, &[], None, usize::MAX - 1).items {
            let (user, mut used) = (ObjectId::new(table, key.concat()), BTreeSet::new());
            let visible = view.for_holder(table, &user.id);
            for (row, bytes) in stored_documents(view, &user) {
                used.extend(named_objects(&visible, row.table(), &bytes));
                used.extend(view.refs_from(row.table(), &row.key).iter().filter_map(ObjectId::from_row));
            }
            if table == Table::RestApi {
                used.extend(api_backends(view, &user.id));
            }
            used.retain(|used: &ObjectId| *used != user && used.exists(view));
            uses.extend(used.into_iter().map(|used| (user.clone(), used)));
        }
    }
    uses
}

/// Returns the uses of API keys by the plans of other owners that have no share of them.
pub(super) fn key_uses(view: &StateView) -> Uses {
    let mut uses = Uses::new();
    for (key, _) in view.list::<&str>(Table::Plan, &[], None, usize::MAX - 1).items {
        let plan = ObjectId::new(Table::Plan, key.concat());
        let keys = read::keys_of_plan(view, &plan.id).map(|id| ObjectId::new(Table::ApiKey, id));
        uses.extend(keys.filter(|key| !Transfer::default().allows(view, &plan, key)).map(|key| (plan.clone(), key)));
    }
    uses
}

fn existing_team(view: &StateView, name: &str) -> Result<Team, AdminError> {
    view.team_settings(name)
        .ok_or_else(|| AdminError::not_found(format!("team {name} does not exist")).about(Kind::Team, &[name]))
}

fn as_warning(diagnostic: Diagnostic) -> Diagnostic {
    Diagnostic { severity: "warning".to_owned(), ..diagnostic }
}
