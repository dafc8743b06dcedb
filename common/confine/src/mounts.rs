//! Builds a process's view of the file system in its own mount namespace.
//!
//! Hidden paths are covered first. Every later mount copies those covers with its source, so it cannot reveal a hidden path.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{OpenOptionsExt as _, symlink};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use nix::mount::{MsFlags, mount};
use nix::sys::stat::{Mode, umask};
use nix::sys::statvfs::{FsFlags, statvfs};

use crate::Policy;

const NONE: Option<&str> = None;
const RESTRICTED: MsFlags = MsFlags::MS_NOSUID.union(MsFlags::MS_NODEV);

pub(crate) fn apply(policy: &Policy) -> Result<()> {
    // Another user must be able to traverse the mount points.
    let original_umask = umask(Mode::from_bits_truncate(0o022));
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE).context("cannot isolate the mounts")?;
    if policy.mechanisms.pid_namespace {
        mount(Some("proc"), "/proc", Some("proc"), RESTRICTED | MsFlags::MS_NOEXEC, NONE)
            .context("cannot mount /proc")?;
    }
    pin_ancestors(policy)?;
    for path in &policy.hidden {
        hide(path, policy).with_context(|| format!("cannot hide {}", path.display()))?;
    }
    for path in &policy.read_only {
        bind(path, path).and_then(|()| make_read_only(path))?;
    }
    let mut copies = Vec::new();
    for (source, target) in &policy.mounts {
        remap(source, target, &mut copies).with_context(|| format!("cannot mount {}", target.display()))?;
    }
    copies.iter().try_for_each(|copy| make_read_only(copy))?;
    if let Some(directory) = &policy.private_tmp {
        replace_tmp(directory, &policy.required).context("cannot mount /tmp")?;
    }
    umask(original_umask);
    Ok(())
}

/// Turns the ancestors of hidden paths into mount points, which cannot be renamed. Otherwise a process could move a hidden path to where
/// the next launch does not hide it.
fn pin_ancestors(policy: &Policy) -> Result<()> {
    let ancestors: BTreeSet<&Path> = policy.hidden.iter().flat_map(|path| path.ancestors().skip(1)).collect();
    let mut movable =
        ancestors.into_iter().filter(|path| path.parent().is_some_and(|parent| policy.may_modify(parent)));
    movable.try_for_each(|path| bind(path, path))
}

fn hide(path: &Path, policy: &Policy) -> Result<()> {
    if path.is_dir() {
        let exceptions = policy.read_only.iter().chain(&policy.writable).filter(|inner| inner.starts_with(path));
        cover(path, exceptions.cloned(), || mount_tmpfs(path, "mode=0111"))?;
    } else {
        // Opening it fails, because the mount forbids devices.
        bind(Path::new("/dev/null"), path)?;
    }
    make_read_only(path)
}

/// Mounts `source` at `target`. To create a missing target without changing the host, its parent is replaced by a copy in memory.
fn remap(source: &Path, target: &Path, copies: &mut Vec<PathBuf>) -> Result<()> {
    if !target.exists() {
        let parent = target.parent().context("it has no parent directory")?;
        ensure!(parent != Path::new("/"), "it does not exist");
        if !copies.iter().any(|copy| copy == parent) {
            let entries = fs::read_dir(parent)?.flatten().map(|entry| entry.path());
            cover(parent, entries, || mount_tmpfs(parent, "mode=0755"))?;
            copies.push(parent.to_owned());
        }
        create_mount_point(source, target)?;
    }
    bind(source, target)
}

fn replace_tmp(directory: &Path, required: &[PathBuf]) -> Result<()> {
    let tmp = Path::new("/tmp");
    let resolved: Vec<_> = required.iter().filter_map(|path| path.canonicalize().ok()).collect();
    let entry = |path: &PathBuf| match path.strip_prefix(tmp).ok()?.components().next()? {
        Component::Normal(name) => Some(tmp.join(name)),
        _ => None,
    };
    let entries: BTreeSet<_> = required.iter().chain(&resolved).filter_map(entry).collect();
    cover(tmp, entries.into_iter(), || bind(directory, tmp))
}

/// Covers `directory` by calling `mount_cover`, and then restores those of the `retained` paths beneath it that exist.
fn cover(
    directory: &Path,
    retained: impl Iterator<Item = PathBuf>,
    mount_cover: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let retained: Vec<_> = retained.collect();
    // A descriptor still leads to the covered directory.
    let covered = OpenOptions::new().read(true).custom_flags(libc::O_PATH).open(directory)?;
    let original = PathBuf::from(format!("/proc/self/fd/{}", covered.as_raw_fd()));
    mount_cover()?;
    for path in retained {
        let source = original.join(path.strip_prefix(directory)?);
        if let Ok(target) = fs::read_link(&source) {
            symlink(target, &path)?;
        } else if source.exists() {
            create_mount_point(&source, &path)?;
            bind(&source, &path)?;
        }
    }
    Ok(())
}

fn create_mount_point(source: &Path, target: &Path) -> Result<()> {
    if source.is_dir() {
        fs::create_dir_all(target)?;
    } else if !target.exists() {
        target.parent().map(fs::create_dir_all).transpose()?;
        File::create_new(target)?;
    }
    Ok(())
}

fn bind(source: &Path, target: &Path) -> Result<()> {
    mount(Some(source), target, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)
        .with_context(|| format!("cannot bind {}", target.display()))
}

fn mount_tmpfs(target: &Path, options: &str) -> Result<()> {
    Ok(mount(Some("tmpfs"), target, Some("tmpfs"), RESTRICTED, Some(options))?)
}

fn make_read_only(target: &Path) -> Result<()> {
    let mut flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY | RESTRICTED;
    // A user namespace may not clear a flag that it has inherited.
    flags.set(MsFlags::MS_NOEXEC, statvfs(target)?.flags().contains(FsFlags::ST_NOEXEC));
    mount(NONE, target, NONE, flags, NONE).with_context(|| format!("cannot make {} read-only", target.display()))
}
