//! Turns a finished request into log lines and a failure record.
//!
//! This layer reads the `Exchange` only, so a new phase needs no change here.

pub(crate) mod access_log;
pub(crate) mod completion;
pub(crate) mod execution_log;
pub(crate) mod failed_request;
pub(crate) mod waf_log;
