//! Names the differences from Lambda that may be the cause of a function's failure, in its log and in its errors.

use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use serde_json::Value;
use sluice_compile::LocalFunction;
use sluice_model::function::runtime::{Runtime, architecture_mismatch, version_mismatch};
use sluice_model::lossy_json;

use super::interpreters::architecture;
use super::{WRAPPER_VARIABLE, variable};
use crate::logs::Logs;

pub(crate) const EXTENSIONS_API: &str =
    "Sluice does not serve Lambda's Extensions, Logs and Telemetry APIs; remove the extension, or use its library form";
pub(super) const WEB_ADAPTER: &str = "if the function starts a web server for Lambda Web Adapter, which Sluice does not run, \
    use a handler such as Mangum or serverless-http, or run the server behind an HTTP_PROXY integration";
const EXTENSIONS: &str = "a layer has Lambda extensions in /opt/extensions, which Sluice does not run; use their library form, \
    such as the AWS SDK for secrets, or Mangum or serverless-http for Lambda Web Adapter";
const PORT_IN_USE: &str = "function processes share the data node's network, unlike on Lambda, so only one can listen on a port; \
    remove the call to listen, or use port 0";

/// How Node.js, Rust and the C libraries report `EADDRINUSE`. Go and asyncio use a lowercase first letter.
const PORT_ERRORS: [&str; 4] = ["EADDRINUSE", "AddrInUse", "ddress already in use", "ddress in use"];
/// The length of the start of an error that is searched, in bytes.
const SEARCHED_BYTES_MAX: usize = 4_096;
/// How many of the latest log events are searched for the cause of an exit.
const SEARCHED_EVENTS_MAX: usize = 50;

/// The hints for one process.
#[derive(Debug)]
pub(crate) struct Hints {
    function: Arc<LocalFunction>,
    logs: Logs,
    /// The start of the process, in Unix milliseconds.
    started_ms: u128,
    /// The possible causes of a failed start.
    causes: Vec<String>,
}

impl Hints {
    /// Logs what the node cannot provide to a function that runs with the version `used`.
    pub(crate) fn new(
        function: &Arc<LocalFunction>,
        used: Option<Runtime>,
        layers: Option<&Path>,
        logs: &Logs,
    ) -> Self {
        let started_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let mut hints = Self { function: Arc::clone(function), logs: logs.clone(), started_ms, causes: Vec::new() };
        let version = used.and_then(|used| version_mismatch(&function.document, used));
        for mismatch in version.into_iter().chain(architecture_mismatch(&function.document, architecture())) {
            hints.add(&mismatch);
        }
        if layers.is_some_and(|layers| layers.join("extensions").is_dir()) {
            hints.add(EXTENSIONS);
        }
        hints
    }

    /// Logs a possible cause of a failed start, once.
    pub(crate) fn add(&mut self, cause: &str) {
        if !self.causes.iter().any(|known| known == cause) {
            self.log(cause);
            self.causes.push(cause.to_owned());
        }
    }

    /// Notes the usual reason why a wrapper or a custom runtime never requests an event.
    pub(crate) fn add_for_start_timeout(&mut self) {
        let function = &self.function.document;
        if function.runtime.starts_with("provided") || variable(function, WRAPPER_VARIABLE).is_some() {
            self.add(WEB_ADAPTER);
        }
    }

    /// Adds the possible causes to the error of a failed start.
    pub(crate) fn start_error(&self, error: Bytes) -> Bytes {
        self.causes.iter().fold(self.exit_error(error), |error, cause| append(error, cause))
    }

    /// Explains the error of a process that has ended, whose output may have the cause.
    pub(crate) fn exit_error(&self, error: Bytes) -> Bytes {
        let events = self.logs.of(&self.function.document.function_name);
        let mut recent = events.iter().rev().take(SEARCHED_EVENTS_MAX);
        if recent.any(|event| u128::from(event.timestamp) >= self.started_ms && is_port_error(event.message.as_bytes()))
        {
            return self.port_error(error);
        }
        self.handler_error(error)
    }

    /// Explains an error that the function has reported.
    pub(crate) fn handler_error(&self, error: Bytes) -> Bytes {
        if is_port_error(&error) { self.port_error(error) } else { error }
    }

    fn port_error(&self, error: Bytes) -> Bytes {
        self.log(PORT_IN_USE);
        append(error, PORT_IN_USE)
    }

    fn log(&self, message: &str) {
        self.logs.write(&self.function.document.function_name, "", message);
    }
}

fn is_port_error(text: &[u8]) -> bool {
    let text = String::from_utf8_lossy(&text[..text.len().min(SEARCHED_BYTES_MAX)]);
    PORT_ERRORS.iter().any(|error| text.contains(error))
}

/// Appends `hint` to the `errorMessage` of an error payload, if it has one.
fn append(error: Bytes, hint: &str) -> Bytes {
    let Ok(mut value) = lossy_json::from_slice::<Value>(&error) else { return error };
    let Some(Value::String(message)) = value.get_mut("errorMessage") else { return error };
    *message = format!("{}; {hint}", message.trim_end());
    value.to_string().into()
}
