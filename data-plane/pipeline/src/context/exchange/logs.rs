//! The settings and buffers for the access log and the execution log of a request.

use http::request;
use sluice_compile::ExecutionLog;

use super::Exchange;
use crate::context::logged_stage::LoggedStage;
use crate::context::snapshot::StageState;
use crate::telemetry::log_buffer::{LineBuffer, LineOrigin};
use crate::telemetry::step_recorder::for_execution_log;

impl Exchange {
    /// The stage's access log settings, if this node writes logs.
    pub(crate) fn logged(&self) -> Option<&LoggedStage> {
        self.stage_state.as_ref()?.logged()
    }

    /// Returns the access log buffer and the state of the request's stage. Returns `None` if logging is disabled or no stage matched.
    pub(crate) fn access_lines(&self) -> Option<(&LineBuffer, &StageState)> {
        self.core.access_log.as_ref().zip(self.stage_state.as_deref())
    }

    /// Enables the execution log for this request, if this node writes logs.
    pub(crate) fn log_execution(&mut self, log: ExecutionLog, parts: &request::Parts) {
        if self.core.execution_log.is_some() {
            let trace = for_execution_log(log, parts, &self.redacted());
            let extras = self.extras.get_or_insert_default();
            extras.trace = trace;
            extras.execution_log = Some(log);
        }
    }

    /// Returns the execution log buffer and the state of the request's stage. Returns `None` if logging is disabled or no stage matched.
    pub(crate) fn execution_lines(&self) -> Option<(&LineBuffer, &StageState)> {
        self.core.execution_log.as_ref().zip(self.stage_state.as_deref())
    }

    pub(crate) fn execution_log(&self) -> Option<ExecutionLog> {
        self.extras.as_ref()?.execution_log
    }

    /// Returns the metadata for this request's log lines, such as its ID and stage.
    #[inline]
    pub(crate) fn line_origin<'a>(&self, stage_state: &'a StageState) -> LineOrigin<'a> {
        let request_id = self.id.uuid().as_u128();
        LineOrigin {
            request_id,
            status: self.outcome(),
            stage: stage_state.name(),
            owner: &stage_state.owner_id,
            stage_indexes: &stage_state.in_lines,
        }
    }
}
