//! A portal's logos and icon, which its document stores as data URLs.

use base64::{Engine as _, engine::general_purpose::STANDARD};

/// The maximum size of an image, in bytes.
pub const BYTES_MAX: usize = 100 * 1024;
/// The supported formats, for messages.
pub const FORMATS: &str = "PNG, JPEG, WebP, SVG or ICO";

/// Returns the data URL of an image, or `None` if its format is not supported.
pub fn encode(bytes: &[u8]) -> Option<String> {
    Some(format!("data:{};base64,{}", media_type(bytes)?, STANDARD.encode(bytes)))
}

/// Returns the media type and content of an image's data URL. The content determines the type; the declared one is not trusted.
pub fn decode(url: &str) -> Option<(&'static str, Vec<u8>)> {
    let bytes = STANDARD.decode(url.strip_prefix("data:image/")?.split_once(";base64,")?.1).ok()?;
    Some((media_type(&bytes)?, bytes))
}

fn media_type(bytes: &[u8]) -> Option<&'static str> {
    match bytes {
        [0x89, b'P', b'N', b'G', ..] => Some("image/png"),
        [0xff, 0xd8, 0xff, ..] => Some("image/jpeg"),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some("image/webp"),
        [0, 0, 1, 0, ..] => Some("image/x-icon"),
        _ => bytes.windows(4).any(|tag| tag == b"<svg").then_some("image/svg+xml"),
    }
}
