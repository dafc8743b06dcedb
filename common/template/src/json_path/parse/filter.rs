//! Parses JSONPath filter expressions, `[?( )]`.

use super::{JsonPathError, NESTED_MAX, Parser, PathContext, STEPS_MAX, is_operator};
use crate::{
    Value, java_regex, json,
    json_path::filter::{Filter, Operand, Relation},
};

impl Parser<'_> {
    /// Parses a filter expression. `&&` binds more tightly than `||`.
    pub(super) fn filter(&mut self) -> Result<Filter, JsonPathError> {
        self.joined("||", |parser| parser.joined("&&", Self::condition, Filter::All), Filter::Any)
    }

    fn joined(
        &mut self,
        operator: &str,
        part: fn(&mut Self) -> Result<Filter, JsonPathError>,
        join: fn(Vec<Filter>) -> Filter,
    ) -> Result<Filter, JsonPathError> {
        let mut parts = vec![part(self)?];
        self.skip_spaces();
        while self.take(operator) {
            if parts.len() == STEPS_MAX {
                return self.expected(format!("no more than {STEPS_MAX} conditions"));
            }
            parts.push(part(self)?);
            self.skip_spaces();
        }
        Ok(join(parts))
    }

    fn condition(&mut self) -> Result<Filter, JsonPathError> {
        self.skip_spaces();
        if self.take("!") {
            return Ok(Filter::Not(Box::new(self.nest(Self::condition)?)));
        }
        if self.take("(") {
            let filter = self.nest(Self::filter)?;
            self.demand(")")?;
            return Ok(filter);
        }
        let left = self.operand()?;
        self.skip_spaces();
        match (self.next(), left) {
            (None | Some(')' | '&' | '|'), Operand::Path(path)) => Ok(Filter::Exists(path)),
            (_, left) => {
                let relation = self.relation()?;
                self.skip_spaces();
                Ok(Filter::relation(left, relation, self.operand()?))
            }
        }
    }

    fn relation(&mut self) -> Result<Relation, JsonPathError> {
        let rest = self.rest();
        let length = match rest.find(|char: char| !matches!(char, '=' | '!' | '<' | '>' | '~')) {
            Some(0) | None => rest.find(|char: char| !char.is_ascii_alphabetic()).unwrap_or(rest.len()),
            Some(length) => length,
        };
        let Some(relation) = Relation::parse(&rest[..length]) else { return self.expected("an operator") };
        self.at += length;
        Ok(relation)
    }

    fn operand(&mut self) -> Result<Operand, JsonPathError> {
        match self.next() {
            Some('@') => Ok(Operand::Path(crate::json_path::filter::Path::of_item(self.steps(PathContext::InFilter)?))),
            Some('$') => Ok(Operand::Path(crate::json_path::filter::Path::of_root(self.steps(PathContext::InFilter)?))),
            Some('\'' | '"') => self.quoted().map(Operand::Text),
            Some('/') => self.pattern(),
            Some('[') => self.list(),
            _ => self.word(),
        }
    }

    /// Parses an unquoted literal: a number, `true`, `false` or `null`. Any other word is a string, as in Jayway 2.0.
    fn word(&mut self) -> Result<Operand, JsonPathError> {
        let rest = self.rest();
        let length = rest.find(|char| char == ' ' || is_operator(char)).unwrap_or(rest.len());
        if length == 0 {
            return self.expected("a path or a value");
        }
        self.at += length;
        Ok(Operand::Text(rest[..length].into()))
    }

    /// Parses a regular expression literal, such as `/ab+/` or `/ab+/i`.
    fn pattern(&mut self) -> Result<Operand, JsonPathError> {
        let rest = self.rest();
        let mut is_escaped = false;
        let end = rest.char_indices().skip(1).find(|(_, char)| {
            let is_end = *char == '/' && !is_escaped;
            is_escaped = *char == '\\' && !is_escaped;
            is_end
        });
        let Some((end, _)) = end else { return self.expected("a closing `/`") };
        let flags = if rest[end + 1..].starts_with('i') { "(?i)" } else { "" };
        let anchored = format!(r"{flags}\A(?:{})\z", &rest[1..end]);
        match java_regex::compile(&anchored) {
            Ok(regex) => {
                self.at += end + 1 + usize::from(!flags.is_empty());
                Ok(Operand::Pattern(Box::new(regex)))
            }
            Err(error) => self.expected(format!("a regular expression ({error})")),
        }
    }

    /// Parses a list literal, such as `['a', 1]`. Only its scalar items can match a value.
    fn list(&mut self) -> Result<Operand, JsonPathError> {
        let rest = self.rest();
        let mut quote = None;
        let mut depth = 0;
        for (at, char) in rest.char_indices() {
            match (quote, char) {
                (Some(open), _) if char == open => quote = None,
                (Some(_), _) => {}
                (None, '\'' | '"') => quote = Some(char),
                (None, '[') => depth += 1,
                (None, ']') => depth -= 1,
                _ => {}
            }
            if depth > NESTED_MAX {
                break;
            }
            if depth == 0 {
                let Some(Value::List(list)) = json::parse(&rest[..=at]) else { break };
                self.at += at + 1;
                return Ok(Operand::Texts(list.0.borrow().iter().map(text).collect()));
            }
        }
        self.expected("a list")
    }
}

/// Returns the string form of a value, as used in comparisons.
fn text(value: &Value) -> String {
    let mut text = String::new();
    match value {
        Value::Text(value) => text.push_str(value),
        other => json::write(other, &mut text),
    }
    text
}
