//! What a template reads of the request it is rendered for, and what it changes of it.

use std::{borrow::Cow, cell::OnceCell};

use crate::{CustomOverrides, Overrides, Value, json, program::Place};

/// Parameters of a request as `$input.params()` shows them: names with their values, in the order of the request.
#[derive(Debug, Clone, Default)]
pub struct Parameters<'a> {
    /// Of the path.
    pub path: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// Of the query string.
    pub querystring: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// Headers, with names as they were sent.
    pub header: Vec<(Cow<'a, str>, Cow<'a, str>)>,
}

/// Parameters, which may be made when a template asks for them.
pub trait AsParameters {
    /// All of them: `$input.params()`.
    fn parameters(&self) -> Cow<'_, Parameters<'_>>;

    /// One of them, `$input.params(name)`: the last value of the path, else of the query string, else of the headers.
    fn parameter(&self, name: &str) -> Option<Cow<'_, str>>;
}

impl AsParameters for Parameters<'_> {
    fn parameters(&self) -> Cow<'_, Parameters<'_>> {
        Cow::Borrowed(self)
    }

    fn parameter(&self, name: &str) -> Option<Cow<'_, str>> {
        let mut places = [&self.path, &self.querystring, &self.header].into_iter();
        let found = places.find_map(|place| place.iter().rev().find(|(known, _)| known == name));
        // Names of headers have no case (RFC 9110, section 5.1), and HTTP/2 sends them all in lower case.
        let found = found.or_else(|| self.header.iter().rev().find(|(known, _)| known.eq_ignore_ascii_case(name)));
        found.map(|(_, value)| Cow::Borrowed(&**value))
    }
}

/// Variables that are made when a template asks for them: `$context` and `$stageVariables`.
pub trait Variables {
    /// The variable with a dotted name (`identity.sourceIp`), a map where the name is that of a group (`identity`), all of them
    /// for the empty name.
    fn variable(&self, name: &str) -> Option<Value>;

    /// The same of one that is a text, for who does not keep it; none also where only [`Variables::variable`] knows it.
    fn text(&self, _name: &str) -> Option<Cow<'_, str>> {
        None
    }
}

/// No variables.
impl Variables for () {
    fn variable(&self, _: &str) -> Option<Value> {
        None
    }
}

/// What one reference came to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    /// Where it stands, in bytes.
    pub(crate) place: Place,
    /// Its text, or the beginning.
    pub(crate) text: String,
}

/// References that are remembered, and bytes of the text of each.
const SEEN_MAX: usize = 500;
const SEEN_BYTES_MAX: usize = 200;

/// A request or an answer on its way through a template.
pub struct Exchange<'a> {
    /// The body as text: what `$input` reads.
    pub body: &'a str,
    /// `$input.params()`.
    pub params: &'a dyn AsParameters,
    /// `$context`.
    pub context: &'a dyn Variables,
    /// `$stageVariables`.
    pub stage_variables: &'a dyn Variables,
    /// What templates of this request have set; to be handed from the template of the request to that of the response.
    pub overrides: Overrides,
    /// The other members of the override maps, which are handed on in the same way.
    pub custom_overrides: CustomOverrides,
    /// What references came to, for who tries a template; `None`: nobody does. See [`Template::line_by_line`](crate::Template::line_by_line).
    pub seen: Option<Vec<Seen>>,
    parsed: OnceCell<Option<Value>>,
}

impl<'a> Exchange<'a> {
    /// Returns one in which nothing was overridden.
    pub fn new(
        body: &'a str,
        params: &'a dyn AsParameters,
        context: &'a dyn Variables,
        stage_variables: &'a dyn Variables,
    ) -> Self {
        let (overrides, seen, parsed) = (Overrides::default(), None, OnceCell::new());
        Self {
            body,
            params,
            context,
            stage_variables,
            overrides,
            custom_overrides: CustomOverrides::default(),
            seen,
            parsed,
        }
    }

    /// The body's JSON, parsed once.
    pub(crate) fn document(&self) -> Option<&Value> {
        self.parsed.get_or_init(|| document(self.body)).as_ref()
    }

    /// Whether somebody wants to know what references come to, and there is room for more of them.
    pub(crate) fn is_watched(&self) -> bool {
        self.seen.as_ref().is_some_and(|seen| seen.len() < SEEN_MAX)
    }

    /// Remembers what a reference came to, where somebody watches.
    pub(crate) fn saw(&mut self, place: Place, text: &str) {
        let Some(seen) = self.seen.as_mut().filter(|seen| seen.len() < SEEN_MAX) else { return };
        let is_cut = text.len() > SEEN_BYTES_MAX;
        let text = text.chars().take(SEEN_BYTES_MAX).chain(is_cut.then_some('…')).collect();
        seen.push(Seen { place, text });
    }

    /// Forgets the body's JSON, which a template has changed.
    pub(crate) fn forget_document(&mut self) {
        self.parsed = OnceCell::new();
    }
}

/// The JSON of a text. json-smart takes plain words for a string; to AWS they are no JSON.
pub(crate) fn document(text: &str) -> Option<Value> {
    let first = text.trim_start_matches(|c| c <= ' ').chars().next()?;
    match json::parse(text)? {
        Value::Text(_) if !matches!(first, '"' | '\'') => None,
        value => Some(value),
    }
}
