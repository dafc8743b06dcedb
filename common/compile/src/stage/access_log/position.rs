//! Detects the syntax of an access log format, and the position of each variable in it.
//!
//! AWS documents formats in JSON, XML, CSV and CLF (Apache's Common Log Format). The position determines how a value is
//! escaped, so that a parser reads it as exactly one value.

use super::columns::{Column, columns};
use crate::expression::{
    context::{ContextVariable, LogVariable},
    value_source::ValueSource,
};

/// Where a value stands, which says how it is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// Between the quotes of JSON.
    Text,
    /// Where JSON has a value: with quotes of its own, unless it is a number or a truth.
    Json,
    /// Between quotes, of JSON or CLF; the value is escaped, as AWS makes it.
    Escaped,
    /// Where JSON has a value; it is escaped and has its quotes, too.
    Quoted,
    /// In XML.
    Xml,
    /// Between quotes or brackets of CLF.
    ClfText,
    /// In CLF, where a blank ends it; a comma too, for those who write one.
    ClfWord,
    /// Between the quotes of a column of CSV.
    CsvText,
    /// All of a column of CSV, which gets quotes if it needs them.
    CsvColumn,
}

/// What a format is written in, by its text.
pub(super) enum Language<'f> {
    Json,
    Xml,
    Csv(Vec<Column<'f>>),
    /// Any other text among it.
    Clf,
}

/// On which side of quotes a value stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quotes {
    Outside,
    Within,
}

impl<'f> Language<'f> {
    pub(super) fn of(format: &'f str) -> Self {
        match format.trim_start().as_bytes().first() {
            Some(b'{' | b'[') => Self::Json,
            Some(b'<') => Self::Xml,
            _ => columns(format).map_or(Self::Clf, Self::Csv),
        }
    }
}

impl Place {
    pub(super) fn in_json(source: &ValueSource, quotes: Quotes) -> Self {
        match (source, quotes) {
            (ValueSource::Context(ContextVariable::ErrorMessageString), Quotes::Outside) => Self::Quoted,
            (_, Quotes::Outside) => Self::Json,
            (ValueSource::Context(ContextVariable::ErrorValidationString), Quotes::Within) => Self::Escaped,
            (_, Quotes::Within) => Self::Text,
        }
    }

    pub(super) fn in_clf(source: &ValueSource, quotes: Quotes) -> Self {
        let ValueSource::Context(variable) = source else { return Self::of_clf(quotes) };
        match (variable, quotes) {
            // It has a blank, and brackets around it.
            (ContextVariable::RequestTime, Quotes::Outside) => Self::ClfText,
            // Sentences, which are no caller's.
            (
                ContextVariable::ErrorMessage
                | ContextVariable::Logged(LogVariable::IntegrationError | LogVariable::CheckError(_)),
                Quotes::Outside,
            ) => Self::ClfText,
            (ContextVariable::ErrorValidationString, Quotes::Within) => Self::Escaped,
            _ => Self::of_clf(quotes),
        }
    }

    fn of_clf(quotes: Quotes) -> Self {
        match quotes {
            Quotes::Outside => Self::ClfWord,
            Quotes::Within => Self::ClfText,
        }
    }
}

impl Quotes {
    /// The side behind a text; escaped quotes are part of it.
    pub(super) fn behind(self, text: &str) -> Self {
        let (mut side, mut escaped) = (self, false);
        for letter in text.bytes() {
            if letter == b'"' && !escaped {
                side = if side == Self::Within { Self::Outside } else { Self::Within };
            }
            escaped = letter == b'\\' && !escaped;
        }
        side
    }
}
