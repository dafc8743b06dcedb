//! The owner of an object: a team, or the platform.
//!
//! Neither type has a value that means "unrestricted". A view of all owners' objects is a separate, explicit choice.

use std::{fmt, sync::Arc};

use sluice_proto::model::{Ownership, Team};

/// The platform's name in commands and shares, and its owner ID. No team can have this name.
pub const PLATFORM: &str = "none";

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
