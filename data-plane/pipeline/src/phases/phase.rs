//! The `Phase` trait: a phase consumes the result of the previous one, and returns its own or a reason to stop.

use futures_util::FutureExt as _;
use http::Response;
use sluice_integrate::Body;
use tracing::{Level, debug, enabled};

use crate::context::exchange::Exchange;
use crate::fault::Fault;

/// What a phase returns.
pub(crate) type Flow<T> = Result<T, Halt>;

/// A response, before the gateway adds its own headers.
pub(crate) type Reply = Response<Body>;

/// The reason why the pipeline ends early.
#[derive(Debug)]
pub(crate) enum Halt {
    /// The phase produced the response itself.
    #[expect(dead_code, reason = "preflights come with a phase of their own; the pipeline already carries them")]
    Reply(Box<Reply>),
    /// The request is rejected or has failed.
    Fault(Fault),
}

impl From<Fault> for Halt {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

/// One phase of the pipeline; `'v` is the lifetime of the request's snapshot view.
pub(crate) trait Phase<'v> {
    /// The result of the previous phase.
    type In;
    /// The result that only this phase produces.
    type Out;
    /// The phase's name, for logs.
    const NAME: &'static str;
    /// The name in faults and spans; one of `phase_name::ALL`.
    const REPORTED_NAME: &'static str = Self::NAME;

    /// Runs the phase.
    async fn run(&self, input: Self::In, exchange: &mut Exchange) -> Flow<Self::Out>;
}

/// Runs one phase and attributes any fault to it.
pub(crate) fn step<'v, P: Phase<'v>>(
    phase: &P,
    input: P::In,
    exchange: &mut Exchange,
) -> impl Future<Output = Flow<P::Out>> {
    let id = *exchange.id();
    exchange.enter(P::REPORTED_NAME);
    // Not an async function, which would store its input twice and move it once more.
    phase.run(input, exchange).map(move |mut outcome| {
        if let Err(Halt::Fault(fault)) = &mut outcome {
            fault.phase = P::REPORTED_NAME;
        }
        if enabled!(Level::DEBUG) {
            let stopped = matches!(outcome, Err(Halt::Fault(_)));
            debug!(request_id = %id.uuid(), phase = P::NAME, stopped, "phase ended");
        }
        outcome
    })
}
