//! Escapes text from a source, so that it cannot add markup to a report.

use pulldown_cmark::{Event, Parser};

/// Makes the parser read any text as a paragraph.
const PARAGRAPH_START: &str = "x ";

/// Replaces line breaks and a terminal's control characters with spaces.
pub(super) fn single_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// Escapes everything but code spans, for a heading or a list item.
pub(super) fn inline(text: &str) -> String {
    let line = format!("{PARAGRAPH_START}{}", single_line(text).trim());
    let mut escaped = String::new();
    let mut copied = PARAGRAPH_START.len();
    for (_, span) in Parser::new(&line).into_offset_iter().filter(|(event, _)| matches!(event, Event::Code(_))) {
        escaped.push_str(&literal(&line[copied..span.start]));
        copied = span.end;
        escaped.push_str(&line[span]);
    }
    escaped.push_str(&literal(&line[copied..]));
    // These would start a list or a rule.
    let digits = escaped.bytes().take_while(u8::is_ascii_digit).count();
    if escaped[digits..].starts_with(['-', '+', '.', ')']) {
        escaped.insert(digits, '\\');
    }
    escaped
}

/// Escapes all inline markup. A table cell needs this, because `|` ends it even in a code span.
pub(super) fn literal(text: &str) -> String {
    let mut escaped = String::new();
    for character in single_line(text).chars() {
        match character {
            // With a backslash, it would still lengthen the delimiter of an adjacent code span.
            '`' => escaped.push_str("&#96;"),
            '\\' | '*' | '_' | '<' | '>' | '[' | ']' | '|' | '&' | '~' | '#' | '$' => escaped.extend(['\\', character]),
            _ => escaped.push(character),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use pulldown_cmark::Options;

    use super::*;

    #[test]
    fn no_sequence_of_markup_yields_more_than_text_and_code() {
        let pieces = ["`", "```", "<b>", "\\", "\r", "# ", "- ", "1. ", "~~", "![a](b)", "*", "    ", "$", "a"];
        let mut texts = vec![String::new()];
        for _ in 0..4 {
            texts = texts.iter().flat_map(|text| pieces.map(|piece| format!("{text}{piece}"))).collect();
        }
        for text in texts {
            let item = format!("- {}", inline(&text));
            let events = Parser::new_ext(&item, Options::ENABLE_STRIKETHROUGH | Options::ENABLE_MATH);
            let structure = events.filter(|event| !matches!(event, Event::Text(_) | Event::Code(_)));
            // The start and the end of the list and of its item.
            assert_eq!(structure.count(), 4, "{text:?}: {item}");
        }
        assert_eq!(inline("run `a <b>` for <c>"), r"run `a <b>` for \<c\>");
    }
}
