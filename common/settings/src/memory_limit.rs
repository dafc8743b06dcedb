//! Reads the memory limit that a container or a systemd unit has set for this process.

use std::{fs, path::Path};

/// Version 1 of cgroups reports a number near 2^63 for no limit.
const UNLIMITED_MIN: u64 = 1 << 60;

/// Returns the lowest memory limit of this process's cgroup and its ancestors, in bytes, or `None` if there is none.
pub fn memory_limit() -> Option<u64> {
    lowest_limit(&fs::read_to_string("/proc/self/cgroup").ok()?, Path::new("/sys/fs/cgroup"))
}

fn lowest_limit(memberships: &str, root: &Path) -> Option<u64> {
    let limits = memberships.lines().filter_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (mount, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            "memory" => (root.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        let read = |group: &Path| fs::read_to_string(mount.join(group).join(file)).ok()?.trim().parse::<u64>().ok();
        Path::new(group).ancestors().filter_map(read).min()
    });
    limits.min().filter(|limit| *limit < UNLIMITED_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_a_group_and_its_ancestors_applies() {
        let root = tempfile::tempdir().unwrap();
        let files = [
            ("a/memory.max", "2048\n"),
            ("a/b/memory.max", "max\n"),
            ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/pod/memory.limit_in_bytes", "512\n"),
        ];
        for (file, text) in files {
            fs::create_dir_all(root.path().join(file).parent().unwrap()).unwrap();
            fs::write(root.path().join(file), text).unwrap();
        }
        for (memberships, expected) in [
            ("0::/a/b\n", Some(2048)),
            ("0::/\n", None),
            ("4:memory:/pod\n0::/", Some(512)),
            ("4:memory:/x\n3:cpu:/pod", None),
        ] {
            assert_eq!(lowest_limit(memberships, root.path()), expected, "{memberships}");
        }
    }
}
