//! Management grants, and the protection of the identities that have one.
//!
//! A grant is a row of its own, so no operation on documents can write it. It applies to one access key with one secret.
//! While the row exists, only an admin can change the key, its user, the user's other keys and the user's policies. `roles`
//! has the grants of functions' roles.

pub(crate) mod roles;

use bytes::Bytes;
use sluice_identity::OperatorRole;
use sluice_model::owner::{Owner, OwnerId};
use sluice_plan::{
    StateView,
    document::{read, resource_kind::row},
    error::{AdminError, Reason, describe_row},
};
use sluice_proto::{
    model::{IamAccessKey, IamUser},
    raft::{DeleteRow, ManagementGrant, RowChange, RowRef, Table, row_change},
};

/// The maximum number of access keys that can be granted a management role. Every IAM identity change reads all grants.
pub(crate) const GRANTS_MAX: usize = 1_000;

/// The name of an IAM identity that can have a grant.
#[derive(Clone, Copy)]
pub(crate) enum Grantee<'a> {
    User(&'a str),
    Role(&'a str),
}

impl Grantee<'_> {
    pub(crate) fn owner(self, view: &StateView) -> Owner {
        match self {
            Self::User(name) => view.owner(Table::IamUser, name),
            Self::Role(name) => view.owner(Table::IamRole, name),
        }
    }
}

/// Returns the ID of the team to which a grant is limited, or else the platform's.
pub(crate) fn team_id(view: &StateView, grant: &ManagementGrant) -> OwnerId {
    view.stamped_owner(&grant.team, &grant.team_id)
}

/// Looks up the management role granted to an access key. Does not check whether the key has changed since then.
pub(crate) fn find(view: &StateView, access_key_id: &str) -> Option<ManagementGrant> {
    let is_valid = sluice_model::check::iam::is_access_key_id(access_key_id) || roles::is_grant_id(access_key_id);
    let stored = is_valid.then(|| view.get(Table::ManagementGrant, &[access_key_id]))??;
    read::decode(Table::ManagementGrant, &stored.bytes)
}

/// Returns all grants, ordered by access key ID.
pub(crate) fn all(view: &StateView) -> Vec<ManagementGrant> {
    // Concurrent calls can exceed the maximum slightly.
    let page = view.list::<&str>(Table::ManagementGrant, &[], None, GRANTS_MAX * 100);
    page.items.iter().filter_map(|(_, stored)| read::decode(Table::ManagementGrant, &stored.bytes)).collect()
}

pub(crate) fn is_active(key: &IamAccessKey) -> bool {
    key.status.as_deref() != Some("Inactive")
}

/// Hashes an access key's ID, encrypted secret and user, to detect changes to them. The hash is stable because encryption is deterministic.
pub(crate) fn fingerprint(view: &StateView, key: &IamAccessKey) -> Bytes {
    let user_id = read::by_id::<IamUser>(view, &key.user_name).and_then(|user| user.user_id).unwrap_or_default();
    let secret = key.secret_access_key.as_deref().unwrap_or_default();
    let text = [key.access_key_id.as_str(), &key.user_name, &user_id, secret].join("\n");
    blake3::derive_key("sluice access key fingerprint v1", text.as_bytes()).to_vec().into()
}

/// Returns the change that revokes the grant of an access key.
pub(crate) fn revocation(access_key_id: &str) -> RowChange {
    let row = Some(row(Table::ManagementGrant, vec![access_key_id.to_owned()]));
    RowChange { kind: Some(row_change::Kind::Delete(DeleteRow { row, expected_version: None })) }
}

/// Checks that only admins change IAM identities whose keys were granted a management role. If an admin deletes such a key or replaces its
/// secret, appends the grant's revocation to `rows`.
///
/// # Errors
/// `Denied` if a caller other than an admin changes a protected identity.
pub(crate) fn protect(
    view: &StateView,
    role: Option<OperatorRole>,
    rows: &mut Vec<RowChange>,
) -> Result<(), AdminError> {
    roles::protect(view, role, rows)?;
    let changes: Vec<_> = rows.iter().filter_map(IdentityChange::from_row).collect();
    if changes.is_empty() {
        return Ok(());
    }
    let grants = all(view);
    if role == Some(OperatorRole::Admin) {
        let ended = grants.iter().filter(|grant| changes.iter().any(|change| change.ends(view, grant)));
        let revocations: Vec<_> = ended.map(|grant| revocation(&grant.access_key_id)).collect();
        rows.extend(revocations);
        return Ok(());
    }
    for grant in &grants {
        let user = read::by_id::<IamUser>(view, &grant.user_name);
        if let Some(change) = changes.iter().find(|change| change.affects(view, grant, user.as_ref())) {
            let message = format!(
                "only an admin can change {}, because access key {} of user {} may manage the cluster \
                 (it has a management grant)",
                describe_row(change.row),
                grant.access_key_id,
                grant.user_name
            );
            return Err(AdminError::new(Reason::Denied, message));
        }
    }
    Ok(())
}

/// A put or delete of a user, policy or access key.
struct IdentityChange<'a> {
    row: &'a RowRef,
    id: &'a str,
    /// The new document, if an access key is put.
    new_key: Option<IamAccessKey>,
}

impl<'a> IdentityChange<'a> {
    fn from_row(change: &'a RowChange) -> Option<Self> {
        let (row, document) = match change.kind.as_ref()? {
            row_change::Kind::Put(put) => (put.row.as_ref()?, Some(&put.document)),
            row_change::Kind::Delete(delete) => (delete.row.as_ref()?, None),
            row_change::Kind::ReplaceParts(_) | row_change::Kind::Deploy(_) => return None,
        };
        let new_key = match row.table() {
            Table::IamAccessKey => document.and_then(|bytes| read::decode(Table::IamAccessKey, bytes)),
            Table::IamUser | Table::IamPolicy => None,
            _ => return None,
        };
        Some(Self { row, id: row.key.first()?, new_key })
    }

    /// Returns whether the change deletes the key of `grant`, or gives it another secret or user.
    fn ends(&self, view: &StateView, grant: &ManagementGrant) -> bool {
        let is_unchanged = |new: &IamAccessKey| {
            read::by_id::<IamAccessKey>(view, self.id)
                .is_some_and(|old| (&old.user_name, &old.secret_access_key) == (&new.user_name, &new.secret_access_key))
        };
        self.row.table() == Table::IamAccessKey
            && self.id == grant.access_key_id
            && !self.new_key.as_ref().is_some_and(is_unchanged)
    }

    /// Returns whether the change concerns the identity that has `grant`. `user` is the grant's user, if it exists.
    fn affects(&self, view: &StateView, grant: &ManagementGrant, user: Option<&IamUser>) -> bool {
        let has_user = |key: &IamAccessKey| key.user_name == grant.user_name;
        match self.row.table() {
            Table::IamUser => self.id == grant.user_name,
            Table::IamPolicy => user.is_some_and(|user| user.attached_policies.iter().any(|name| name == self.id)),
            _ => {
                self.id == grant.access_key_id
                    || self.new_key.as_ref().is_some_and(has_user)
                    || read::by_id::<IamAccessKey>(view, self.id).as_ref().is_some_and(has_user)
            }
        }
    }
}
