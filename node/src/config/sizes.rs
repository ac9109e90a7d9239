//! The sizes of the database's cache, its write buffers and the log, where the settings leave them to the machine.

use std::fs;
use std::path::Path;

use crate::settings::Settings;

/// The settings for which 0 means that they follow the machine.
pub(super) const AUTOMATIC: [&str; 3] =
    ["memory.block_cache_mib", "memory.write_buffer_mib", "raft.log_mib"];
/// The memory for requests, logs and write buffers, of which the cache takes no large share.
const BASE_MIB: u64 = 1024;
/// Assumed for a file system that reports no size.
const UNKNOWN_DISK_BYTES: u64 = 2 << 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sizes {
    pub(super) block_cache_mib: u64,
    pub(super) write_buffer_mib: u64,
    pub(super) log_mib: u64,
}

impl Sizes {
    pub(super) fn on_this_machine(settings: &Settings) -> Self {
        // The systemd unit hides /proc/meminfo.
        let system = rustix::system::sysinfo();
        let installed = system.totalram.saturating_mul(system.mem_unit.into());
        let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let memory = installed.min(memory_limit(Path::new("/sys/fs/cgroup"), &groups));
        // A node that has never run has no directory yet.
        let disk = settings.data_dir.ancestors().find_map(|path| rustix::fs::statvfs(path).ok());
        let disk = disk.map(|disk| disk.f_blocks.saturating_mul(disk.f_frsize));
        let disk = disk.filter(|bytes| *bytes > 0).unwrap_or(UNKNOWN_DISK_BYTES);
        Self::new(settings, memory >> 20, disk >> 20)
    }

    fn new(settings: &Settings, memory_mib: u64, disk_mib: u64) -> Self {
        let or = |setting, default| if setting == 0 { default } else { setting };
        // The operating system caches the bodies in the rest of the memory.
        let block_cache_mib = (memory_mib / 16).max(memory_mib.saturating_sub(BASE_MIB) / 4).max(4);
        // Several flushes must fit into the disk's reserve.
        let write_buffer_mib = (memory_mib / 64).clamp(8, 96).min((disk_mib / 256).max(2));
        let write_buffer_mib = or(settings.memory.write_buffer_mib, write_buffer_mib);
        Self {
            block_cache_mib: or(settings.memory.block_cache_mib, block_cache_mib),
            write_buffer_mib,
            // The rest of the buffer takes the entries that arrive during a purge.
            log_mib: or(settings.raft.log_mib, (write_buffer_mib * 2 / 3).max(8)),
        }
    }
}

/// The lowest limit of these control groups and their ancestors, in bytes. `groups` is the text of /proc/self/cgroup.
/// A container may see its own group as the root.
fn memory_limit(root: &Path, groups: &str) -> u64 {
    let mut lowest = u64::MAX;
    for line in groups.lines() {
        let (mount, files, group) = match Vec::from_iter(line.splitn(3, ':'))[..] {
            [_, "", group] => ("", &["memory.max", "memory.high"][..], group),
            [_, "memory", group] => ("memory", &["memory.limit_in_bytes"][..], group),
            _ => continue,
        };
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let texts = files
                .iter()
                .flat_map(|file| fs::read_to_string(root.join(mount).join(group).join(file)));
            lowest = texts.flat_map(|text| text.trim().parse()).fold(lowest, u64::min);
        }
    }
    lowest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(settings: &Settings, memory_mib: u64, disk_mib: u64) -> [u64; 3] {
        let sizes = Sizes::new(settings, memory_mib, disk_mib);
        [sizes.block_cache_mib, sizes.write_buffer_mib, sizes.log_mib]
    }

    #[test]
    fn sizes_follow_memory_and_disk_unless_they_are_set() {
        let mut settings = Settings::default();
        assert_eq!(sizes(&settings, 256, 1 << 20), [16, 8, 8]);
        assert_eq!(sizes(&settings, 2 << 10, 1 << 20), [256, 32, 21]);
        assert_eq!(sizes(&settings, 8 << 10, 1 << 20), [1_792, 96, 64]);
        assert_eq!(sizes(&settings, 64 << 10, 1 << 20), [16_128, 96, 64]);
        assert_eq!(sizes(&settings, 64 << 10, 4 << 10), [16_128, 16, 10]);
        assert_eq!(sizes(&settings, 64 << 10, 300), [16_128, 2, 8]);

        (settings.memory.block_cache_mib, settings.memory.write_buffer_mib) = (5, 300);
        assert_eq!(sizes(&settings, 256, 256), [5, 300, 200]);
        settings.raft.log_mib = 9;
        assert_eq!(sizes(&settings, 256, 256), [5, 300, 9]);
    }

    #[test]
    fn the_lowest_limit_of_a_group_and_its_ancestors_counts() {
        let root = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("slice/unit/memory.max", "max\n"),
            ("slice/memory.max", "700\n"),
            ("slice/other/memory.high", "600\n"),
            ("memory/memory.limit_in_bytes", "500\n"),
        ] {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, limit).unwrap();
        }

        let groups =
            ["0::/slice/unit", "0::/slice/other", "4:memory:/docker/hidden\n0::/", "0::/", ""];

        assert_eq!(
            groups.map(|groups| memory_limit(root.path(), groups)),
            [700, 600, 500, u64::MAX, u64::MAX]
        );
    }
}
