//! Moves objects between teams and shares them, without silently cutting an object off from those that it uses.

use std::collections::{BTreeMap, BTreeSet};

use sluice_model::{
    function::has_policy,
    limits::DIAGNOSTICS_MAX,
    team::{OwnershipRule, kinds, may_use, rule},
};
use sluice_proto::{
    admin::{AssignObjectsRequest, ShareObjectsRequest},
    model::{Credential, Diagnostic, Function, Kind, Ownership, Team},
    raft::{RowChange, Table},
};

use super::{
    documents::has_node_identity,
    rows::{ObjectId, ownership_row, put_ownership, stored_documents},
    uses::{api_backends, named_objects},
};
use crate::{
    StateView,
    document::change::removal,
    document::read,
    error::{AdminError, Reason, fault},
};

/// Pairs of an object and an object that it uses.
type Uses = BTreeSet<(ObjectId, ObjectId)>;

/// A planned change of ownership.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Transfer {
    /// The new ownership of each object that changes.
    pub objects: BTreeMap<ObjectId, Ownership>,
    /// Problems that do not prevent the change.
    pub warnings: Vec<Diagnostic>,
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
            ownership.shared_with.retain(|other| *other != team.name);
            transfer.objects.insert(object, ownership);
        }
        let added = transfer.objects.keys().filter(|object| object.table != Table::Stack).count() as u64;
        let count = view.team_object_count(&team.name) + added;
        if let Some(limit) = team.max_objects.filter(|limit| added > 0 && count > u64::from(*limit)) {
            let message = format!("team {} would own {count} objects, but its limit is {limit}", team.name);
            return Err(AdminError::new(Reason::Capacity, message));
        }
        transfer.warnings.extend(transfer.default_credential_warning(view, &team));
        uses.append(&mut key_uses);
        transfer.checked(view, &uses, request.force)
    }

    /// Plans to change the teams that share `objects`.
    ///
    /// # Errors
    /// A team does not exist, a kind cannot be shared, or a removed team still uses an object.
    pub fn share(view: &StateView, objects: Vec<ObjectId>, request: &ShareObjectsRequest) -> Result<Self, AdminError> {
        for name in request.add_teams.iter().chain(&request.remove_teams) {
            existing_team(view, name)?;
        }
        let is_shareable = |table: Table| matches!(rule(table), OwnershipRule::Shareable(_));
        let mut transfer = Self::default();
        for object in objects {
            if !is_shareable(object.table) {
                let names: Vec<&str> =
                    kinds().filter(|(table, _)| is_shareable(*table)).map(|(_, name)| name).collect();
                let hint = format!("teams can share these kinds: {}", names.join(", "));
                return Err(AdminError::invalid("objects", format!("{object} cannot be shared"), hint));
            }
            let before = object.ownership(view);
            let mut teams: BTreeSet<String> = before.shared_with.iter().chain(&request.add_teams).cloned().collect();
            teams.retain(|team| *team != before.team && !request.remove_teams.contains(team));
            let after = Ownership { team: before.team.clone(), shared_with: teams.into_iter().collect() };
            if after != before {
                transfer.objects.insert(object, after);
            }
        }
        let uses = if request.remove_teams.is_empty() { Uses::new() } else { all_uses(view) };
        transfer.checked(view, &uses, request.force)
    }

    /// Returns the rows to commit. API keys come first, so that a move that stops halfway can be repeated.
    pub fn rows(&self, view: &StateView) -> Vec<RowChange> {
        let mut objects: Vec<_> = self.objects.iter().collect();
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
        let (unchanged, mut problems) = (Self::default(), Vec::new());
        for (user, used) in uses {
            if !self.allows(view, user, used) && unchanged.allows(view, user, used) {
                let hint = "move both objects (--with-related), share the one that is used, or pass --force";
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

    /// Returns whether `user` may use `used` after this change.
    fn allows(&self, view: &StateView, user: &ObjectId, used: &ObjectId) -> bool {
        let [of_user, of_used] =
            [user, used].map(|one| self.objects.get(one).cloned().unwrap_or_else(|| one.ownership(view)));
        let spans_teams = matches!(user.table, Table::Plan | Table::DomainName | Table::Portal | Table::Alarm);
        of_user.team == of_used.team
            || may_use(&of_used, &of_user.team)
            || (spans_teams && of_user.team.is_empty())
            || ((user.table, used.table) == (Table::DomainName, Table::RestApi) && may_use(&of_user, &of_used.team))
            || (used.table == Table::Function
                && read::by_id::<Function>(view, &used.id).as_ref().is_some_and(has_policy))
    }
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
fn all_uses(view: &StateView) -> Uses {
    let mut uses = Uses::new();
    for (table, _) in kinds().filter(|(table, _)| !matches!(table, Table::ApiKey | Table::Stack)) {
        for (key, _) in view.list::<&str>(table, &[], None, usize::MAX - 1).items {
            let (user, mut used) = (ObjectId::new(table, key.concat()), BTreeSet::new());
            for (row, bytes) in stored_documents(view, &user) {
                used.extend(named_objects(view, row.table(), &bytes));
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

fn existing_team(view: &StateView, name: &str) -> Result<Team, AdminError> {
    view.team_settings(name)
        .ok_or_else(|| AdminError::not_found(format!("team {name} does not exist")).about(Kind::Team, &[name]))
}

fn as_warning(diagnostic: Diagnostic) -> Diagnostic {
    Diagnostic { severity: "warning".to_owned(), ..diagnostic }
}
