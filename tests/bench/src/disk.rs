//! The use that nodes make of the disk.

use std::{fs, io, os::unix::fs::MetadataExt, path::Path};

/// Disk space that the files below a directory take, in bytes.
pub(crate) fn disk_use(dir: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        bytes += match entry.metadata() {
            Ok(found) if found.is_dir() => disk_use(&entry.path())?,
            Ok(found) => found.blocks() * 512,
            // The node has deleted the file meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
    }
    Ok(bytes)
}

/// Bytes that a process has sent to the disk. `None` if it has ended.
pub(crate) fn written_bytes(pid: u32) -> Option<u64> {
    let counters = fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
    counters.lines().find_map(|line| line.strip_prefix("write_bytes: "))?.parse().ok()
}
