//! The paths that a backend may read instead of the one that the client sent.
//!
//! Servers differ: Tomcat removes `;` parameters, uWSGI decodes `%2F`, and Express does neither. One step can hide what another would
//! reveal, so every combination is a reading. Case is left to the caller, because routes and policies fold it in their own ways.

use super::canonical_path::normalize_segment;

/// Returns whether `path` is its own only reading. This fast check may return false for such a path.
pub(crate) fn has_one_reading(path: &str) -> bool {
    let mut before = 0;
    for byte in path.bytes() {
        let is_plain = byte.is_ascii_alphanumeric() || matches!(byte, b'/' | b'.' | b'-' | b'_' | b'~' | b':' | b'@');
        if !is_plain || (before == b'/' && matches!(byte, b'/' | b'.')) {
            return false;
        }
        before = byte;
    }
    before != b'/' || path == "/"
}

/// Returns the readings of `path`, at most 144. Each has canonical percent-encoding and no repeated slashes.
pub(crate) fn readings(path: &str) -> Vec<String> {
    let mut all = vec![path.to_owned()];
    add_variants(&mut all, without_authority);
    // Parameters can be removed before or after decoding.
    add_variants(&mut all, without_parameters);
    replace_each(&mut all, |path| path.split('/').map(normalize_segment).collect::<Vec<_>>().join("/"));
    add_variants(&mut all, |path| path.replace("%2F", "/"));
    add_variants(&mut all, |path| path.replace("%5C", "/"));
    add_variants(&mut all, without_parameters);
    // `..` removes an empty segment in RFC 3986, but not in a server that merges slashes first.
    add_variants(&mut all, without_dot_segments);
    replace_each(&mut all, without_empty_segments);
    add_variants(&mut all, without_dot_segments);
    add_variants(&mut all, |path| format!("/{}", path.trim_matches('/')));
    all
}

fn add_variants(all: &mut Vec<String>, step: impl Fn(&str) -> String) {
    for index in 0..all.len() {
        let variant = step(&all[index]);
        if !all.contains(&variant) {
            all.push(variant);
        }
    }
}

fn replace_each(all: &mut Vec<String>, step: impl Fn(&str) -> String) {
    for path in all.iter_mut() {
        *path = step(path);
    }
    all.sort_unstable();
    all.dedup();
}

/// A WHATWG parser, as in Node.js's `new URL(target, base)`, takes the segment after `//` or `/\` for a host. The backend's path can
/// start in the middle of the client's, although a proxy then merges slashes.
fn without_authority(path: &str) -> String {
    const SEPARATORS: [char; 2] = ['/', '\\'];
    let start = if path.starts_with("//") { Some(0) } else { path.find("/\\") };
    let Some((prefix, rest)) = start.map(|start| path.split_at(start)) else { return path.to_owned() };
    let (_host, below) = rest.trim_start_matches(SEPARATORS).split_once(SEPARATORS).unwrap_or_default();
    format!("{prefix}/{below}")
}

fn without_parameters(path: &str) -> String {
    let names = path.split('/').map(|segment| segment.split(';').next().unwrap_or_default());
    names.collect::<Vec<_>>().join("/")
}

fn without_empty_segments(path: &str) -> String {
    let segments: Vec<&str> = path.split('/').filter(|segment| !segment.is_empty()).collect();
    joined(&segments, path.ends_with('/'))
}

fn without_dot_segments(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => drop(segments.pop()),
            name => segments.push(name),
        }
    }
    // RFC 3986, section 5.2.4: `/a/.` becomes `/a/`.
    joined(&segments, matches!(path.rsplit('/').next(), Some("." | "..")) && segments.last() != Some(&""))
}

fn joined(segments: &[&str], has_trailing_slash: bool) -> String {
    let end = if has_trailing_slash && !segments.is_empty() { "/" } else { "" };
    format!("/{}{end}", segments.join("/"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn each_kind_of_backend_has_its_reading() {
        for (sent, expected) in [
            ("/admin;x/users", "/admin/users"),
            ("/admin%3Bx/users", "/admin/users"),
            ("/;x/admin", "/admin"),
            ("/admin;a%2Fb/users", "/admin/users"),
            ("/admin%2fusers", "/admin/users"),
            ("/admin\\users", "/admin/users"),
            ("/\\host/admin/users", "/admin/users"),
            ("//host\\admin", "/admin"),
            ("/app/\\/host/admin", "/app/admin"),
            ("/public/..;/admin", "/admin"),
            ("/public%5c%2e%2e%5cadmin", "/admin"),
            ("//%61dmin//", "/admin"),
            ("/admin/.", "/admin/"),
            ("/admin//../users", "/admin/users"),
            ("/admin//../users", "/users"),
            // Express finds one parameter in each of these.
            ("/Users/a%2fb/", "/Users/a%2Fb"),
            ("/Users/;x", "/Users/;x"),
            ("/Users/%2e%2e", "/Users/.."),
        ] {
            assert!(readings(sent).iter().any(|reading| reading == expected), "{sent}: {:?}", readings(sent));
        }
    }

    proptest! {
        #[test]
        fn readings_are_few_and_the_fast_check_hides_none(path in "/(/|\\.|;|a|B|%2e|%2f|%5C|%3b|%|\\\\){0,14}") {
            let all = readings(&path);
            prop_assert!(all.len() <= 144 && all.iter().all(|reading| reading.starts_with('/') && !reading.contains("//")));
            if has_one_reading(&path) {
                prop_assert_eq!(all, [path]);
            }
        }
    }
}
