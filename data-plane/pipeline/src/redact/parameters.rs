//! Names and values with `=` between them: of forms, of URLs, and of texts about either.

use super::elements::quote_of;
use super::layer::{Layer, of_base64};
use super::name::why_of_parameter;
use super::{Hidden, RedactionReason, Search, quote};

/// What the parts of a form are called that has files.
const FORM_DATA: &[u8] = b"form-data";
/// The parameter that names one of them.
const NAME: &str = "name";

impl Search<'_> {
    /// Of a form as browsers send files (RFC 7578); `None`: it is none.
    pub(super) fn of_parts(self, text: &str) -> Option<Vec<Hidden>> {
        let begins = if text.starts_with("--") { 0 } else { text.find("\n--")? + 1 };
        let boundary = text[begins..].lines().next().map(str::trim_end).filter(|line| line.len() > 2)?;
        if !text.as_bytes().windows(FORM_DATA.len()).any(|word| word.eq_ignore_ascii_case(FORM_DATA)) {
            return None;
        }
        let (mut found, mut from) = (Vec::new(), 0);
        for part in text.split(boundary) {
            let blanks = ["\n\r\n", "\n\n"].into_iter().filter_map(|blank| Some(part.find(blank)? + blank.len()));
            if let Some(begins) = blanks.min() {
                let names = names_of_part(&part[..begins]);
                let is_hidden = |name: &&String| why_of_parameter(name, self.redacted).is_some();
                let name = names.iter().find(is_hidden).or(names.first()).map_or("", String::as_str);
                let value = part[begins..].trim_end_matches(['\r', '\n']);
                found
                    .extend(self.of_value(name, value).into_iter().map(|hidden| hidden.moved(|at| from + begins + at)));
            }
            from += part.len() + boundary.len();
        }
        Some(found)
    }

    /// Of a text that is a form or a URL as a whole, so that only `&` ends a value; `None`: it is neither.
    pub(super) fn of_parameters(self, text: &str) -> Option<Vec<Hidden>> {
        let mut from = begin_of_parameters(text)?;
        let mut found = Vec::new();
        for parameter in text[from..].split('&') {
            if let Some((name, value)) = parameter.split_once('=') {
                let at = from + name.len() + 1;
                let name = Layer::of_url(name).map_or_else(|| name.to_owned(), |layer| layer.text);
                found.extend(self.of_value(&name, value).into_iter().map(|hidden| hidden.moved(|place| at + place)));
            }
            from += parameter.len() + 1;
        }
        Some(found)
    }

    /// Of the value of a parameter.
    fn of_value(self, name: &str, value: &str) -> Vec<Hidden> {
        let layer = Layer::of_url(value);
        if let Some(why) = why_of_parameter(name, self.redacted).filter(|why| why.hides(value)) {
            let said = layer.map_or_else(|| value.to_owned(), |layer| layer.text);
            return vec![Hidden { at: 0..value.len(), value: said, why }];
        }
        match (layer, self.layers_left.checked_sub(1)) {
            (Some(layer), _) => self.behind(&layer, value),
            (None, Some(layers_left)) => Search { layers_left, ..self }.of_text(value),
            (None, None) => vec![Hidden::whole(value)],
        }
    }

    /// Of any other text: `{a=1, b=2}` and `{'a': 1, 'b': 2}`, as Java and Python write a map, lines of YAML, a sentence with a URL in it.
    pub(super) fn of_words(self, text: &str) -> Vec<Hidden> {
        let (mut found, mut from, mut shown_from) = (Vec::new(), 0, 0);
        while let Some(at) = text[from..].find(['=', ':']) {
            let name = &text[from..from + at];
            from += at + 1;
            let is_field = text[..from].ends_with(':');
            // No URL and no time.
            if is_field && !text[from..].starts_with([' ', '\'']) {
                continue;
            }
            let Some((begins, why)) = self.why_of_word(name) else { continue };
            let value = if is_field { text[from..].trim_start_matches(' ') } else { &text[from..] };
            let quote = quote_of(value);
            from = text.len() - value.len() + quote.len();
            let value = &text[from..];
            let end = from
                + match quote {
                    "" if is_field => length_of_field(value),
                    "" => length_of_value(value, is_of_map(&name[..begins])),
                    quote => value.find(quote).unwrap_or(value.len()),
                };
            if end == from || !why.hides(&text[from..end]) {
                continue;
            }
            found.extend(
                self.of_encoded(&text[shown_from..from]).into_iter().map(|one| one.moved(|at| shown_from + at)),
            );
            found.push(Hidden { at: from..end, value: text[from..end].to_owned(), why });
            (from, shown_from) = (end, end);
        }
        found.extend(self.of_encoded(&text[shown_from..]).into_iter().map(|one| one.moved(|at| shown_from + at)));
        found
    }

    /// Where the name begins that a text ends with, and why its value is not shown.
    pub(super) fn why_of_word(self, text: &str) -> Option<(usize, RedactionReason)> {
        let text = text.strip_suffix('\'').unwrap_or(text);
        let begins = text.len() - text.bytes().rev().take_while(|byte| is_of_name(*byte)).count();
        let name = &text[begins..];
        let decoded = Layer::of_url(name);
        let name = decoded.as_ref().map_or(name, |layer| &layer.text);
        Some((begins, why_of_parameter(name, self.redacted)?))
    }

    /// Of a text without names that anybody could read.
    pub(super) fn of_encoded(self, text: &str) -> Vec<Hidden> {
        if text.contains('%')
            && let Some(layer) = Layer::of_url(text)
        {
            return self.behind(&layer, text);
        }
        let decoded = of_base64(text).zip(self.layers_left.checked_sub(1));
        let has_some = |(text, layers_left): (String, u32)| !Search { layers_left, ..self }.of_layer(&text).is_empty();
        // Half of it would be no Base64.
        if decoded.is_some_and(has_some) { vec![Hidden::whole(text)] } else { Vec::new() }
    }
}

/// What the cookies in a header are, as they stand there and as their reader has them; none in other headers.
pub(crate) fn values_of_cookies(name: &str, value: &str) -> Vec<String> {
    let count = match name {
        _ if name.eq_ignore_ascii_case("cookie") => usize::MAX,
        // What follows says for whom it is, and for how long (RFC 6265, section 4.1.1).
        _ if name.eq_ignore_ascii_case("set-cookie") => 1,
        _ => 0,
    };
    let values =
        value.split(';').take(count).filter_map(|cookie| Some(cookie.split_once('=')?.1.trim().trim_matches('"')));
    values.flat_map(|value| [Some(value.to_owned()), Layer::of_url(value).map(|layer| layer.text)]).flatten().collect()
}

/// What the head of a part may say that it is called. Readers differ in where a quoted text ends, so that there may be several.
fn names_of_part(head: &str) -> Vec<String> {
    let name = |(at, _): (usize, &str)| {
        // `name*` has its character set in front of the name (RFC 5987).
        let parameter = head[..at].trim_end().trim_end_matches('*');
        let (before, word) = parameter.split_at_checked(parameter.len().checked_sub(NAME.len())?)?;
        if !word.eq_ignore_ascii_case(NAME) || before.ends_with(|letter: char| letter.is_alphanumeric()) {
            return None;
        }
        let value = head[at + 1..].trim_start();
        let name = match value.strip_prefix('"') {
            Some(quoted) => &quoted[..quote(quoted, 0).unwrap_or(quoted.len())],
            // A token (RFC 2045, section 5.1), as far as it matters here.
            None => value.split(|letter: char| letter.is_whitespace() || "=;\"".contains(letter)).next()?,
        };
        let name = if head[..at].trim_end().ends_with('*') { name.rsplit('\'').next()? } else { name };
        let name = Layer::of_json(name).map_or_else(|| name.to_owned(), |layer| layer.text);
        Some(Layer::of_url(&name).map_or(name, |layer| layer.text))
    };
    head.match_indices('=').filter_map(name).collect()
}

/// Where the first parameter of a form or a URL begins.
fn begin_of_parameters(text: &str) -> Option<usize> {
    // What has nothing behind it may be the end of Base64.
    let first = text.split('=').next().filter(|first| first.len() < text.trim_end_matches('=').len())?;
    if !first.is_empty() && first.bytes().all(|byte| is_of_name(byte) || byte == b'&') {
        return Some(0);
    }
    let is_url = text.starts_with(['/', '?']) || first.split_once("://").is_some_and(|(scheme, _)| is_scheme(scheme));
    let query = text.find(['?', '#']).filter(|_| is_url && !text.contains(char::is_whitespace))?;
    Some(query + 1)
}

fn is_scheme(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.'))
}

/// What names of parameters are made of, encoded or not.
fn is_of_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte >= 0x80 || b"_-.%+*$~[]".contains(&byte)
}

/// Whether what stands before a name is the inside of a map as Java writes it.
fn is_of_map(before: &str) -> bool {
    before.ends_with('{') || before.ends_with(", ")
}

/// How long a value is that begins behind a colon.
fn length_of_field(text: &str) -> usize {
    let end = text.match_indices(['\n', ',', '}']).find(|(at, end)| *end != "," || text[at + 1..].starts_with(' '));
    end.map_or(text.len(), |(at, _)| at)
}

/// How long a value is that begins behind an equals sign.
fn length_of_value(text: &str, is_of_map: bool) -> usize {
    let end = if is_of_map {
        let is_end = |(at, letter): &(usize, &str)| {
            let behind = text[at + 1..].strip_prefix(' ').unwrap_or_default();
            let name = behind.bytes().take_while(|byte| is_of_name(*byte)).count();
            *letter == "\n" || behind[name..].starts_with('=')
        };
        text.match_indices([',', '\n']).find(is_end).map_or(text.len(), |(at, _)| at)
    } else {
        text.find(|letter: char| letter.is_whitespace() || letter == '&').unwrap_or(text.len())
    };
    text[..end].trim_end_matches([',', '}']).len()
}
