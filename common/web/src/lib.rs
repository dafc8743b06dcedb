//! Web front ends that are embedded in a program.
//!
//! A crate's build script calls [`build::embed`], and the crate includes the resulting table:
//!
//! ```text
//! static ASSETS: sluice_web::Assets = include!(concat!(env!("OUT_DIR"), "/assets.rs"));
//! ```

pub mod build;

/// The files of one front end.
#[derive(Debug)]
pub struct Assets {
    /// Whether the front end was built. If not, the only file is an `index.html` that explains why.
    pub built: bool,
    /// The files, sorted by path.
    pub files: &'static [Asset],
}

/// One embedded file.
#[derive(Debug)]
pub struct Asset {
    /// The relative path, such as `assets/main-3F2A.js`.
    pub path: &'static str,
    /// The value of `Content-Type`.
    pub content_type: &'static str,
    /// The value of `ETag`. It is weak, so it applies to both encodings.
    pub etag: &'static str,
    /// The content.
    pub body: &'static [u8],
    /// The content compressed with gzip; empty if there is no compressed form.
    pub gzip: &'static [u8],
}

impl Assets {
    /// Returns the file at a relative path.
    pub fn get(&self, path: &str) -> Option<&'static Asset> {
        let files = self.files;
        files.binary_search_by_key(&path, |file| file.path).ok().map(|index| &files[index])
    }
}

impl Asset {
    /// Returns the value of `Cache-Control`. The names under `assets/` contain a content hash, so those files never change.
    pub fn cache_control(&self) -> &'static str {
        if self.path.starts_with("assets/") { "public, max-age=31536000, immutable" } else { "no-cache" }
    }

    /// Returns the response body and its `Content-Encoding` for a request's `Accept-Encoding`.
    pub fn encoded(&self, accept_encoding: &str) -> (&'static [u8], Option<&'static str>) {
        let accepts_gzip = accept_encoding.split(',').any(|coding| {
            let (name, weight) = coding.split_once(';').unwrap_or((coding, ""));
            let weight = weight.trim().strip_prefix("q=").and_then(|weight| weight.parse::<f32>().ok());
            name.trim().eq_ignore_ascii_case("gzip") && weight.is_none_or(|weight| weight > 0.0)
        });
        if accepts_gzip && !self.gzip.is_empty() { (self.gzip, Some("gzip")) } else { (self.body, None) }
    }
}

/// Returns the value of `Content-Type` for a front end's file.
pub fn content_type(path: &str) -> &'static str {
    match path.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("txt") => "text/plain; charset=utf-8",
        Some("json") => "application/json",
        Some("svg") => "image/svg+xml",
        Some("png") => "image/png",
        _ => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_is_sent_only_to_clients_that_accept_it() {
        let asset = Asset { path: "a.js", content_type: "text/javascript", etag: "", body: b"plain", gzip: b"packed" };
        for (header, expected) in [("gzip, br", true), ("br, GZIP;q=0.5", true), ("gzip; q=0", false), ("", false)] {
            assert_eq!(asset.encoded(header).1.is_some(), expected, "{header}");
        }
    }
}
