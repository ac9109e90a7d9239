//! Decides whether a file of a node is damaged, by reading it again from the device.
//!
//! One failed read proves nothing: network disks have hiccups, and the page cache can differ from the device. A file is
//! damaged if it is wrong or missing twice, or if its reads keep failing while other files of its directory can be read.
//! If those fail too, the disk has failed, and the caller must change nothing.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::fs::{Advice, OFlags, fadvise, fcntl_setfl};

/// How long the reads of a file must fail before it counts as damaged.
const PATIENCE: Duration = Duration::from_secs(5);
/// The pause between two failed reads.
const PAUSE: Duration = Duration::from_millis(200);

/// A buffer for direct I/O.
#[repr(align(4096))]
struct Page([u8; 4096]);

/// Calls `read` until it succeeds, or until its failure is certain. [`is_damage`] tells which failure that is.
///
/// `read` opens, reads and verifies the file. It reports wrong contents as [`ErrorKind::InvalidData`].
pub fn confirm<T>(file: &Path, mut read: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut was_wrong = false;
    let mut failing_since = None;
    loop {
        let error = match read() {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };

        if is_damage(&error) {
            if was_wrong {
                return Err(error);
            }
            was_wrong = true;
        } else if is_refusal(&error) || !can_read_another_file(file) {
            return Err(error);
        } else if failing_since.get_or_insert_with(Instant::now).elapsed() >= PATIENCE {
            let problem = format!("its reads keep failing, unlike those of other files: {error}");
            return Err(io::Error::new(ErrorKind::InvalidData, problem));
        } else {
            sleep(PAUSE);
        }
        evict(file);
    }
}

/// Whether an error of [`confirm`] means that the file is missing or damaged.
pub fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::NotFound)
}

/// Reads a whole file, to [`confirm`] that the device can.
pub(crate) fn read_through(file: &Path) -> io::Result<()> {
    confirm(file, || io::copy(&mut File::open(file)?, &mut io::sink())).map(drop)
}

/// Copies a file. Only reads that keep failing give an error of the kind [`ErrorKind::InvalidData`].
pub(crate) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    // The error of a copy does not say whether a read or a write has failed.
    if fs::copy(from, to).is_err() {
        read_through(from).map_err(|error| {
            io::Error::new(error.kind(), format!("{}: {error}", from.display()))
        })?;
        fs::copy(from, to)?;
    }
    Ok(())
}

/// As [`copy`], for a file with checksums. The unreadable pages of a damaged file become zeros.
pub(crate) fn copy_readable(from: &Path, to: &Path) -> io::Result<()> {
    match copy(from, to) {
        Err(error) if error.kind() == ErrorKind::InvalidData => {}
        copied => return copied,
    }

    let source = File::open(from)?;
    let target = File::create(to)?;
    let length = source.metadata()?.len();
    let mut page = Page([0; _]);
    for offset in (0..length).step_by(size_of::<Page>()) {
        if let Ok(bytes) = source.read_at(&mut page.0, offset) {
            target.write_all_at(&page.0[..bytes], offset)?;
        }
    }
    target.set_len(length)
}

/// Drops a file from the page cache, so that the next read sees what the device has.
pub(crate) fn evict(file: &Path) {
    if let Ok(file) = File::open(file) {
        // A file system that refuses the advice has no such cache.
        let _ = fadvise(&file, 0, None, Advice::DontNeed);
    }
}

/// Whether the operating system has not asked the device at all.
fn is_refusal(error: &io::Error) -> bool {
    use ErrorKind::{OutOfMemory, PermissionDenied, ReadOnlyFilesystem};
    matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | OutOfMemory)
}

fn can_read_another_file(file: &Path) -> bool {
    let Some(Ok(neighbours)) = file.parent().map(fs::read_dir) else { return false };
    let mut paths = neighbours.flatten().map(|neighbour| neighbour.path());
    paths.any(|path| path != file && path.is_file() && can_read_directly(&path))
}

fn can_read_directly(path: &Path) -> bool {
    let Ok(file) = File::open(path) else { return false };
    // Some file systems have no direct I/O.
    let _ = fcntl_setfl(&file, OFlags::DIRECT);
    file.read_at(&mut Page([0; _]).0, 0).is_ok_and(|bytes| bytes > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a file that fails so many times. Returns the outcome and the number of reads.
    fn confirm_failing(neighbour: &str, kind: ErrorKind, failures: u32) -> (io::Result<()>, u32) {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("neighbour"), neighbour).unwrap();
        let mut reads = 0;
        let outcome = confirm(&directory.path().join("file"), || {
            reads += 1;
            if reads > failures { Ok(()) } else { Err(kind.into()) }
        });
        (outcome, reads)
    }

    #[test]
    fn passing_failures_are_no_damage() {
        confirm_failing("bytes", ErrorKind::Other, 3).0.unwrap();
        confirm_failing("bytes", ErrorKind::InvalidData, 1).0.unwrap();
    }

    #[test]
    fn lasting_failures_are_damage() {
        for kind in [ErrorKind::Other, ErrorKind::InvalidData] {
            let (outcome, reads) = confirm_failing("bytes", kind, u32::MAX);

            assert!(is_damage(&outcome.unwrap_err()) && reads > 1, "{kind}");
        }
    }

    #[test]
    fn a_missing_right_and_a_disk_without_a_readable_byte_are_no_damage() {
        for (neighbour, kind) in [("bytes", ErrorKind::PermissionDenied), ("", ErrorKind::Other)] {
            let (outcome, _) = confirm_failing(neighbour, kind, u32::MAX);

            assert_eq!(outcome.unwrap_err().kind(), kind);
        }
    }
}
