//! The end-to-end test harness. It runs real processes on loopback and drives them as an operator would.
//!
//! Dropping a handle stops whatever it started. Every wait polls a condition and has a timeout. Tests observe nodes only through the CLI,
//! HTTP and gRPC.

pub mod arrivals;
pub mod aws;
pub mod backend;
pub mod balancer;
pub mod certified;
pub mod cli;
pub mod cluster;
pub mod dev;
pub mod fixture;
pub mod follow;
pub mod functions;
pub mod grpc;
pub mod history;
pub mod hooks;
pub mod http;
pub mod load;
pub mod machines;
pub mod netns;
pub mod node;
pub mod outage;
pub mod peer_link;
pub mod ports;
pub mod power;
pub mod process;
pub mod relay;
pub mod release;
pub mod reporter;
pub mod reports;
pub mod script;
pub mod terminal;
pub mod tls;
pub mod volume;
pub mod wait;
pub mod writer;
