//! Texts that are not shown wherever they turn up: some backends answer with what they were sent, and a mapping passes it on under
//! another name.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::{Bound, Range};

use aho_corasick::{AhoCorasick, Input, MatchKind};

use super::HIDDEN;
use crate::util::text::{beginning, escaped};

/// Texts of one request. Of a request with more of them nothing is shown: to look for them would take too long.
const TEXTS_MAX: usize = 1_000;

/// Bytes of a text that are looked for at first; where they are found, the rest is compared. One of which a text has less at its end is not
/// found.
pub(crate) const HALF_BYTES_MAX: usize = 64;

/// The secrets of one request.
#[derive(Default)]
pub(crate) struct Secrets {
    texts: BTreeSet<String>,
    /// Nobody knows all of them.
    is_incomplete: bool,
    /// Looks for their beginnings; made when it is first needed.
    finder: OnceCell<Option<AhoCorasick>>,
}

impl fmt::Debug for Secrets {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(HIDDEN)
    }
}

impl Secrets {
    /// Adds a text, as it is and as JSON has it.
    pub(crate) fn add(&mut self, text: &str) {
        if self.texts.len() <= TEXTS_MAX {
            self.texts.extend([text.to_owned(), escaped(text)]);
            self.finder = OnceCell::new();
        }
    }

    /// There are others, which nobody has looked for: from here on nothing is shown.
    pub(crate) fn give_up(&mut self) {
        *self = Self { is_incomplete: true, ..Self::default() };
    }

    /// Returns a text without those that are in it.
    pub(crate) fn removed_from(&self, text: &str) -> String {
        let (mut shown, mut copied) = (String::with_capacity(text.len()), 0);
        for at in self.find(text) {
            shown.push_str(&text[copied..at.start]);
            shown.push_str(HIDDEN);
            copied = at.end;
        }
        shown + &text[copied..]
    }

    /// Where they are in a text, in their order.
    pub(crate) fn find(&self, text: &str) -> Vec<Range<usize>> {
        if (self.texts.is_empty() && !self.is_incomplete) || text.is_empty() {
            return Vec::new();
        }
        let (mut found, mut from) = (Vec::new(), 0);
        let Some(finder) = self.finder.get_or_init(|| self.finder()) else {
            found.push(0..text.len());
            return found;
        };
        while let Some(begun) = finder.find(Input::new(text).range(from..)) {
            let (begins, beginning) = (begun.start(), &text[begun.range()]);
            let alike = self.texts.range::<str, _>((Bound::Included(beginning), Bound::Unbounded));
            let alike = alike.take_while(|secret| secret.starts_with(beginning));
            // Of one that was cut the rest is not there.
            let length = alike.map(|secret| common(secret, &text[begins..])).max().unwrap_or(begun.len());
            from = begins + length;
            found.push(begins..from);
        }
        found
    }

    /// `None` where there are too many of them.
    fn finder(&self) -> Option<AhoCorasick> {
        let beginnings = self.texts.iter().map(|text| beginning(text, HALF_BYTES_MAX));
        let mut builder = AhoCorasick::builder();
        let builder = builder.match_kind(MatchKind::LeftmostLongest);
        let is_known = !self.is_incomplete && self.texts.len() <= TEXTS_MAX;
        if is_known { builder.build(beginnings).ok() } else { None }
    }
}

/// How many bytes of two texts are the same, from their beginning on.
fn common(one: &str, other: &str) -> usize {
    one.chars().zip(other.chars()).take_while(|(one, other)| one == other).map(|(letter, _)| letter.len_utf8()).sum()
}
