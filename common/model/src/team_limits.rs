//! The limits that stop one team from exhausting what all teams use, with their defaults.

use sluice_proto::model::Team;

/// The percentage of each common maximum that a team may use by default.
pub const CAPACITY_PERCENT_DEFAULT: u32 = 20;
/// The size of the configuration and code that a team may store by default.
pub const STORED_BYTES_DEFAULT: u64 = 4 << 30;

/// Returns the percentage of each common maximum that a team may use.
pub fn capacity_percent(team: &Team) -> Option<u32> {
    team.max_capacity_percent.or(has_defaults(team).then_some(CAPACITY_PERCENT_DEFAULT))
}

/// Returns the part of a common `maximum` that a team may use, or `None` if only the maximum itself applies.
pub fn capacity(team: &Team, maximum: u64) -> Option<u64> {
    capacity_percent(team).filter(|percent| *percent < 100).map(|percent| maximum * u64::from(percent) / 100)
}

/// Returns the size of the configuration and code that a team may store.
pub fn stored_bytes_max(team: &Team) -> Option<u64> {
    team.max_stored_bytes.map(i64::unsigned_abs).or(has_defaults(team).then_some(STORED_BYTES_DEFAULT))
}

/// A team from before feature level 4 may already use more than the defaults. Its ID is empty or equal to its name.
fn has_defaults(team: &Team) -> bool {
    !team.id.is_empty() && team.id != team.name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_team_has_defaults() {
        for (id, percent, expected) in [
            ("", None, (None, None)),
            ("shop", None, (None, None)),
            ("shop", Some(5), (Some(50), None)),
            ("shop.x1", None, (Some(200), Some(STORED_BYTES_DEFAULT))),
            ("shop.x1", Some(100), (None, Some(STORED_BYTES_DEFAULT))),
        ] {
            let team = Team { name: "shop".into(), id: id.into(), max_capacity_percent: percent, ..Team::default() };
            assert_eq!((capacity(&team, 1_000), stored_bytes_max(&team)), expected, "{id} {percent:?}");
        }
    }
}
