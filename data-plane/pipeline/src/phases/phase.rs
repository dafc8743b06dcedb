//! The `Phase` trait: a phase consumes the result of the previous one, and returns its own or a reason to stop.

use tracing::debug;

use crate::context::exchange::Exchange;
use crate::flow::Flow;

/// An asynchronous step of the request pipeline. `'v` is the lifetime of the request's configuration snapshot.
pub(crate) trait Phase<'v> {
    /// The result of the previous phase.
    type In;
    /// The result that only this phase produces.
    type Out;
    /// The phase's name in logs, faults and spans; one of `phase_name::ALL`.
    const NAME: &'static str;

    /// Runs the phase.
    async fn run(&self, input: Self::In, exchange: &mut Exchange) -> Flow<Self::Out>;
}

/// Records the start of a phase.
#[inline]
pub(crate) fn enter(name: &'static str, exchange: &mut Exchange) {
    exchange.enter(name);
    debug!(request_id = %exchange.id().uuid(), phase = name, "phase started");
}

/// Records the start of a pipeline phase, and returns the future that runs it.
///
/// Inlining builds the future in place. Otherwise the caller copies all of it, although it is mostly uninitialized.
#[inline(always)]
pub(crate) fn step<'v, P: Phase<'v>>(
    phase: &P,
    input: P::In,
    exchange: &mut Exchange,
) -> impl Future<Output = Flow<P::Out>> {
    enter(P::NAME, exchange);
    // The phase's own future: any wrapper would move its input and result once more.
    phase.run(input, exchange)
}
