//! What a phase is: it takes the previous one's proof by value and returns its own, or a reason to stop.

use futures_util::FutureExt as _;
use http::Response;
use sluice_integrate::Body;
use tracing::{Level, debug, enabled};

use crate::context::exchange::Exchange;
use crate::fault::Fault;

/// What a phase returns.
pub(crate) type Flow<T> = Result<T, Halt>;

/// The answer to a request, before the gateway's own headers.
pub(crate) type Reply = Response<Body>;

/// Why the journey ends before its last phase.
#[derive(Debug)]
pub(crate) enum Halt {
    /// An answer on purpose.
    #[expect(dead_code, reason = "preflights come with a phase of their own; the journey already carries them")]
    Reply(Box<Reply>),
    /// It cannot go on.
    Fault(Fault),
}

impl From<Fault> for Halt {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

/// One step of the journey of a request that lives on a view for `'v`.
pub(crate) trait Phase<'v> {
    /// The proof of the previous phase.
    type In;
    /// The proof that only this phase can make.
    type Out;
    /// The phase's verb, for logs.
    const NAME: &'static str;
    /// The name in faults and spans; one of `phase_name::ALL`.
    const REPORTED_NAME: &'static str = Self::NAME;

    /// Takes the step.
    async fn run(&self, input: Self::In, exchange: &mut Exchange) -> Flow<Self::Out>;
}

/// Runs one phase, and says of a fault that it arose there.
pub(crate) fn step<'v, P: Phase<'v>>(
    phase: &P,
    input: P::In,
    exchange: &mut Exchange,
) -> impl Future<Output = Flow<P::Out>> {
    let id = *exchange.id();
    exchange.enter(P::REPORTED_NAME);
    // Not an async function: that would hold what it is given twice, and move it once more.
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
