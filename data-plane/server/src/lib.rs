//! One data-plane node: listeners, HTTP engine, operations port, drain.
//!
//! A node is some traffic cores, each a thread with a socket, connections, counters and backends of its own, and one
//! runtime for all that is not traffic. Promise: no process-wide state; what a core does for a request is
//! `sluice-pipeline`. Absent: WebSockets.

mod access_log;
mod bounds;
mod cache;
mod checked;
mod configuration;
mod connection;
mod drain;
mod entry;
mod excess;
mod exposition;
mod failure;
mod folder_lock;
mod functions;
mod handshakes;
mod limits;
mod listener;
mod node;
mod operations;
mod outlets;
mod peers;
mod reporting;
mod settings;
mod sockets;
mod spread;
mod stories;
mod telling;
mod tester;
mod tls;
mod traffic;
mod watch;

pub use configuration::ConfigurationFailure;
pub use failure::StartFailure;
pub use folder_lock::FolderFailure;
pub use listener::ListenFailure;
pub use node::DataNode;
pub use settings::{OtlpProtocol, OtlpSignal, PathAddresses, Settings};
pub use sluice_function::launch_if_asked;
pub use tls::{CertificateFailure, ClientTlsFailure};
