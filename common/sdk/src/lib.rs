//! Generates client SDKs and Postman collections from OpenAPI.
//!
//! The input is the OpenAPI 3.0 of `sluice_openapi::public`, with the base URL in `servers`. It has two extensions:
//! `x-sluice-greedy` marks a path parameter that may contain slashes, and `x-amazon-apigateway-authtype: awsSigv4` marks the
//! security scheme of IAM authorization.

mod example;
mod postman;

use std::{
    collections::BTreeMap,
    io::{Cursor, Write as _},
};

use serde_json::Value;
use zip::{ZipWriter, result::ZipError, write::SimpleFileOptions};

pub use crate::postman::postman_collection;

/// The language of an SDK.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Language {
    /// JavaScript with TypeScript declarations.
    JavaScript,
    /// Python.
    Python,
    /// Java, also for Android.
    Java,
    /// Ruby.
    Ruby,
}

impl Language {
    /// The languages that [`generate`] has templates for. Portals offer these for download.
    pub const AVAILABLE: &[Self] = &[];

    /// Returns the name in commands and file names.
    pub fn id(self) -> &'static str {
        match self {
            Self::JavaScript => "javascript",
            Self::Python => "python",
            Self::Java => "java",
            Self::Ruby => "ruby",
        }
    }

    /// Returns the name in text.
    pub fn display_name(self) -> &'static str {
        match self {
            Self::JavaScript => "JavaScript",
            Self::Python => "Python",
            Self::Java => "Java",
            Self::Ruby => "Ruby",
        }
    }
}

/// The settings of an SDK. The default derives them from the description.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The name of the package.
    pub package_name: Option<String>,
}

/// The files of a generated SDK.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sdk {
    /// The content of each file, by relative path.
    pub files: BTreeMap<String, String>,
}

impl Sdk {
    /// Returns the files as a ZIP archive.
    ///
    /// # Errors
    /// `Archive`.
    pub fn zip(&self) -> Result<Vec<u8>, Error> {
        let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
        for (path, content) in &self.files {
            archive.start_file(path.as_str(), SimpleFileOptions::default())?;
            archive.write_all(content.as_bytes()).map_err(ZipError::from)?;
        }
        Ok(archive.finish()?.into_inner())
    }
}

/// Why an SDK cannot be generated.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The language is not in [`Language::AVAILABLE`].
    #[error("this build cannot generate a {} SDK; run openapi-generator on the OpenAPI export", .0.display_name())]
    UnavailableLanguage(Language),
    /// The archive cannot be written.
    #[error("cannot write the archive: {0}")]
    Archive(#[from] ZipError),
}

/// Generates an SDK.
///
/// # Errors
/// `UnavailableLanguage`.
pub fn generate(_openapi: &Value, language: Language, _options: &Options) -> Result<Sdk, Error> {
    Err(Error::UnavailableLanguage(language))
}
