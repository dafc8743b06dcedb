//! The harness of the end-to-end tests: real processes on loopback, driven as an operator would.
//!
//! Promise: everything started here is stopped when its handle is dropped; every wait is on a condition and has a deadline.
//! Absent: access to the insides of a node; a test knows what the command line, HTTP and gRPC show.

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
