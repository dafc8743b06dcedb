//! Reads the title of a Markdown page, and removes the front matter that static site generators use.

use pulldown_cmark::{Event, MetadataBlockKind, Options, Parser, Tag, TagEnd};
use serde_json::Value;

/// Returns the title from the front matter or the first heading, and the text after the front matter.
pub(crate) fn title_and_body(text: &str) -> (Option<String>, &str) {
    let (fields, body) = front_matter(text).unwrap_or((Value::Null, text));
    let declared = match &fields["title"] {
        Value::String(title) => title.clone(),
        Value::Number(title) => title.to_string(),
        _ => String::new(),
    };
    let titles = [declared, first_heading(body)].map(|title| title.split_whitespace().collect::<Vec<_>>().join(" "));
    (titles.into_iter().find(|title| !title.is_empty()), body)
}

/// Splits off a leading map in YAML (`---`) or TOML (`+++`). Other text between two thematic breaks is content.
fn front_matter(text: &str) -> Option<(Value, &str)> {
    let options = Options::ENABLE_YAML_STYLE_METADATA_BLOCKS | Options::ENABLE_PLUSES_DELIMITED_METADATA_BLOCKS;
    let mut events = Parser::new_ext(text, options).into_offset_iter();
    let (Event::Start(Tag::MetadataBlock(kind)), block) = events.next()? else { return None };
    let source: String = events
        .map_while(|(event, _)| if let Event::Text(text) = event { Some(text.into_string()) } else { None })
        .collect();
    let fields: Value = match kind {
        MetadataBlockKind::YamlStyle => serde_saphyr::from_str(&source).ok()?,
        MetadataBlockKind::PlusesStyle => toml::from_str(&source).ok()?,
    };
    fields.is_object().then(|| (fields, text[block.end..].trim_start_matches(['\r', '\n'])))
}

/// Returns the plain text of the first heading, or an empty string.
fn first_heading(text: &str) -> String {
    let events = Parser::new_ext(text, Options::ENABLE_STRIKETHROUGH);
    let events = events.skip_while(|event| !matches!(event, Event::Start(Tag::Heading { .. })));
    let words =
        events.take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_)))).filter_map(|event| match event {
            Event::Text(text) | Event::Code(text) => Some(text.into_string()),
            Event::SoftBreak | Event::HardBreak => Some(" ".to_owned()),
            _ => None,
        });
    words.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_title_comes_from_the_front_matter_or_the_first_heading() {
        for (front, body, title) in [
            ("---\ntitle: API keys\n---\n\n", "# Keys\n", Some("API keys")),
            ("---\r\ntitle: \"A: b\"\r\n---\r\n", "text\r\n", Some("A: b")),
            ("---\n# comment\nweight: 2\n---\n", "# Keys\n", Some("Keys")),
            ("+++\ntitle = 'Hugo'\ndate = 2026-01-01\n+++\n", "text", Some("Hugo")),
            ("", "# The `id` field #\n", Some("The id field")),
            ("", "<!-- draft -->\n\n```sh\n# comment\n```\n\n*Q* &amp; [A](a)\n===\n", Some("Q & A")),
            ("", "---\njust text\n\n---\n", None),
            ("", "#hashtag\n", None),
            ("", "", None),
        ] {
            let text = format!("{front}{body}");
            assert_eq!(title_and_body(&text), (title.map(str::to_owned), body), "{text}");
        }
    }
}
