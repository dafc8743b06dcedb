//! Example-based and property tests of the whole state machine.

mod alarms;
mod apis;
mod audit;
mod cluster;
mod cost;
mod golden;
mod golden_log;
mod golden_log_of_access;
mod golden_log_of_alarms;
mod invariants;
mod operators;
mod presence;
mod properties;
mod removal;
mod requests;
mod reset_time;
mod restore;
mod restore_history;
mod rules;
mod stamps;
mod team_usage;
mod usage;
