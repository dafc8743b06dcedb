//! Colons in the names of variables that are written without braces.
//!
//! A colon normally ends a name, as in `$context.authorizer.claims.sub:read`. After one of Cognito's namespaces it does not.

use sluice_model::{Diagnostic, codes};

const NAMESPACES: [&str; 3] = [".custom:", ".cognito:", ".dev:custom:"];
/// The prefixes of variables whose user-defined names may contain a colon.
const OPEN_NAMES: [&str; 4] = ["context.authorizer.", "request.querystring.", "request.body.", "response.body."];
/// The suffixes of well-known variable names. A colon after one of them is literal text, not part of the name.
const COMPLETE_NAMES: [&str; 7] = [".principalId", ".sub", ".iss", ".aud", ".email", ".username", ".client_id"];

/// Returns the length of the variable name at the start of `text`. `word_len` finds its usual end, but a Cognito claim such as
/// `custom:role` continues past the colon.
pub(crate) fn name_len(text: &str, word_len: impl Fn(&str) -> usize) -> usize {
    let len = word_len(text);
    let is_claim = text.strip_prefix("context.").unwrap_or(text).starts_with("authorizer.");
    let last_dot = text[..len].rfind('.').filter(|_| is_claim);
    let rest = last_dot.and_then(|dot| NAMESPACES.iter().find_map(|namespace| text[dot..].strip_prefix(namespace)));
    rest.filter(|rest| word_len(rest) > 0).map_or(len, |rest| text.len() - rest.len() + word_len(rest))
}

/// Returns a warning if an unbraced variable in `text` is followed by a colon, which makes the end of its name unclear. `at` is the field
/// path for the warning.
pub(crate) fn ambiguous_variable(at: &str, text: &str) -> Option<Diagnostic> {
    let variables = text.split('$').skip(1).filter(|rest| OPEN_NAMES.iter().any(|start| rest.starts_with(start)));
    let (name, _) = variables.map(|rest| rest.split_at(name_len(rest, mapping_word_len))).find(|(name, after)| {
        let continues = |rest: &str| rest.starts_with(char::is_alphabetic) || rest.starts_with("//");
        after.strip_prefix(':').is_some_and(continues) && !COMPLETE_NAMES.iter().any(|end| name.ends_with(end))
    })?;
    let message = format!("the variable ${name} ends at the colon, but its name may continue");
    let hint = format!("put the whole name in braces: ${{{name}:NAME}} or ${{{name}}}:TEXT");
    Some(Diagnostic::warning(codes::AMBIGUOUS_VARIABLE, at, message).hint(hint))
}

/// Returns the length of the parameter mapping variable name at the start of `text`. A colon ends the name.
pub(crate) fn mapping_word_len(text: &str) -> usize {
    text.find(|letter: char| !letter.is_alphanumeric() && !"._-[]'*".contains(letter)).unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colon_after_a_name_that_the_user_chooses_is_ambiguous() {
        for (text, is_ambiguous) in [
            ("$context.authorizer.claims.org:id", true),
            ("a $context.authorizer.claims.https://shop.test/tenant", true),
            ("$context.authorizer.claims.custom:a:b", true),
            ("$request.querystring.filter:name", true),
            ("${context.authorizer.claims.org:id}", false),
            ("$context.authorizer.claims.custom:tenant", false),
            ("$context.authorizer.claims.sub:read", false),
            ("$context.authorizer.claims.org:$context.stage", false),
            ("$request.header.host:http", false),
        ] {
            assert_eq!(ambiguous_variable("", text).is_some(), is_ambiguous, "{text}");
        }
    }
}
