//! Evaluates a web ACL for one request.
//!
//! Evaluation pauses at the first statement that needs the body. If an earlier rule allows or blocks the request, its body is not read for
//! inspection. Likewise, it pauses for the verification of a crawler only when it reaches Bot Control.

use std::{
    borrow::Cow,
    sync::{Arc, OnceLock},
    time::Instant,
};

use http::{HeaderName, HeaderValue};

use super::{
    ALL_REQUESTS, Action, ActionKind, CompiledWebAcl, CustomResponse, DEFAULT_ACTION, Effect, Rule,
    statement::{Statement, Truth},
};
use crate::{
    geo::GeoDatabases,
    json::without_optional_escapes,
    managed::{
        Check, ContentCache,
        bot_control::{Bot, BotCheck, BotMatch},
        crawlers::CrawlerOperator,
    },
    rate::{CounterId, counters::RateCounters},
    request::{InspectedBody, RequestHead},
};

/// The node resources that WAF evaluation needs: geolocation databases, rate counters and the current time.
#[derive(Debug, Clone, Copy)]
pub struct Services<'a> {
    /// The node's country and ASN databases. Check with [`CompiledWebAcl::missing_database`] that the required ones are loaded.
    pub databases: &'a GeoDatabases,
    /// The counters of rate-based rules.
    pub rates: &'a RateCounters,
    /// The arrival time of the request.
    pub now: Instant,
}

/// An evaluation in progress.
#[derive(Debug)]
pub struct Evaluation<'a> {
    acl: &'a CompiledWebAcl,
    context: Context<'a>,
    position: usize,
    /// The bot that the request claims to be. The first Bot Control rule identifies it.
    bot: OnceLock<Option<Bot>>,
    matches: Vec<RuleMatch>,
    headers: Vec<&'a (HeaderName, HeaderValue)>,
}

/// The request data and per-request state against which rule statements are evaluated.
#[derive(Debug)]
pub(super) struct Context<'a> {
    pub(super) head: RequestHead<'a>,
    pub(super) body: Option<InspectedBody>,
    /// The body before decompression, with its own decoding cache. Set only if the backend receives the compressed bytes.
    pub(super) compressed: Option<Box<(InspectedBody, ContentCache)>>,
    /// The body without optional JSON escapes, if it has any.
    unescaped: OnceLock<Option<InspectedBody>>,
    /// The rate counters that the request has incremented, and whether each exceeds its limit. `None` unless they are recorded.
    rate_results: Option<Vec<(CounterId, bool)>>,
    pub(super) services: Services<'a>,
    pub(super) labels: Vec<Cow<'a, str>>,
    pub(super) cache: ContentCache,
}

/// The result of [`Evaluation::run`].
#[derive(Debug)]
pub enum Progress<'a> {
    /// A rule needs the request body. Call [`Evaluation::set_body`], then [`Evaluation::run`] again.
    NeedsBody,
    /// The evaluation is complete.
    Done(Outcome<'a>),
}

/// A rule that matched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RuleMatch {
    /// The matching rule's index in [`CompiledWebAcl::names`].
    pub name: usize,
    /// The action, after overrides.
    pub action: ActionKind,
}

/// The decision on a request.
#[derive(Debug)]
pub struct Outcome<'a> {
    /// The rule that allowed or blocked the request, or the default action.
    pub decision: RuleMatch,
    /// The other rules that matched. If a rule group decided the request, the list ends with the web ACL rule that refers to the group.
    pub matches: Vec<RuleMatch>,
    /// The labels of the request.
    pub labels: Vec<Cow<'a, str>>,
    /// The headers to insert into an allowed request. A later one replaces an earlier one with the same name.
    pub headers: Vec<&'a (HeaderName, HeaderValue)>,
    /// The custom response to a blocked request.
    pub response: Option<&'a Arc<CustomResponse>>,
}

impl<'a> Evaluation<'a> {
    /// Starts an evaluation.
    pub fn new(acl: &'a CompiledWebAcl, head: RequestHead<'a>, services: Services<'a>) -> Self {
        let head = RequestHead { client: head.client.to_canonical(), ..head };
        let context = Context {
            head,
            body: None,
            compressed: None,
            unescaped: OnceLock::new(),
            rate_results: None,
            services,
            labels: Vec::new(),
            cache: ContentCache::default(),
        };
        Self { acl, context, position: 0, bot: OnceLock::new(), matches: Vec::new(), headers: Vec::new() }
    }

    /// Supplies the body, which is empty if the request has none.
    pub fn set_body(&mut self, body: InspectedBody) {
        self.context.body = Some(body);
        self.context.unescaped = OnceLock::new();
    }

    /// Records the results of rate-based rules, for [`Self::inherit_rates`].
    pub fn record_rates(&mut self) {
        self.context.rate_results.get_or_insert_default();
    }

    /// Reuses the rate results that `outer` recorded for the request that contains this one, so that both count as one request.
    pub fn inherit_rates(&mut self, outer: Evaluation<'_>) {
        self.context.rate_results = outer.context.rate_results;
    }

    /// Supplies the original compressed body, for requests that are forwarded without decompression. Rules then inspect both the compressed
    /// and decompressed forms.
    pub fn set_compressed_body(&mut self, body: InspectedBody) {
        self.context.compressed = Some(Box::new((body, ContentCache::default())));
    }

    /// Supplies the operator that owns the client's address, or `None` if the address is not a verified crawler's.
    pub fn set_address_owner(&mut self, owner: Option<&CrawlerOperator>) {
        if let Some(Some(bot)) = self.bot.get_mut() {
            bot.verify(owner);
        }
    }

    /// Evaluates rules until one decides or needs the body. Treats every crawler as unverified.
    pub fn run(&mut self) -> Progress<'a> {
        loop {
            match self.run_until_crawler() {
                Some(progress) => return progress,
                None => self.set_address_owner(None),
            }
        }
    }

    /// Like [`Self::run`], but returns `None` when Bot Control needs to verify a crawler. Call [`Self::set_address_owner`], then this
    /// method again.
    pub fn run_until_crawler(&mut self) -> Option<Progress<'a>> {
        let acl = self.acl;
        while let Some(step) = acl.steps.get(self.position) {
            let is_match = match (&step.statement, &step.effect) {
                (Statement::Managed(Check::Bot(check)), Effect::Rule(rule)) => self.bot_rule(*check, rule)?,
                (statement, _) => match statement.evaluate(&mut self.context) {
                    Truth::NeedsBody => return Some(Progress::NeedsBody),
                    truth => truth == Truth::Match,
                },
            };
            self.position += 1;
            match &step.effect {
                Effect::ScopeDown { group_end } if !is_match => self.position = *group_end,
                Effect::Rule(rule) if is_match => {
                    if self.apply(rule) {
                        return Some(self.finish(rule.name, &rule.action));
                    }
                }
                Effect::ScopeDown { .. } | Effect::Rule(_) => {}
            }
        }
        Some(self.finish(DEFAULT_ACTION, &acl.default_action))
    }

    /// Returns whether a Bot Control rule matches, or `None` if the crawler must be verified first.
    fn bot_rule(&mut self, check: BotCheck, rule: &'a Rule) -> Option<bool> {
        let head = self.context.head;
        let bot = *self.bot.get_or_init(|| Bot::identify(&head));
        let result = check.evaluate(&head, bot, |label| self.context.add_label(label));
        if result == BotMatch::LabelOnly {
            rule.labels.iter().for_each(|label| self.context.add_label(label.into()));
        }
        (result != BotMatch::NeedsVerification).then_some(result == BotMatch::Match)
    }

    /// Records a match, and returns whether it ends the evaluation.
    fn apply(&mut self, rule: &'a Rule) -> bool {
        rule.labels.iter().for_each(|label| self.context.add_label(label.into()));
        let count = |name| RuleMatch { name, action: ActionKind::Count };
        if rule.action.kind == ActionKind::Count {
            self.matches.push(count(rule.name));
            self.headers.extend(&rule.action.headers);
            return false;
        }
        let Some(group) = &rule.group else { return true };
        let Some(action) = &group.count else {
            self.matches.push(RuleMatch { name: group.name, action: rule.action.kind });
            return true;
        };
        self.matches.extend([count(rule.name), count(group.name)]);
        self.headers.extend(&action.headers);
        self.position = group.end;
        false
    }

    fn finish(&mut self, name: usize, action: &'a Action) -> Progress<'a> {
        self.headers.extend(&action.headers);
        Progress::Done(Outcome {
            decision: RuleMatch { name, action: action.kind },
            matches: std::mem::take(&mut self.matches),
            labels: std::mem::take(&mut self.context.labels),
            headers: std::mem::take(&mut self.headers),
            response: action.response.as_ref(),
        })
    }
}

impl<'a> Context<'a> {
    pub(super) fn unescaped_body(&self) -> Option<&InspectedBody> {
        let InspectedBody { bytes, is_truncated } = self.body.as_ref()?;
        let unescape = || {
            without_optional_escapes(bytes)
                .map(|bytes| InspectedBody { bytes: bytes.into(), is_truncated: *is_truncated })
        };
        self.unescaped.get_or_init(unescape).as_ref()
    }

    /// Counts the request unless it has been counted already, and returns whether the counter exceeds `limit`.
    pub(super) fn exceeds_rate(&mut self, id: CounterId, limit: u32) -> bool {
        if let Some((_, exceeds)) = self.rate_results.iter().flatten().find(|(known, _)| *known == id) {
            return *exceeds;
        }
        let exceeds = self.services.rates.exceeds(id, limit, self.services.now);
        if let Some(results) = &mut self.rate_results {
            results.push((id, exceeds));
        }
        exceeds
    }

    pub(super) fn add_label(&mut self, label: Cow<'a, str>) {
        if !self.labels.contains(&label) {
            self.labels.push(label);
        }
    }
}

impl Outcome<'_> {
    /// Returns whether no rule allowed or blocked the request.
    pub fn is_default_action(&self) -> bool {
        self.decision.name == DEFAULT_ACTION
    }

    /// Returns the matches whose action is Count.
    pub fn counted(&self) -> impl Iterator<Item = RuleMatch> {
        self.matches.iter().copied().filter(|found| found.action == ActionKind::Count)
    }

    /// Calls `count` for each metric that the request increments.
    pub fn for_each_metric(&self, mut count: impl FnMut(RuleMatch)) {
        count(RuleMatch { name: ALL_REQUESTS, action: self.decision.action });
        count(self.decision);
        self.matches.iter().copied().for_each(&mut count);
        if self.counted().next().is_some() {
            count(RuleMatch { name: ALL_REQUESTS, action: ActionKind::Count });
        }
    }
}
