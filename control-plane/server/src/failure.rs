//! Why a control node does not start or does not go on, for the operator.

use std::path::PathBuf;

use sluice_identity::{IdentityFailure, REMOVED_STATUS};
use sluice_raft::{ProposeFailure, RaftFailure};
use sluice_settings::REFUSED_SETTINGS_STATUS;
use sluice_telemetry::TracingFailure;

impl StartFailure {
    /// The exit status of the process: that of wrong settings and that of a node which was removed say that it is not to be
    /// started again; with 1 it may be better after a pause.
    pub fn exit_status(&self) -> u8 {
        match self {
            Self::Identity(IdentityFailure::Removed { .. }) => REMOVED_STATUS,
            failure if failure.is_of_settings() => REFUSED_SETTINGS_STATUS,
            _ => 1,
        }
    }

    /// Whether it stays as it is until someone changes a setting, whatever becomes of the machine and of other nodes.
    fn is_of_settings(&self) -> bool {
        match self {
            Self::Advertise { .. }
            | Self::ConsoleOidc { .. }
            | Self::Development
            | Self::PlaintextWithoutBootstrap
            | Self::Log(_)
            | Self::Raft(RaftFailure::Settings { .. }) => true,
            Self::Identity(failure) => failure.is_of_settings(),
            _ => false,
        }
    }
}

/// A control node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartFailure {
    /// `--bootstrap` on a folder that has state.
    #[error("the data directory {} already holds a node of cluster {cluster}; start it without --bootstrap, or use an \
             empty --data-dir", .folder.display())]
    AlreadyFounded {
        /// The folder.
        folder: PathBuf,
        /// Whose node it is.
        cluster: String,
    },
    /// An empty folder, and no word of what to do.
    #[error("the data directory {} does not belong to a cluster yet; pass --bootstrap to start a new cluster, or \
             --join URL --join-token-file FILE to join one", .folder.display())]
    Nothing {
        /// The folder.
        folder: PathBuf,
    },
    /// `--development` on a node that others can reach, or in a cluster with TLS.
    #[error(
        "--development disables authentication, so it needs a cluster without TLS and --listen-http on loopback; remove it"
    )]
    Development,
    /// The console's OpenID Connect settings are incomplete.
    #[error("signing in to the console with OpenID Connect also requires --{setting}")]
    ConsoleOidc {
        /// The missing setting.
        setting: &'static str,
    },
    /// A file that must be there is not.
    #[error("{} is missing; restore it from a copy of this node's data directory, or remove the node and join it again", .path.display())]
    Missing {
        /// The file.
        path: PathBuf,
    },
    /// An address to announce that others could not use.
    #[error("--{setting} must be a HOST:PORT that other nodes can reach, found {found}")]
    Advertise {
        /// The setting.
        setting: &'static str,
        /// As given.
        found: String,
    },
    /// `--plaintext` where certificates are.
    #[error(
        "--plaintext requires --bootstrap, because it applies only when creating a new cluster (one without TLS \
         certificates)"
    )]
    PlaintextWithoutBootstrap,
    /// Log lines cannot be written as `--log` says.
    #[error(transparent)]
    Log(#[from] TracingFailure),
    /// Identity, channels or listeners.
    #[error(transparent)]
    Identity(#[from] IdentityFailure),
    /// Raft and its storage.
    #[error(transparent)]
    Raft(#[from] RaftFailure),
    /// The first commands of the cluster.
    #[error("cannot initialize the cluster: {0}")]
    Founding(#[from] ProposeFailure),
    /// A part of the node stopped by itself.
    #[error("{part} stopped: {reason}")]
    Stopped {
        /// Which.
        part: &'static str,
        /// Why.
        reason: String,
    },
}
