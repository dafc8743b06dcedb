//! Compiled WAF rule statements and their evaluation.
//!
//! A statement that needs the body is evaluated again after the body is read, so its side effects must be safe to repeat.

use std::{cmp::Ordering, net::IpAddr, sync::Arc};

use http::HeaderName;
use memchr::memmem::Finder;

use super::{
    evaluation::Context,
    field::{Field, InvalidJson, JsonField},
    rate_rule::RateRule,
};
use crate::{
    injection::{is_extended_sqli, is_sqli, is_word_byte, is_xss},
    managed::Check,
    request::{InspectedBody, RequestHead},
    sets::{CompiledIpSet, CompiledRegexSet},
    transform::{Transformation, apply_all},
};

/// The number of addresses at the end of a forwarded-IP header that are inspected for `Position: ANY`, as on AWS.
const FORWARDED_ADDRESSES_MAX: usize = 10;

static NO_BODY: InspectedBody = InspectedBody { bytes: bytes::Bytes::new(), is_truncated: false };

/// The result of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Truth {
    Match,
    NoMatch,
    /// The request lacks the header with the forwarded address. As on AWS, negation does not turn this into a match.
    NotApplicable,
    NeedsBody,
}

#[derive(Debug)]
pub(crate) enum Statement {
    Managed(Check),
    Content(Box<ContentMatch>),
    Address(AddressSource, AddressTest),
    Label(LabelPattern),
    Rate(Box<RateRule>),
    And(Vec<Statement>),
    Or(Vec<Statement>),
    Not(Box<Statement>),
}

#[derive(Debug)]
pub(crate) struct ContentMatch {
    pub(crate) field: Field,
    pub(crate) transformations: Vec<Transformation>,
    pub(crate) test: TextTest,
}

#[derive(Debug)]
pub(crate) enum TextTest {
    Bytes(Position, Box<Finder<'static>>),
    Regex(Arc<CompiledRegexSet>),
    /// A size constraint. Holds the accepted comparison results, such as `[Less, Equal]`, and the size to compare the field's length with.
    Size(&'static [Ordering], u64),
    Sqli(Sensitivity),
    Xss,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Position {
    Exactly,
    StartsWith,
    EndsWith,
    Contains,
    ContainsWord,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sensitivity {
    Low,
    High,
}

#[derive(Debug)]
pub(crate) enum AddressSource {
    Client,
    Header { name: HeaderName, position: ForwardedPosition, fallback: Truth },
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum ForwardedPosition {
    First,
    Last,
    Any,
}

#[derive(Debug)]
pub(crate) enum AddressTest {
    Set(Arc<CompiledIpSet>),
    Countries(Vec<String>),
    Asns(Vec<u32>),
}

/// The key of a label match statement.
#[derive(Debug)]
pub(crate) struct LabelPattern {
    /// The label prefix of the statement's web ACL or rule group; empty if the key is fully qualified.
    pub(crate) context: String,
    /// The label to match, or a label namespace if it ends with a colon.
    pub(crate) key: String,
}

impl From<bool> for Truth {
    fn from(is_match: bool) -> Self {
        if is_match { Self::Match } else { Self::NoMatch }
    }
}

impl Statement {
    #[inline]
    pub(super) fn evaluate(&self, context: &mut Context<'_>) -> Truth {
        let Self::Managed(check) = self else { return self.evaluate_custom(context) };
        let body = match &context.body {
            Some(body) => body,
            None if check.reads_body() => return Truth::NeedsBody,
            None => &NO_BODY,
        };
        if check.matches((&context.head, body), &mut context.cache) {
            return Truth::Match;
        }
        let compressed = context.compressed.as_deref_mut().filter(|_| check.reads_body());
        compressed.is_some_and(|(body, cache)| check.matches((&context.head, &*body), cache)).into()
    }

    fn evaluate_custom(&self, context: &mut Context<'_>) -> Truth {
        match self {
            Self::Managed(_) => self.evaluate(context),
            Self::Content(content) => content.evaluate_all_forms(context),
            Self::Address(source, test) => {
                let head = context.head;
                source.evaluate(&head, &mut |address| test.matches(address, source, context))
            }
            Self::Label(pattern) => context.labels.iter().any(|label| pattern.matches(label)).into(),
            Self::Rate(rule) => rule.evaluate(context),
            Self::And(statements) => combine(statements, Truth::NoMatch, Truth::Match, context),
            Self::Or(statements) => combine(statements, Truth::Match, Truth::NoMatch, context),
            Self::Not(statement) => match statement.evaluate(context) {
                Truth::Match => Truth::NoMatch,
                Truth::NoMatch => Truth::Match,
                other => other,
            },
        }
    }
}

/// Evaluates an AND or OR of `statements`.
///
/// Returns `decisive` as soon as one statement has that result, even if an earlier one needs the body. Returns `neutral` if every statement
/// has that result.
fn combine(statements: &[Statement], decisive: Truth, neutral: Truth, context: &mut Context<'_>) -> Truth {
    let mut result = neutral;
    for statement in statements {
        match statement.evaluate(context) {
            truth if truth == decisive => return truth,
            truth if truth != neutral && result != Truth::NeedsBody => result = truth,
            _ => {}
        }
    }
    result
}

impl ContentMatch {
    /// Matches if any form in which the backend may receive the body does.
    fn evaluate_all_forms(&self, context: &Context<'_>) -> Truth {
        let truth = match (&context.body, context.compressed.as_deref()) {
            (Some(body), Some((compressed, _))) => self.evaluate_both(&context.head, body, compressed),
            (body, _) => self.evaluate(&context.head, body.as_ref()),
        };
        if truth == Truth::NoMatch
            && matches!(self.field, Field::Body(_) | Field::Json(_))
            && !matches!(self.test, TextTest::Size(..))
            && let Some(unescaped) = context.unescaped_body()
        {
            return self.evaluate(&context.head, Some(unescaped));
        }
        truth
    }

    fn evaluate_both(&self, head: &RequestHead<'_>, body: &InspectedBody, compressed: &InspectedBody) -> Truth {
        let matches = |form: &InspectedBody| self.evaluate(head, Some(form)) == Truth::Match;
        Truth::from(match (&self.field, &self.test) {
            (Field::Body(_), TextTest::Size(..)) => {
                matches(if compressed.bytes.len() > body.bytes.len() { compressed } else { body })
            }
            (_, TextTest::Size(..)) => matches(body),
            // Compressed data is never JSON, so the other fallbacks would apply to every request.
            (Field::Body(_) | Field::Json(JsonField { invalid: InvalidJson::InspectAsText, .. }), _) => {
                matches(body) || matches(compressed)
            }
            _ => matches(body),
        })
    }

    fn evaluate(&self, head: &RequestHead<'_>, body: Option<&InspectedBody>) -> Truth {
        // A truncated body has at least one more byte.
        let unseen = u64::from(matches!(self.field, Field::Body(_)) && body.is_some_and(|body| body.is_truncated));
        self.field.any(head, body, &mut |text| self.test.matches(&apply_all(&self.transformations, text), unseen))
    }
}

impl TextTest {
    fn matches(&self, text: &[u8], unseen_bytes: u64) -> bool {
        match self {
            Self::Bytes(Position::Exactly, finder) => text == finder.needle(),
            Self::Bytes(Position::StartsWith, finder) => text.starts_with(finder.needle()),
            Self::Bytes(Position::EndsWith, finder) => text.ends_with(finder.needle()),
            Self::Bytes(Position::Contains, finder) => finder.find(text).is_some(),
            Self::Bytes(Position::ContainsWord, finder) => finder.find_iter(text).any(|start| {
                let neighbors = [text[..start].last(), text.get(start + finder.needle().len())];
                !neighbors.into_iter().flatten().any(is_word_byte)
            }),
            Self::Regex(set) => set.is_match(text),
            Self::Size(orderings, size) => orderings.contains(&(text.len() as u64 + unseen_bytes).cmp(size)),
            Self::Sqli(level) => is_sqli(text) || *level == Sensitivity::High && is_extended_sqli(text),
            Self::Xss => is_xss(text),
        }
    }
}

impl AddressSource {
    pub(super) fn evaluate(&self, head: &RequestHead<'_>, test: &mut dyn FnMut(IpAddr) -> bool) -> Truth {
        let Self::Header { name, position, fallback } = self else { return test(head.client).into() };
        let mut entries = head.forwarded(name);
        let mut test = |entry: Option<IpAddr>| entry.map_or(*fallback == Truth::Match, &mut *test);
        let is_match = match position {
            ForwardedPosition::First => entries.next().map(test),
            ForwardedPosition::Last => entries.next_back().map(test),
            ForwardedPosition::Any => entries.rev().take(FORWARDED_ADDRESSES_MAX).map(&mut test).max(),
        };
        is_match.map_or(Truth::NotApplicable, Truth::from)
    }
}

impl AddressTest {
    fn matches(&self, address: IpAddr, source: &AddressSource, context: &mut Context<'_>) -> bool {
        let databases = context.services.databases;
        match self {
            Self::Set(set) => set.contains(address),
            Self::Asns(numbers) => numbers.contains(&databases.asn(address)),
            Self::Countries(codes) => {
                let (country, region) = databases.location(address);
                let origin = if matches!(source, AddressSource::Client) { "clientip" } else { "forwardedip" };
                context.add_label(["awswaf:", origin, ":geo:country:", country].concat().into());
                context.add_label(["awswaf:", origin, ":geo:region:", country, "-", region].concat().into());
                codes.iter().any(|code| code == country)
            }
        }
    }
}

impl LabelPattern {
    pub(crate) fn matches(&self, label: &str) -> bool {
        let is_namespace = self.key.ends_with(':');
        if self.context.is_empty() {
            return if is_namespace { label.starts_with(&self.key) } else { label == self.key };
        }
        let mut starts = label.match_indices(':').map(|(colon, _)| &label[colon + 1..]);
        label.starts_with(&self.context)
            && starts.any(|rest| if is_namespace { rest.starts_with(&self.key) } else { rest == self.key })
    }
}
