//! Guards the changes of a command that has resolved a name to another owner's object.
//!
//! The CLI sends IDs, so the control node cannot tell that the operator gave a name. Reads stay free.

use std::cell::RefCell;

use sluice_proto::{admin::GetReply, model::Diagnostic};

use crate::{
    error::{CliError, Exit},
    output::Output,
};

/// The errors and warnings for the command's next change.
#[derive(Default)]
pub(super) struct ForeignNames {
    error: RefCell<Option<String>>,
    warnings: RefCell<Vec<(Output, Diagnostic)>>,
}

impl ForeignNames {
    /// Records that `object`, such as `api orders`, was resolved to the team's object `id`, which `reply` describes.
    pub(super) fn record(&self, object: &str, id: &str, reply: &GetReply, output: Output) {
        let team = &reply.team;
        let message = format!("{object} belongs to team {team}");
        let remedy = format!("pass --team {team} or the ID {id} if that is intended");
        if reply.protected_name {
            self.error.replace(Some(format!("{message}; {remedy}")));
            return;
        }
        let warning = sluice_model::Diagnostic::warning("team-object", "", message).hint(remedy).into();
        let mut warnings = self.warnings.borrow_mut();
        if warnings.iter().all(|(_, other)| *other != warning) {
            warnings.push((output, warning));
        }
    }

    /// Prints the pending warnings.
    ///
    /// # Errors
    /// A name selected an object that only its ID, `--team` or a share can select for a change.
    pub(super) fn check_change(&self) -> Result<(), CliError> {
        if let Some(message) = self.error.borrow().clone() {
            return Err(CliError::new(Exit::Failed, "denied", message));
        }
        for (output, warning) in self.warnings.take() {
            output.warnings(&[warning]);
        }
        Ok(())
    }
}
