//! Finishes the response to an HTTP/1 client that has closed its sending side.
//!
//! hyper reports that as an error, but can still write if it is polled again. Its option `half_close` would hide the event, and a silent
//! stream would then never notice that its client has left.

use std::{future::poll_fn, pin::Pin, time::Duration};

use tokio::time::{Instant, timeout};

use super::{
    dispatch::Dispatcher,
    watchdog::{HalfClose, Watchdog},
};

/// The interval between checks for a reset.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A client that closes its sending side within a response is presumed to have left, unless more data follows within this time.
const SILENCE_MAX: Duration = Duration::from_millis(500);

/// Polls `connection` until the response is complete or the client has left.
pub(super) async fn finish_response<Request, Handler: FnMut(Request) -> F, F: Future>(
    dispatcher: &mut Dispatcher<'_, Request, Handler, F>,
    connection: &mut (impl Future<Output = hyper::Result<()>> + Unpin),
    watch: &Watchdog,
) -> hyper::Result<()> {
    watch.half_close.set(HalfClose::Untested);
    let presumed_gone_at = (!dispatcher.is_busy()).then(|| Instant::now() + SILENCE_MAX);
    loop {
        dispatcher.notify_connection();
        let ended = poll_fn(|cx| dispatcher.poll(Pin::new(&mut *connection), cx));
        if let Ok(ended) = timeout(CHECK_INTERVAL, ended).await {
            return ended;
        }
        let is_silent = watch.half_close.get() == HalfClose::Untested && !watch.is_blocked();
        if is_silent && presumed_gone_at.is_some_and(|time| time <= Instant::now()) {
            return Ok(());
        }
    }
}
