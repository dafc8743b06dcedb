//! Validates a team.

use sluice_proto::model::Team;

use super::checker::Checker;
use crate::{
    Diagnostics,
    network::NetworkRule,
    team::{NAME_CHARS_MAX, is_name},
};

/// Checks a team's name, limits and grants.
pub fn check(team: &Team) -> Diagnostics {
    let mut checker = Checker::of_level(team.level);
    if !is_name(&team.name) {
        let message = format!(
            "expected 1 to {NAME_CHARS_MAX} characters of a-z, 0-9 and `-`, starting with a letter, found {:?}",
            team.name
        );
        checker.error("invalid-name", "name", message);
    } else if team.name == "none" {
        checker.error("reserved-name", "name", "`none` stands for no team in commands; use another name");
    }
    checker.description(team.description.as_ref());
    if let Some(name) = team.default_credential.as_deref().filter(|name| !super::credential::is_name(name)) {
        let message = format!("expected the name of a credential, found {name:?}");
        checker.error("invalid-name", "defaultCredential", message);
    }
    checker.range("maxCapacityPercent", team.max_capacity_percent, 1, 100);
    checker.range("maxStoredBytes", team.max_stored_bytes, 0, i64::MAX);
    checker.rate("rateLimit", team.rate_limit);
    checker.burst("burstLimit", team.burst_limit);
    if team.burst_limit.is_some() && team.rate_limit.is_none() {
        checker.error("invalid-value", "burstLimit", "a burst limit requires a rate limit");
    }
    checker.range("managementRateLimit", team.management_rate_limit, 1, 1_000_000);
    for (field, networks) in [("allowedNetworks", &team.allowed_networks), ("deniedNetworks", &team.denied_networks)] {
        checker.list_size(field, networks);
        for (index, network) in networks.iter().enumerate() {
            if let Err(message) = NetworkRule::parse(network) {
                checker.error("invalid-value", format!("{field}[{index}]"), message);
            }
        }
    }
    checker.list_size("allowedDomains", &team.allowed_domains);
    for (index, name) in team.allowed_domains.iter().enumerate() {
        super::domain::name(&format!("allowedDomains[{index}]"), name, &mut checker);
    }
    checker.finish()
}
