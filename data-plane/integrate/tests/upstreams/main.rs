//! Calls of scripted backends over loopback sockets.

#![expect(
    clippy::unwrap_used,
    reason = "a test that cannot go on has failed; clippy sees only test functions as tests"
)]

mod address_pool;
mod codings;
mod connection_reuse;
mod disconnects;
mod dns_changes;
mod early_responses;
mod harness;
mod keep_alive;
mod mock;
mod name_resolution;
mod oracle;
mod probes;
mod responses;
mod timing;
mod tls;
mod uploads;
mod vpc_links;
