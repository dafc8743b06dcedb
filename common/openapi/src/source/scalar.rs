//! Scalars with their original spelling, and the types of unquoted YAML scalars.

use std::borrow::Cow;

use serde_json::{Number, Value};

use super::Rules;

/// The booleans of YAML 1.1, without `y` and `n`, which CloudFormation reads as text.
const TRUE_WORDS: [&str; 9] = ["true", "True", "TRUE", "yes", "Yes", "YES", "on", "On", "ON"];
const FALSE_WORDS: [&str; 9] = ["false", "False", "FALSE", "no", "No", "NO", "off", "Off", "OFF"];

/// A scalar as the file spells it.
#[derive(Debug, Clone)]
pub(super) struct Scalar<'a> {
    pub(super) text: Cow<'a, str>,
    pub(super) kind: ScalarKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ScalarKind {
    Null,
    Boolean,
    Number,
    String,
    /// An unquoted `<<`.
    MergeKey,
}

impl<'a> Scalar<'a> {
    pub(super) fn new(text: impl Into<Cow<'a, str>>, kind: ScalarKind) -> Self {
        Self { text: text.into(), kind }
    }

    /// Infers the type of an unquoted scalar.
    ///
    /// Digits with a leading zero are a string: YAML 1.1 reads them as octal and YAML 1.2 as decimal, while authors mean
    /// an identifier, such as an AWS account ID.
    pub(super) fn from_plain(text: Cow<'a, str>, rules: Rules) -> Self {
        let kind = match &*text {
            "" | "~" => ScalarKind::Null,
            "<<" => ScalarKind::MergeKey,
            text if text.eq_ignore_ascii_case("null") => ScalarKind::Null,
            text if is_boolean(text, rules) => ScalarKind::Boolean,
            text if !has_leading_zero(text) && number(text).is_some() => ScalarKind::Number,
            _ => ScalarKind::String,
        };
        Self { text, kind }
    }

    /// Converts the scalar to JSON. Returns `None` if its text does not match its explicit YAML tag, as in `!!int abc`.
    pub(super) fn to_value(&self) -> Option<Value> {
        match self.kind {
            ScalarKind::Null => Some(Value::Null),
            ScalarKind::Boolean => boolean(&self.text).map(Value::Bool),
            ScalarKind::Number => number(&self.text).map(Value::Number),
            ScalarKind::String | ScalarKind::MergeKey => Some(Value::from(&*self.text)),
        }
    }
}

pub(super) fn is_boolean(text: &str, rules: Rules) -> bool {
    match rules {
        Rules::Strict => text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false"),
        Rules::CloudFormation => TRUE_WORDS.contains(&text) || FALSE_WORDS.contains(&text),
    }
}

fn boolean(text: &str) -> Option<bool> {
    let is_among = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    let is_true = is_among(&TRUE_WORDS);
    (is_true || is_among(&FALSE_WORDS)).then_some(is_true)
}

fn unsigned(text: &str) -> &str {
    text.strip_prefix(['+', '-']).unwrap_or(text)
}

fn has_leading_zero(text: &str) -> bool {
    let digits = unsigned(text);
    digits.len() > 1 && digits.starts_with('0') && digits.bytes().all(|byte| byte.is_ascii_digit())
}

/// Parses a finite number.
fn number(text: &str) -> Option<Number> {
    if !unsigned(text).starts_with(|first: char| first.is_ascii_digit() || first == '.') {
        return None;
    }
    integer(text).or_else(|| Number::from_f64(text.parse().ok()?))
}

/// Parses an integer that fits in 64 bits. It may have a radix prefix, and single underscores between digits.
fn integer(text: &str) -> Option<Number> {
    let magnitude = unsigned(text);
    let (radix, digits) = match magnitude.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => (16, digits),
        Some(("0o" | "0O", digits)) => (8, digits),
        Some(("0b" | "0B", digits)) => (2, digits),
        _ => (10, magnitude),
    };
    if digits.split('_').any(str::is_empty) {
        return None;
    }
    let append = |sum: u64, digit: char| sum.checked_mul(radix.into())?.checked_add(digit.to_digit(radix)?.into());
    let magnitude = digits.chars().filter(|digit| *digit != '_').try_fold(0, append)?;
    if text.starts_with('-') { 0_i64.checked_sub_unsigned(magnitude).map(Number::from) } else { Some(magnitude.into()) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn value(text: &str) -> Value {
        Scalar::from_plain(text.into(), Rules::Strict).to_value().unwrap()
    }

    #[test]
    fn plain_scalars_have_the_types_that_serde_saphyr_infers() {
        let texts = "~ null NULL true False yes off 0 -0 7 +7 -7 1_000 1__0 0x1F 0o17 0b11 0x 1.10 .5 5. 1e3 -1.5E-3 0.5 \
            18446744073709551615 18446744073709551616 -9223372036854775808 1.2.3 2012-10-17 12:30 nan inf . + 1é é1";
        for text in texts.split(' ') {
            let options = serde_saphyr::options! { strict_booleans: true };
            let expected: Value = serde_saphyr::from_str_with_options(text, options).unwrap();
            assert_eq!(value(text), expected, "{text}");
        }
    }

    #[test]
    fn identifiers_that_resemble_numbers_are_strings() {
        for text in ["012345678901", "007", "-01", "12e45678", ".inf"] {
            assert_eq!(value(text), json!(text));
        }
    }
}
