//! Finds the base path of an OpenAPI file and applies it on import.
//!
//! AWS: "Set the OpenAPI basePath property".

use sluice_model::codes;

use crate::{
    node::{Dialect, Node},
    path::{PathProblem, PathTemplate},
    rest_api::servers,
};

/// The location of the base path in OpenAPI 3, by AWS convention.
const VARIABLE: &str = "servers.variables.basePath.default";

/// How an import treats the file's base path. The examples use the base path `/a/b` and the path `/e`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum BasePath {
    /// Ignores the base path: `/e` stays `/e`.
    #[default]
    Ignore,
    /// Prepends the whole base path: with `/a/b`, `/e` becomes `/a/b/e`.
    Prepend,
    /// Prepends the base path without its first segment, which is typically the stage: with `/a/b`, `/e` becomes `/b/e`.
    Split,
}

impl BasePath {
    /// Returns the prefix to add to every path in the file. It is usually empty.
    pub(crate) fn read<'d>(self, root: &Node<'d>) -> PathTemplate<'d> {
        let nothing = PathTemplate::default();
        let Some((text, at)) = found(root) else { return nothing };
        if self == Self::Ignore {
            warn(root, text, at);
            return nothing;
        }
        let message = match PathTemplate::below_root(text.trim_matches('/')) {
            Ok(mut path) if path.variables().next().is_none() => {
                let left_out = usize::from(self == Self::Split).min(path.parts.len());
                path.parts.drain(..left_out);
                return path;
            }
            Ok(_) | Err(PathProblem::Mixed(_)) => format!("the base path must not contain variables, found `{text}`"),
            Err(PathProblem::Wrong { message, .. }) => message,
        };
        let hint = "correct it, or use --basepath ignore";
        root.document.problems.error("path-invalid", at.to_owned(), message, hint);
        nothing
    }
}

/// Returns the base path and the field that it came from.
///
/// OpenAPI 3 has no dedicated field. AWS uses a server's `basePath` variable, even if the URL does not refer to it, or else the path of the
/// first server URL.
fn found<'d>(root: &Node<'d>) -> Option<(&'d str, &'static str)> {
    if root.document.dialect == Dialect::Swagger2 {
        return Some((root.field("basePath")?.value.as_str()?, "basePath"));
    }
    let servers = servers(root);
    let variable = |server: &Node<'d>| server.value.pointer("/variables/basePath/default")?.as_str();
    if let Some(path) = servers.iter().find_map(variable) {
        return Some((path, VARIABLE));
    }
    let url = servers.first()?.field("url")?.value.as_str()?;
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    Some((&rest[rest.find('/')?..], "servers[0].url"))
}

/// Warns that the base path is ignored. Skips the `basePath` variable, in which AWS's own exports put the stage name.
fn warn(root: &Node<'_>, path: &str, at: &str) {
    if at == VARIABLE || path.trim_matches('/').is_empty() || path.contains('{') {
        return;
    }
    let message = format!("the base path `{path}` is ignored: routes use the paths as written");
    let hint = "use --basepath prepend, or append the base path to --backend if only the backend expects it";
    root.document.problems.warn(codes::BASE_PATH_IGNORED, at.to_owned(), message, hint);
}
