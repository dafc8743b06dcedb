//! Finds the paths that hide the access log, which has the requests of all teams, from functions.
//!
//! A rotation creates a file that running processes do not hide. A directory that contains only the log is therefore hidden as a whole.

use std::{
    ffi::{OsStr, OsString},
    fs::{self, File},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use crate::telemetry::access_log::STANDARD_OUTPUT;

/// Maximum files that are hidden one by one. Each adds to the time of a cold start.
const FILES_MAX: usize = 256;
/// The mode bit of a directory that all users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// The access log file and its rotations.
#[derive(Debug)]
pub(super) struct AccessLogFiles {
    directory: PathBuf,
    name: OsString,
}

impl AccessLogFiles {
    /// Returns `None` if `path` names no file. Creates a missing file, because a process hides only what exists when it starts.
    pub(super) fn new(path: &Path) -> Option<Self> {
        let path = std::path::absolute(path).ok().filter(|_| path != Path::new(STANDARD_OUTPUT))?;
        // The log's writer reports errors.
        drop(File::create_new(&path));
        Some(Self { directory: path.parent()?.to_owned(), name: path.file_name()?.to_owned() })
    }

    /// Returns whether the log is a regular file whose directory cannot be hidden.
    pub(super) fn shares_directory(&self) -> bool {
        self.directory.join(&self.name).is_file() && !self.list().contains(&self.directory)
    }

    /// Returns the paths to hide.
    pub(super) fn list(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten().map(|entry| entry.file_name());
        let (mut logs, others): (Vec<_>, Vec<_>) = entries.partition(|name| self.is_log(name));
        let is_public = self.directory.metadata().is_ok_and(|found| found.mode() & STICKY != 0);
        if !is_public && others.iter().all(|name| name == "lost+found") {
            // The file may be a link to another directory.
            return vec![self.directory.clone(), self.directory.join(&self.name)];
        }
        logs.sort_by(|left, right| (left.len(), left).cmp(&(right.len(), right)));
        logs.iter().take(FILES_MAX).map(|name| self.directory.join(name)).collect()
    }

    /// Matches the log and its rotations, also those of `logrotate`, such as `NAME.2.gz` and `NAME-20260101`.
    fn is_log(&self, name: &OsStr) -> bool {
        let suffix = name.as_encoded_bytes().strip_prefix(self.name.as_encoded_bytes());
        matches!(suffix, Some([] | [b'.' | b'-', b'0'..=b'9', ..]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_directory_is_hidden_only_if_it_has_nothing_but_the_log() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let files = AccessLogFiles::new(&path("log")).unwrap();
        let rotations = ["log.1", "log.2.gz", "log-20260101"].map(path);
        rotations.iter().for_each(|file| fs::write(file, "").unwrap());
        assert_eq!(files.list(), [directory.path().to_owned(), path("log")]);
        assert!(!files.shares_directory());
        fs::write(path("log.toml"), "").unwrap();
        assert_eq!(files.list(), [&[path("log")][..], &rotations[..]].concat());
        assert!(files.shares_directory());
        assert!(AccessLogFiles::new(Path::new(STANDARD_OUTPUT)).is_none());
    }
}
