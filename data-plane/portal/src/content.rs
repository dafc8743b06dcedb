//! Serves the operator's images and guides.

use http::{header, request};
use sluice_model::portal::image;
use sluice_proto::model::{Portal, PortalPage};

use crate::response::{self, PortalError, PortalResult};

pub(crate) const LOGO: &str = "/branding/logo";
pub(crate) const DARK_LOGO: &str = "/branding/dark-logo";
pub(crate) const FAVICON: &str = "/branding/favicon";
pub(crate) const GUIDE_PREFIX: &str = "/api/guides/";

/// An SVG image that is opened as a page runs no script, loads nothing and has no access to the portal's origin.
const IMAGE_POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'; sandbox";

pub(crate) fn serve_image(data_url: &str, parts: &request::Parts) -> PortalResult {
    let (media_type, bytes) = image::decode(data_url).ok_or_else(PortalError::not_found)?;
    let etag = format!("\"{}\"", &blake3::hash(&bytes).to_hex()[..32]);
    let mut response = response::cacheable(response::content(media_type, bytes), parts, &etag, "no-cache");
    // A 304 needs the policy too, because its headers replace those in the browser's cache.
    response::append(&mut response, header::CONTENT_SECURITY_POLICY, IMAGE_POLICY);
    Ok(response)
}

pub(crate) fn guide<'a>(portal: &'a Portal, slug: &str) -> Option<&'a PortalPage> {
    portal.pages.iter().find(|page| page.slug == slug)
}

pub(crate) fn serve_guide(portal: &Portal, slug: &str) -> PortalResult {
    let page = guide(portal, slug).ok_or_else(PortalError::not_found)?;
    Ok(response::content("text/plain; charset=utf-8", page.content.clone()))
}
