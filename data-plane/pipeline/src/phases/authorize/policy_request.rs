//! The method ARN and the condition keys that policies are evaluated against.
//!
//! AWS, "Statement reference of execution policies" and "AWS condition keys that can be used in resource policies". The
//! path in the ARN is canonical, so no alternative spelling bypasses a statement.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::SystemTime;

use http::{HeaderMap, header};
use sluice_compile::{Captures, Exposure, MANAGE_CONNECTIONS, Teams, Verb, connections_arn};
use sluice_model::arn;
use sluice_model::protocol::DEFAULT;
use sluice_model::strictness::Check;
use sluice_policy::{Asked, Facts, lowercase_escapes};

use crate::context::exchange::Exchange;
use crate::context::routed::Routed;
use crate::fault::{Fault, FaultKind};
use crate::request::canonical_path::{canonical, normalize_segment};
use crate::request::connection::{PrivateNetwork, Scheme};
use crate::request::loose_path::{has_one_reading, readings};
use crate::util::text::lossy;
use crate::util::time::epoch_ms;

/// The action that invoking a method requires.
const ACTION: &str = "execute-api:Invoke";

/// The action, ARN and condition values of a request, for evaluating IAM and resource policies.
#[derive(Debug)]
pub(super) struct PolicyRequest<'a> {
    action: &'static str,
    /// The method ARN.
    pub(super) arn: String,
    /// The method ARN for each alternative form of the path, so that a different spelling cannot bypass a restriction.
    aliases: Vec<String>,
    /// Whether restrictions match the path in any case.
    ignores_case: bool,
    /// Whether the router and a policy would read the path differently.
    is_ambiguous: bool,
    headers: &'a HeaderMap,
    client: IpAddr,
    scheme: Scheme,
    /// The VPC identity for condition keys such as `aws:SourceVpc`. `None` unless the API is private.
    network: Option<&'a PrivateNetwork>,
    pub(super) api_id: &'a str,
    pub(super) teams: &'a Teams,
}

impl<'a> PolicyRequest<'a> {
    pub(super) fn new(routed: &Routed<'a>, exchange: &Exchange) -> Self {
        let received = &routed.received;
        let sent = received.as_view(routed.path_start).path();
        let path = canonical(sent);
        let is_ambiguous = matches!(path, Cow::Owned(_)) && is_ambiguous(routed, sent, &path);
        let api = &routed.variant.api.arn;
        let stage = &routed.stage.name;
        let verb = &received.parts.method;
        let arn_of = |verb: &str, path: &str| [api, "/", stage, "/", verb, path].concat();
        let connection = received.connection;
        let is_private = routed.variant.api.exposure == Exposure::Private;
        let mut arn = arn_of(verb.as_str(), &path);
        let other_paths = path_aliases(routed, sent, &path);
        let mut aliases: Vec<String> = other_paths.iter().map(|alias| arn_of(verb.as_str(), alias)).collect();
        for other_verb in routed.other_verbs() {
            let paths = other_paths.iter().map(String::as_str).chain([&*path]);
            aliases.extend(paths.map(|alias| arn_of(other_verb.as_str(), alias)));
        }
        if routed.route.method.http_route().is_some() {
            // In an HTTP API, a trailing slash selects another route, so an Allow for `/a` must not cover `/a/`.
            if sent.ends_with('/') && path != "/" {
                aliases.push(arn.clone());
                arn.push('/');
            }
            if &*routed.route.method.resource.path == DEFAULT {
                aliases.push([api, "/", stage, "/", DEFAULT].concat());
            }
        }
        let request = Self {
            action: ACTION,
            arn,
            aliases,
            ignores_case: routed.has_loose_path(),
            is_ambiguous,
            headers: &received.parts.headers,
            client: exchange.client(),
            scheme: connection.scheme,
            network: connection.network.as_deref().filter(|_| is_private),
            api_id: &routed.stage.api_id,
            teams: &routed.view.snapshot.teams,
        };
        // The ARNs of a WebSocket API do not depend on the request path.
        let Some(route) = routed.route.method.web_socket_route() else { return request };
        let (action, arn) = match route.event_type {
            Some(_) => (ACTION, format!("{api}/{stage}/{}", routed.route.method.resource.id)),
            None => (MANAGE_CONNECTIONS, connections_arn(routed.stage, verb.as_str())),
        };
        Self { action, arn, aliases: Vec::new(), ignores_case: false, is_ambiguous: false, ..request }
    }

    /// Rejects a request whose path the router and a policy would interpret differently, such as `/admin/../public`.
    pub(super) fn check_path(&self) -> Result<(), Fault> {
        if self.is_ambiguous {
            return Err(Fault::new(
                FaultKind::AccessDenied,
                "the request path has a `.` or `..` segment, or empty segments that change which method it matches",
            ));
        }
        Ok(())
    }

    pub(super) fn query(&self) -> Asked<'_> {
        Asked { action: self.action, resource: &self.arn, facts: self }
    }
}

impl Facts for PolicyRequest<'_> {
    fn resource_aliases(&self) -> &[String] {
        &self.aliases
    }

    fn ignores_path_case(&self) -> bool {
        self.ignores_case
    }

    fn fact(&self, key: &str) -> Option<Cow<'_, str>> {
        let header = |name| self.headers.get(name).map(|value| lossy(value.as_bytes()));
        match key {
            "aws:sourceip" => Some(self.client.to_string().into()),
            "aws:vpcsourceip" => self.network.map(|_| self.client.to_string().into()),
            "aws:sourcevpc" => self.network?.vpc.as_deref().map(Cow::Borrowed),
            "aws:sourcevpce" => self.network?.vpc_endpoint.as_deref().map(Cow::Borrowed),
            "aws:useragent" => header(header::USER_AGENT),
            "aws:referer" => header(header::REFERER),
            "aws:requestedregion" => arn::region(&self.arn).map(Cow::Borrowed),
            "aws:resourceaccount" => arn::account(&self.arn).map(Cow::Borrowed),
            "aws:securetransport" => Some(if self.scheme == Scheme::Https { "true" } else { "false" }.into()),
            "aws:currenttime" | "aws:epochtime" => Some((epoch_ms(SystemTime::now()) / 1_000).to_string().into()),
            _ => None,
        }
    }
}

/// Returns whether normalizing the path changes its meaning, so that no single ARN describes the request. For example, `/admin/../public`
/// is routed under `/admin`, but an HTTP backend reads it as `/public`.
fn is_ambiguous(routed: &Routed<'_>, sent: &str, canonical: &str) -> bool {
    let has_same_route = || {
        let verb = Verb::parse(routed.received.parts.method.as_str());
        let method = verb.and_then(|verb| routed.variant.api.route(verb, canonical, &mut Captures::new()));
        method.is_some_and(|method| Arc::ptr_eq(method, routed.route.method))
    };
    let strictness = routed.variant.api.strictness;
    if sent.split('/').any(|segment| matches!(&*normalize_segment(segment), "." | "..")) {
        return strictness.has(Check::DotSegments);
    }
    strictness.has(Check::PathSpelling) && sent.contains("//") && !has_same_route()
}

/// Returns alternative forms of the normalized `path`, usually none. Policy statements that restrict access are checked against these too.
fn path_aliases(routed: &Routed<'_>, sent: &str, path: &str) -> Vec<String> {
    if has_one_reading(sent) {
        return Vec::new();
    }
    let mut aliases = if routed.has_loose_path() { readings(sent) } else { vec![path.to_owned()] };
    let mut add = |respell: &dyn Fn(&str) -> Option<String>| {
        let respelled: Vec<String> = aliases.iter().filter_map(|alias| respell(alias)).collect();
        aliases.extend(respelled);
    };
    if routed.has_loose_path() {
        add(&lowercase_escapes);
    } else {
        // The router of an HTTP API has read `%2F` as a separator.
        let is_split = routed.route.method.http_route().is_some();
        add(&|path| (is_split && path.contains("%2F")).then(|| path.replace("%2F", "/")));
        // `/admin/*` covers `/admin/`, but not `/admin`.
        add(&|path| (sent.ends_with('/') && path != "/").then(|| format!("{path}/")));
    }
    // A pattern can name a literal asterisk only as `%2A`.
    add(&|path| path.contains('*').then(|| path.replace('*', "%2A")));
    aliases.retain(|alias| alias != path);
    aliases
}
