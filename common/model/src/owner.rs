//! The owner of an object: a team, or the platform.
//!
//! No owner means "unrestricted". Only a read can cover all owners, with a [`ReadScope`].

use std::{fmt, sync::Arc};

use sluice_proto::model::{Ownership, Team};

/// The platform's name in commands and shares, and its owner ID. No team can have this name.
pub const PLATFORM: &str = "none";

/// The gRPC metadata key with which an operator without a team names the owner that it acts for.
pub const ACTING_TEAM_METADATA: &str = "sluice-team";

/// The present owner of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Owner {
    /// The operators without a team.
    Platform,
    /// The team with this name.
    Team(Arc<str>),
}

impl Owner {
    /// Returns the owner that a command or a stored record names. An empty name is the platform.
    pub fn from_name(name: &str) -> Self {
        if name.is_empty() || name == PLATFORM { Self::Platform } else { Self::Team(name.into()) }
    }

    /// Returns the name by which commands and shares refer to this owner.
    pub fn name(&self) -> &str {
        self.team().unwrap_or(PLATFORM)
    }

    /// Returns the team's name, unless this is the platform.
    pub fn team(&self) -> Option<&str> {
        match self {
            Self::Platform => None,
            Self::Team(name) => Some(name),
        }
    }

    /// Returns whether this owner owns an object.
    pub fn owns(&self, ownership: &Ownership) -> bool {
        ownership.team == self.team().unwrap_or_default()
    }

    /// Returns whether this owner's objects may refer to an object, because it owns the object or has a share of it.
    pub fn may_use(&self, ownership: &Ownership) -> bool {
        self.owns(ownership) || ownership.shared_with.iter().any(|other| other == self.name())
    }

    /// Returns whether a name that this owner gives selects an object with `ownership`.
    pub fn selection(&self, ownership: &Ownership, name_use: NameUse) -> Selection {
        if self.owns(ownership) {
            return Selection::Own;
        }
        let is_shared = self.may_use(ownership);
        // The platform trusts every name that no team has chosen.
        let is_allowed = match (self, name_use) {
            (Self::Team(_), _) => is_shared,
            (Self::Platform, NameUse::Definition) => !ownership.named_by_team,
            (Self::Platform, NameUse::Edit) => is_shared || !ownership.protected_name,
            (Self::Platform, NameUse::Reference) => is_shared || !ownership.named_by_team,
        };
        let owner = Self::from_name(&ownership.team);
        if is_allowed { Selection::Foreign(owner) } else { Selection::Denied(owner) }
    }
}

/// The purpose for which a caller gives a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NameUse {
    /// A file or template declares the object, and creates it if it is missing.
    Definition,
    /// A command changes, deletes or invokes an existing object.
    Edit,
    /// Another object refers to it.
    Reference,
}

/// The result of selecting an object by its name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Selection {
    /// The object is the caller's.
    Own,
    /// The name selects this other owner's object. A change deserves a warning.
    Foreign(Owner),
    /// The name does not select this other owner's object.
    Denied(Owner),
}

/// The owners whose objects and data a call can list and read. Writes and references take an [`Owner`] instead.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadScope {
    /// Every owner, for an operator without a team.
    AllOwners,
    /// One owner.
    Owner(Owner),
}

impl ReadScope {
    /// Returns whether the scope covers `owner`.
    pub fn includes(&self, owner: &Owner) -> bool {
        match self {
            Self::AllOwners => true,
            Self::Owner(only) => only == owner,
        }
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Platform => out.write_str("the platform"),
            Self::Team(name) => write!(out, "team {name}"),
        }
    }
}

/// Identifies an owner for all time. Data that can outlive its object or its team is stamped with this ID.
///
/// The text is never empty and contains no colon, so an empty stamp marks data that an earlier release wrote.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OwnerId(Arc<str>);

impl OwnerId {
    /// Returns the platform's ID.
    pub fn platform() -> Self {
        Self(PLATFORM.into())
    }

    /// Returns a team's ID. For a team from before feature level 4 that is its name, which earlier releases stored with its data.
    pub fn from_team(team: &Team) -> Self {
        Self(if team.id.is_empty() { team.name.as_str().into() } else { team.id.as_str().into() })
    }

    /// Returns the ID of a new team. `unique` is a random string of letters and digits; team names contain no dot.
    pub fn for_new_team(name: &str, unique: &str) -> Self {
        Self(format!("{name}.{unique}").into())
    }

    /// Returns the ID in a stamp, unless the stamp is empty.
    pub fn from_stamp(stamp: &str) -> Option<Self> {
        (!stamp.is_empty()).then(|| Self(stamp.into()))
    }

    /// Returns the ID for the data of a deleted team whose real ID is not known. No team has it, as an ID or as a name.
    pub fn for_deleted_team(name: &str) -> Self {
        Self::for_new_team(name, "deleted")
    }

    /// Returns the owner with this ID's name, which may be a later team.
    pub fn named_owner(&self) -> Owner {
        Owner::from_name(Self::name_in(&self.0))
    }

    /// Returns the name that the owner of a stored ID has or had.
    pub fn name_in(id: &str) -> &str {
        id.split_once('.').map_or(id, |(name, _)| name)
    }

    /// Returns the ID as it is stored.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for OwnerId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}
