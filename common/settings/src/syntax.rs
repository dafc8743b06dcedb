//! Parses TOML, and explains syntax errors that come from pasting text.

use serde::de::{DeserializeOwned, Error as _};
use toml::de::Error;

/// Parses a TOML file.
///
/// # Errors
/// The parser's error. It names the cause if that is invisible or comes from another format, such as a no-break space.
pub fn parse_toml<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    toml::from_str(text).map_err(|error| match error.span().and_then(|span| likely_cause(text, span.start)) {
        Some(cause) => Error::custom(format_args!("{} ({cause})", error.to_string().trim_end())),
        None => error,
    })
}

/// Looks for a copy-and-paste artifact in the line that contains the byte `offset`.
fn likely_cause(text: &str, offset: usize) -> Option<String> {
    let index = text.get(..offset)?.matches('\n').count();
    let syntax = without_strings(text.lines().nth(index)?);
    let syntax = syntax.split('#').next()?;
    let foreign = syntax.chars().find_map(|character| {
        let name = match character {
            '\u{a0}' | '\u{202f}' => "a no-break space",
            '\u{2018}'..='\u{201f}' => "a typographic quote",
            '\u{2010}'..='\u{2015}' | '\u{2212}' => "a typographic dash",
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' => "an invisible character",
            _ if character.is_whitespace() && !character.is_ascii() => "a non-ASCII space",
            _ => return None,
        };
        Some(format!("{name}, U+{:04X}", u32::from(character)))
    });
    let starts_with = |marks: &[&str]| marks.iter().any(|mark| syntax.trim_start().starts_with(mark));
    let is_comment = starts_with(&["//", "/*", ";"]) || syntax.contains(" //") || syntax.contains(" /*");
    let cause = if starts_with(&["```", "~~~"]) {
        "a Markdown code fence".to_owned()
    } else if is_comment {
        "a comment that does not start with #".to_owned()
    } else {
        foreign?
    };
    Some(format!("line {} has {cause}", index + 1))
}

/// Removes the quoted strings of `line`, in which any character is valid. An unterminated string remains.
fn without_strings(mut line: &str) -> String {
    let mut syntax = String::new();
    while let Some(start) = line.find(['"', '\'']) {
        let Some((_, rest)) = line[start + 1..].split_once(&line[start..=start]) else { break };
        syntax.push_str(&line[..start]);
        line = rest;
    }
    syntax + line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_the_pasted_character() {
        for (text, cause) in [
            ("a = 1\nlog_format =\u{a0}\"json\"", "line 2 has a no-break space, U+00A0"),
            ("log_format\u{a0}= \"json\"", "line 1 has a no-break space, U+00A0"),
            ("[a]\n\u{a0}\u{a0}b = 1", "line 2 has a no-break space, U+00A0"),
            ("a = \"x\"\u{a0}\nb = 1", "line 1 has a no-break space, U+00A0"),
            ("a = \u{201c}json\u{201d}", "line 1 has a typographic quote, U+201C"),
            ("a = \"json\u{201d}\nb = 1", "line 1 has a typographic quote, U+201D"),
            ("a\u{200b} = 1", "line 1 has an invisible character, U+200B"),
            ("```toml\na = 1\n```", "line 1 has a Markdown code fence"),
            ("a = 1\n```\n", "line 2 has a Markdown code fence"),
            ("// ports\na = 1", "line 1 has a comment that does not start with #"),
        ] {
            let message = parse_toml::<toml::Table>(text).unwrap_err().to_string();
            assert!(message.contains("TOML parse error") && message.contains(cause), "{text:?}: {message}");
        }
    }

    #[test]
    fn strings_and_comments_are_not_blamed() {
        for text in ["a \"x\u{a0}y\"", "a = # \u{201c}x\u{201d}", "a = http://host"] {
            let message = parse_toml::<toml::Table>(text).unwrap_err().to_string();
            assert!(!message.contains("line 1 has"), "{text:?}: {message}");
        }
    }
}
