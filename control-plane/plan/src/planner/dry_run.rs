//! Applies planned rows to a private draft with the real state machine, so that later operations of a change see their effects.

use sluice_proto::raft::{Command, Outcome, RowChange, Stamp, outcome};
use sluice_state::{Draft, Tables, View};

use super::PENDING;
use crate::{StateView, command::change, error::AdminError};

/// The state after the rows that have been planned so far. Those rows have the version [`PENDING`].
pub struct DryRun<'a> {
    draft: View<Draft<'a, dyn Tables + 'a>>,
    stamp: Stamp,
}

impl<'a> DryRun<'a> {
    /// Starts from the committed state `base`.
    pub fn new(base: &'a StateView<'a>, stamp: &Stamp) -> Self {
        // An operator's change can select another owner for each operation, so its filter goes on top of the draft.
        let tables = match base.0.scope() {
            Some((_, unrestricted)) if base.0.name_owner().is_some() => unrestricted,
            _ => &base.0,
        };
        Self { draft: View(Draft::new(tables)), stamp: Stamp { request: None, audit: None, ..stamp.clone() } }
    }

    /// Returns the state with everything that has been applied to the draft.
    pub fn view(&self) -> &StateView<'_> {
        &self.draft
    }

    /// Applies `rows` as one change, or returns the state machine's rejection.
    pub fn play(&mut self, rows: &[RowChange]) -> Result<(), AdminError> {
        if rows.is_empty() {
            return Ok(());
        }
        self.command(&change(self.stamp.clone(), rows.to_vec()))
    }

    /// Applies `command`, or returns the state machine's rejection.
    pub fn command(&mut self, command: &Command) -> Result<(), AdminError> {
        match sluice_state::apply(&mut self.draft.0, PENDING, command).outcome {
            Outcome { kind: Some(outcome::Kind::Rejected(rejected)) } => Err(rejected.into()),
            Outcome { kind: Some(outcome::Kind::Done(_)) | None } => Ok(()),
        }
    }
}
