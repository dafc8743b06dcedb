//! The flags of `team create` and `team set`.

use clap::{Args, value_parser};
use sluice_proto::model::Team;
use sluice_settings::bytes_within;

use crate::args::rate::{Limit, parse_burst, parse_rate};

#[derive(Debug, Default, PartialEq, Args)]
pub(crate) struct Settings {
    /// Description of the team
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Maximum number of objects that the team owns, or none
    #[arg(long, value_parser = parse_count, value_name = "N")]
    max_objects: Option<Limit<u32>>,
    /// Percentage that the team may use of each maximum that all teams have in common, such as the number of alarms; a
    /// new team has 20
    #[arg(long, value_parser = value_parser!(u32).range(1..=100), value_name = "PERCENT")]
    max_capacity_percent: Option<u32>,
    /// Maximum size of the team's configuration and code; a new team has 4GiB
    #[arg(long, value_parser = bytes_within(0..=1 << 50), value_name = "BYTES")]
    max_stored_bytes: Option<u64>,
    /// Maximum number of processes of the team's functions on each data node, or none
    #[arg(long, value_parser = parse_count, value_name = "N")]
    max_function_processes: Option<Limit<u32>>,
    /// Request rate of all the team's APIs together, such as 100 or 600/m, or none
    #[arg(long, value_parser = parse_rate, value_name = "RATE")]
    rate: Option<Limit<f64>>,
    /// Burst size for --rate, or none for one second of the rate
    #[arg(long, value_parser = parse_burst, value_name = "N")]
    burst: Option<Limit<i32>>,
    /// Management calls per second on each control node, or none
    #[arg(long, value_parser = parse_count, value_name = "N")]
    management_rate: Option<Limit<u32>>,
    /// Let integrations and webhooks reach only these comma-separated addresses or ranges; none clears the list
    #[arg(long, value_delimiter = ',', value_name = "CIDR")]
    allowed_networks: Vec<String>,
    /// Never let integrations and webhooks reach these comma-separated addresses or ranges; none clears the list
    #[arg(long, value_delimiter = ',', value_name = "CIDR")]
    denied_networks: Vec<String>,
    /// Let members create custom domains and ACME certificates for these comma-separated names, such as
    /// `*.shop.example.com`; none clears the list
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    allowed_domains: Vec<String>,
    /// AWS credential that replaces the cluster's default credential for this team, or none
    #[arg(long, value_name = "NAME")]
    default_credential: Option<String>,
    /// Let the team's integrations and functions use the default AWS credential
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    allow_default_credential: Option<bool>,
    /// Let members call other AWS services through the relay
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    allow_relay: Option<bool>,
}

impl Settings {
    /// Returns `team` with the values of the flags that are set.
    pub(super) fn apply(self, team: Team) -> Team {
        let burst_limit = team.burst_limit.filter(|_| self.rate != Some(Limit::None));
        Team {
            description: self.description.or(team.description),
            max_objects: self.max_objects.map_or(team.max_objects, Limit::value),
            max_capacity_percent: self.max_capacity_percent.or(team.max_capacity_percent),
            max_stored_bytes: self.max_stored_bytes.map(u64::cast_signed).or(team.max_stored_bytes),
            max_function_processes: self.max_function_processes.map_or(team.max_function_processes, Limit::value),
            rate_limit: self.rate.map_or(team.rate_limit, Limit::value),
            burst_limit: self.burst.map_or(burst_limit, Limit::value),
            management_rate_limit: self.management_rate.map_or(team.management_rate_limit, Limit::value),
            allowed_networks: replace_list(self.allowed_networks, team.allowed_networks),
            denied_networks: replace_list(self.denied_networks, team.denied_networks),
            allowed_domains: replace_list(self.allowed_domains, team.allowed_domains),
            default_credential: match self.default_credential {
                Some(name) => Some(name).filter(|name| name != "none"),
                None => team.default_credential,
            },
            allow_default_credential: self.allow_default_credential.or(team.allow_default_credential),
            allow_relay: self.allow_relay.or(team.allow_relay),
            ..team
        }
    }
}

fn replace_list(flag: Vec<String>, stored: Vec<String>) -> Vec<String> {
    match flag.as_slice() {
        [] => stored,
        [only] if only == "none" => Vec::new(),
        _ => flag,
    }
}

fn parse_count(text: &str) -> Result<Limit<u32>, String> {
    if text == "none" {
        return Ok(Limit::None);
    }
    text.parse().map(Limit::To).map_err(|_| format!("expected a whole number or none, found `{text}`"))
}
