//! An open-loop HTTP/1.1 load generator for loopback. `tests/bench/open_loop.py` runs it.
//!
//! Requests are due at equal intervals, whether or not earlier ones have finished. Latency counts from the time at which a request
//! was due, so a stall of the server or of the generator is charged to every request that it delays (no coordinated omission).
//!
//! The output is two native `f64` for each request, in the order of the schedule: its latency, and the generator's delay, in seconds.

mod connection;
mod schedule;

use std::io::{self, Write as _};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};

use self::schedule::Generator;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [port, request, body_bytes, rate, count, connections] = arguments.as_slice() else {
        bail!("usage: sluice-open-loop PORT REQUEST BODY_BYTES RATE COUNT CONNECTIONS");
    };
    let port = port.parse().context("PORT")?;
    let body_bytes = body_bytes.parse().context("BODY_BYTES")?;
    let interval = Duration::try_from_secs_f64(1.0 / rate.parse::<f64>().context("RATE")?).context("RATE")?;
    let count = count.parse().context("COUNT")?;
    let connections = connections.parse().context("CONNECTIONS")?;

    let mut generator = Generator::connect(port, request.as_bytes(), body_bytes, connections)?;
    // The first request of each connection is not measured.
    generator.run(interval, connections)?;
    let timings = generator.run(interval, count)?;

    let durations = timings.iter().flat_map(|timing| [timing.latency, timing.generator_delay]);
    let output: Vec<u8> = durations.flat_map(|duration| duration.as_secs_f64().to_ne_bytes()).collect();
    Ok(io::stdout().write_all(&output)?)
}
