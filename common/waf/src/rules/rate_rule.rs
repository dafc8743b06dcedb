//! Rate-based statements: derives a request's aggregation key, and counts it.

use std::net::IpAddr;

use http::HeaderName;

use super::{
    evaluation::Context,
    field::is_named,
    statement::{AddressSource, LabelPattern, Statement, Truth},
};
use crate::{
    rate::CounterId,
    request::arguments,
    transform::{Transformation, apply_all},
};

/// The aggregation key shared by all requests with a malformed forwarded IP, if the rule's `FallbackBehavior` is `MATCH`.
const INVALID_ADDRESS: [u8; 16] = [0xff; 16];

#[derive(Debug)]
pub(crate) struct RateRule {
    /// Identifies the rule's counters on all data nodes. It depends on the rate settings, so changing them resets the counts, as on AWS.
    pub(crate) id: u64,
    pub(crate) limit: u32,
    pub(crate) window_s: u32,
    pub(crate) scope_down: Option<Statement>,
    /// The request properties, such as the client IP, by which requests are grouped for counting. Empty if all are counted together.
    pub(crate) keys: Vec<RateKey>,
}

#[derive(Debug)]
pub(crate) enum RateKey {
    Address(AddressSource),
    Asn(AddressSource),
    Labels(LabelPattern),
    Text(TextKey, Vec<Transformation>),
}

/// A request string by which a rate-based rule groups requests. A repeated header or query argument uses its last value, as parameter
/// mappings do.
#[derive(Debug)]
pub(crate) enum TextKey {
    Method,
    Path,
    Query,
    Header(HeaderName),
    Cookie(Vec<u8>),
    Argument(Vec<u8>),
}

impl RateRule {
    /// Counts the request, and matches if its aggregation key is over the rate limit. A request that lacks a key component is neither
    /// counted nor limited.
    pub(super) fn evaluate(&self, context: &mut Context<'_>) -> Truth {
        match self.scope_down.as_ref().map_or(Truth::Match, |statement| statement.evaluate(context)) {
            Truth::Match => {}
            other => return other,
        }
        let Some(key) = self.key(context) else { return Truth::NoMatch };
        let id = CounterId { rule: self.id, window_s: self.window_s, key };
        context.exceeds_rate(id, self.limit).into()
    }

    fn key(&self, context: &Context<'_>) -> Option<[u8; 16]> {
        match &self.keys[..] {
            [] => Some([0; 16]),
            [RateKey::Address(source)] => Some(address(source, context)?.map_or(INVALID_ADDRESS, octets)),
            keys => {
                let mut hasher = blake3::Hasher::new();
                for key in keys {
                    key.write(context, &mut |part| {
                        hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
                    })?;
                }
                hasher.finalize().as_bytes().first_chunk().copied()
            }
        }
    }
}

/// Returns the IP address under which to count the request, or `None` to skip it. `Some(None)` means a malformed address that
/// `FallbackBehavior` counts anyway.
fn address(source: &AddressSource, context: &Context<'_>) -> Option<Option<IpAddr>> {
    let mut found = None;
    let truth = source.evaluate(&context.head, &mut |address| {
        found = Some(address);
        true
    });
    (truth == Truth::Match).then_some(found)
}

fn octets(address: IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().octets(),
        IpAddr::V6(address) => address.octets(),
    }
}

impl RateKey {
    fn write(&self, context: &Context<'_>, write: &mut dyn FnMut(&[u8])) -> Option<()> {
        let head = &context.head;
        match self {
            Self::Address(source) => write(&address(source, context)?.map_or(INVALID_ADDRESS, octets)),
            Self::Asn(source) => {
                let asn = address(source, context)?.map_or(0, |address| context.services.databases.asn(address));
                write(&asn.to_le_bytes());
            }
            Self::Labels(pattern) => {
                let mut labels: Vec<&str> = context.labels.iter().map(|label| &**label).collect();
                labels.retain(|label| pattern.matches(label));
                labels.sort_unstable();
                write((!labels.is_empty()).then(|| labels.join(" "))?.as_bytes());
            }
            Self::Text(key, transformations) => {
                let text = match key {
                    TextKey::Method => head.method.as_bytes(),
                    TextKey::Path => head.path.as_bytes(),
                    TextKey::Query => Some(head.query.as_bytes()).filter(|query| !query.is_empty())?,
                    TextKey::Header(name) => head.header(name).next_back()?,
                    TextKey::Cookie(name) => head.cookies().find(|(found, _)| found == name)?.1,
                    TextKey::Argument(name) => {
                        arguments(head.query.as_bytes()).filter(|(found, _)| is_named(found, name)).last()?.1
                    }
                };
                write(&apply_all(transformations, text));
            }
        }
        Some(())
    }
}
