//! The authenticated caller.

use std::ops::Deref;

use http::Extensions;
use sluice_identity::{OperatorRole, Peer, Role, TeamMembership};
use sluice_model::owner::{Owner, OwnerId};

use super::{
    iam::IamPrincipal,
    restrictions::{BACKUP_ROLE, Restriction},
};

/// The role of every IAM principal, in the audit trail and in forwarded calls.
pub(crate) const IAM_ROLE: &str = "iam";

/// The authenticated caller.
#[derive(Debug, Clone)]
pub(crate) enum Principal {
    /// An operator, a node or an anonymous client.
    Peer(PeerPrincipal),
    /// An IAM user or role session.
    Iam(Box<IamPrincipal>),
}

/// A [`Peer`] with the limit that applies in addition to its role.
#[derive(Debug, Clone)]
pub(crate) struct PeerPrincipal {
    pub(crate) peer: Peer,
    pub(crate) restriction: Option<Restriction>,
}

impl Deref for PeerPrincipal {
    type Target = Peer;

    fn deref(&self) -> &Peer {
        &self.peer
    }
}

impl From<Peer> for Principal {
    /// Returns an unrestricted caller. For a stored operator, use [`super::operators::restrict`].
    fn from(peer: Peer) -> Self {
        Self::Peer(PeerPrincipal { peer, restriction: None })
    }
}

impl Principal {
    /// Returns the caller that authentication added to a request, or an anonymous one.
    pub(crate) fn from_extensions(extensions: &Extensions) -> Self {
        match extensions.get::<IamPrincipal>() {
            Some(principal) => Self::Iam(Box::new(principal.clone())),
            None => Self::Peer(PeerPrincipal {
                peer: extensions.get().cloned().unwrap_or_else(Peer::anonymous),
                restriction: extensions.get().cloned(),
            }),
        }
    }

    /// Adds the caller to a request. An IAM principal gets no [`Peer`], so services that know only peers treat it as anonymous.
    pub(crate) fn insert_into(self, extensions: &mut Extensions) {
        if let Some(team) = self.team() {
            extensions.insert(TeamMembership::new(team));
        }
        match self {
            Self::Peer(PeerPrincipal { peer, restriction }) => {
                extensions.insert(peer);
                if let Some(restriction) = restriction {
                    extensions.insert(restriction);
                }
            }
            Self::Iam(principal) => drop(extensions.insert(*principal)),
        }
    }

    /// Returns the name that commands and the audit trail record.
    pub(crate) fn actor(&self) -> &str {
        match self {
            Self::Peer(peer) => &peer.actor,
            Self::Iam(principal) => &principal.actor,
        }
    }

    /// Returns the team to which the caller is limited.
    pub(crate) fn team(&self) -> Option<&str> {
        match self {
            Self::Peer(PeerPrincipal { restriction: Some(Restriction::Team(team)), .. }) => {
                Some(OwnerId::name_in(team.as_str()))
            }
            Self::Peer(_) => None,
            Self::Iam(principal) => principal.owner.team(),
        }
    }

    /// Returns the caller's team, or else the platform.
    pub(crate) fn owner(&self) -> Owner {
        self.owner_id().named_owner()
    }

    /// Returns the ID of the caller's owner, which may no longer exist.
    pub(crate) fn owner_id(&self) -> OwnerId {
        match self {
            Self::Peer(PeerPrincipal { restriction: Some(Restriction::Team(team)), .. }) => team.clone(),
            Self::Peer(_) => OwnerId::platform(),
            Self::Iam(principal) => principal.owner_id.clone(),
        }
    }

    /// Returns whether the caller is a function's code. Unlike an operator, a function of the platform acts for no other owner.
    pub(crate) fn is_function(&self) -> bool {
        matches!(self, Self::Iam(principal) if principal.caller.is_function)
    }

    /// Returns the owner ID of the caller's team for an audit entry, or an empty string without a team.
    pub(crate) fn audited_team(&self) -> String {
        self.team().map(|_| self.owner_id().to_string()).unwrap_or_default()
    }

    pub(crate) fn is_backup_only(&self) -> bool {
        matches!(self, Self::Peer(PeerPrincipal { restriction: Some(Restriction::BackupOnly), .. }))
    }

    pub(crate) fn role_name(&self) -> &'static str {
        match self {
            Self::Peer(_) if self.is_backup_only() => BACKUP_ROLE,
            Self::Peer(peer) => peer.role.as_str(),
            Self::Iam(_) => IAM_ROLE,
        }
    }

    /// Returns the role of an operator, or the role that is granted to an IAM principal's access key. The `backup` role has none.
    pub(crate) fn operator_role(&self) -> Option<OperatorRole> {
        match self {
            Self::Peer(PeerPrincipal { peer: Peer { role: Role::Operator(role), .. }, .. })
                if !self.is_backup_only() =>
            {
                Some(*role)
            }
            Self::Peer(_) => None,
            Self::Iam(principal) => principal.role,
        }
    }

    /// Returns the node ID if the caller is a node.
    pub(crate) fn node_id(&self) -> Option<&str> {
        match self {
            Self::Peer(peer) => peer.node_id.as_deref(),
            Self::Iam(_) => None,
        }
    }
}
