//! Header names that differ only in punctuation.
//!
//! CGI and WSGI servers turn every punctuation character of a name into `_`, so they read `X_Role` as `X-Role` (RFC 9110, section 17.10).

use http::HeaderName;

/// Which bytes are punctuation other than a hyphen. Every byte of every name is tested, and a table takes a third of the instructions.
static IS_OTHER_PUNCTUATION: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < table.len() {
        table[byte] = !(byte as u8).is_ascii_alphanumeric() && byte as u8 != b'-';
        byte += 1;
    }
    table
};

/// Returns whether two different names become equal if all punctuation is alike.
pub(crate) fn is_lookalike(name: &HeaderName, other: &HeaderName) -> bool {
    let name = name.as_str();
    let other = other.as_str();
    let is_alike =
        |(left, right): (u8, u8)| left == right || !(left.is_ascii_alphanumeric() || right.is_ascii_alphanumeric());
    name.len() == other.len() && name != other && name.bytes().zip(other.bytes()).all(is_alike)
}

/// Returns `name` with hyphens for all of its punctuation, or `None` if it has no other.
#[inline]
pub(crate) fn hyphenated(name: &HeaderName) -> Option<String> {
    let name = name.as_str();
    let has_other = name.bytes().fold(false, |found, byte| found | IS_OTHER_PUNCTUATION[usize::from(byte)]);
    has_other.then(|| with_hyphens(name))
}

#[cold]
fn with_hyphens(name: &str) -> String {
    name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_punctuation_stands_for_any_other() {
        let name = HeaderName::from_static;
        for (sent, expected) in
            [("x_role", true), ("x.role", true), ("x-role", false), ("xxrole", false), ("xrole", false)]
        {
            assert_eq!(is_lookalike(&name(sent), &name("x-role")), expected, "{sent}");
        }
        assert_eq!(hyphenated(&name("x_forwarded.for")).as_deref(), Some("x-forwarded-for"));
        assert_eq!(hyphenated(&name("x-role")), None);
    }
}
