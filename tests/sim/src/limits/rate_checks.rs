//! The manual's guarantees for rate limits.

use sluice_limit::{Isolation, Mode};

use super::{
    Verdict,
    client::{Promise, RateClient},
    outcome::largest_surplus,
    requests::Request,
    timeline::{LEASE_TIME, SLOT, Sample, Timeline},
};

pub(super) fn check(client: &RateClient, log: &[Request], timeline: &Timeline) -> Verdict {
    if client.policy.isolation == Isolation::Closed {
        return one_bucket(client, log, timeline);
    }
    let has_outage = |request: &Request| timeline.samples[timeline.slot(request.decided_at)].has_outage();
    let is_uninterrupted = |request: &Request, next: &Request| {
        !timeline.between(request.decided_at, next.decided_at).iter().any(Sample::has_outage)
    };
    for period in log.chunk_by(is_uninterrupted).filter(|period| !has_outage(&period[0])) {
        one_bucket(client, period, timeline)?;
    }
    extra_admission_is_limited(client, log, timeline)?;
    valid_client_is_served(client, log, timeline)
}

/// Guarantee 1: at most `burst + rate × t` requests are admitted in any `t` seconds.
fn one_bucket(client: &RateClient, log: &[Request], timeline: &Timeline) -> Verdict {
    let (surplus, from, to) = largest_surplus(log, client.rate);
    let allowed = capacity(client) + exceptions(client, timeline, from, to) + delayed_grants(log, timeline, from);
    if surplus <= allowed {
        return Ok(());
    }
    Err((
        "one_bucket",
        format!("{surplus:.1} requests above the rate from {from:.2} to {to:.2} s, but {allowed:.1} are allowed"),
    ))
}

/// Returns the number of requests whose token may have been granted before the time `at`, but have arrived late.
fn delayed_grants(log: &[Request], timeline: &Timeline, at: f64) -> f64 {
    let recent = log.iter().filter(|request| (at - LEASE_TIME..=at).contains(&request.sent_at));
    let is_delayed = |request: &&Request| match request.result {
        Ok(()) => request.decided_at >= at && request.decided_at - request.sent_at > 0.03,
        // Another request takes its token.
        Err(_) => has_stopped_waiting(request, timeline),
    };
    recent.filter(is_delayed).count() as f64
}

/// Returns whether a request was rejected while it waited for the leader's response. One timeout ends all waits on a node, so on a stalled
/// link the wait can be short.
fn has_stopped_waiting(request: &Request, timeline: &Timeline) -> bool {
    let wait = request.decided_at - request.sent_at;
    let samples = timeline.between(request.sent_at, request.decided_at);
    let was_cut_off = samples.iter().any(|sample| sample.nodes[request.node].is_cut_off);
    wait > 0.2 || (wait > 0.0 && was_cut_off)
}

fn capacity(client: &RateClient) -> f64 {
    f64::from(client.burst).max(client.rate * 0.1)
}

/// Returns the extra requests that the manual's table of exceptions allows from `from` to `to`.
fn exceptions(client: &RateClient, timeline: &Timeline, from: f64, to: f64) -> f64 {
    let samples = timeline.between(from - 1.0, to);
    let round_trip = samples.iter().map(|sample| sample.round_trip).fold(0.0, f64::max);
    let mut extra = client.rate * (round_trip / 2.0).max(0.005) + 0.01;
    if client.policy.mode == Mode::NoWait {
        // A restarted node borrows again.
        let nodes = samples[0].nodes.len() as f64;
        extra += (0.05 * f64::from(client.burst) / nodes).max(1.0) * (nodes + timeline.exits.len() as f64);
    }
    // A new leader estimates the level.
    extra += samples.windows(2).filter(|pair| !pair[0].has_leader && pair[1].has_leader).count() as f64;
    // The leader may not know what a data node used before it failed.
    for exit in timeline.exits.iter().filter(|exit| exit.began_at <= to && from <= exit.at) {
        let has_lost_leader = timeline.between(exit.at, exit.at + 3.0).iter().any(|sample| !sample.has_leader);
        if has_lost_leader || client.policy.isolation == Isolation::Share {
            extra += capacity(client);
        }
    }
    extra
}

/// Each data node in an outage adds at most its equal share to the limit. An outage also adds what those nodes had already received.
fn extra_admission_is_limited(client: &RateClient, log: &[Request], timeline: &Timeline) -> Verdict {
    let samples = &timeline.samples;
    let mut admitted = vec![0.0; samples.len()];
    for request in log.iter().filter(|request| request.result.is_ok()) {
        admitted[timeline.slot(request.decided_at)] += 1.0;
    }
    let tolerance = capacity(client) + exceptions(client, timeline, 0.0, f64::MAX);
    // The largest excess of any window that ends with the current slot.
    let mut excess = f64::MIN;
    for (slot, sample) in samples.iter().enumerate() {
        let mut refill = client.rate * SLOT;
        // The one-off allowances of all current outages, and of those that start in this slot.
        let mut current = 0.0;
        let mut starting = 0.0;
        for (index, node) in sample.nodes.iter().enumerate().filter(|(_, node)| node.is_in_outage) {
            refill += client.rate * SLOT / node.known_nodes;
            let burst_share = (capacity(client) / node.known_nodes).max(1.0);
            current += burst_share;
            if slot == 0 || !samples[slot - 1].nodes[index].is_in_outage {
                starting += burst_share;
            }
        }
        let with_leases =
            |shares: f64| if shares > 0.0 { shares + capacity(client) + client.rate * LEASE_TIME } else { 0.0 };
        excess = (excess - with_leases(starting)).max(-with_leases(current)) + admitted[slot] - refill;
        if excess > tolerance {
            let message = format!("{:.1} requests too many by {:.1} s", excess - tolerance, slot as f64 * SLOT);
            return Err(("extra_admission_is_limited", message));
        }
    }
    Ok(())
}

/// Guarantees 2 and 3: only an outage or a silent loss throttles a client within its limit, and nothing throttles one within its shares.
fn valid_client_is_served(client: &RateClient, log: &[Request], timeline: &Timeline) -> Verdict {
    let is_excused = |request: &&Request| match client.promise {
        Promise::None => true,
        Promise::WithinShare => false,
        Promise::WithinLimit => {
            let is_after_loss =
                timeline.exits.iter().any(|exit| (exit.at..=exit.released_at).contains(&request.sent_at));
            is_after_loss || timeline.between(request.sent_at, request.decided_at).iter().any(Sample::has_outage)
        }
    };
    let throttled: Vec<_> = log.iter().filter(|request| request.result.is_err() && !is_excused(request)).collect();
    match throttled.first() {
        Some(first) => Err((
            "valid_client_is_served",
            format!("{} of {} requests were throttled, first {first:?}", throttled.len(), log.len()),
        )),
        None => Ok(()),
    }
}
