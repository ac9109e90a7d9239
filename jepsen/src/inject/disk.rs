//! Disks for single nodes: one that can lose power, and one that is small. Both need root.

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use std::{
    fs,
    io::Write,
    os::fd::AsFd,
    path::{Path, PathBuf},
    process::Command,
};

use super::{Skipped, run};

/// File extension of disk images.
pub const IMAGE: &str = "image";

/// Whether a file is a disk image: large, and mostly empty.
pub fn is_image(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == IMAGE)
}

/// An ext4 file system in a file, mounted with a loop device. It can lose power, and with it all unsynced data.
/// Unmounted when dropped.
#[derive(Debug)]
pub struct LossyDisk {
    image: PathBuf,
    at: PathBuf,
}

impl LossyDisk {
    /// Creates a disk of this many MiB and mounts it.
    ///
    /// # Errors
    /// Rights or tools are missing.
    pub fn mount(at: &Path, mib: u64) -> Result<LossyDisk, Skipped> {
        let image = at.with_extension(IMAGE);
        let made = fs::create_dir_all(at)
            .and_then(|()| fs::File::create(&image))
            .and_then(|file| file.set_len(mib << 20));
        made.map_err(|error| Skipped(format!("{}: {error}", image.display())))?;
        run(Command::new("mkfs.ext4").args(["-q", "-F"]).arg(&image))?;
        let disk = LossyDisk { image, at: at.to_path_buf() };
        disk.mount_again()?;
        Ok(disk)
    }

    /// Mount point.
    pub fn path(&self) -> &Path {
        &self.at
    }

    /// Cuts the power: all unsynced data is lost, and every later call fails.
    ///
    /// # Errors
    /// The kernel refuses, and the power stays on.
    pub fn lose_power(&self) -> Result<(), Skipped> {
        let refused = |error: &dyn std::fmt::Display| {
            Skipped(format!("the power of {} stays on: {error}", self.at.display()))
        };
        let directory = fs::File::open(&self.at).map_err(|error| refused(&error))?;
        shutdown::without_log_flush(directory.as_fd()).map_err(|error| refused(&error))
    }

    /// Restores the power after every process on the disk has ended. All synced data is there again.
    ///
    /// # Errors
    /// A process still uses it, or the file system cannot be mounted.
    pub fn power_up(&self) -> Result<(), Skipped> {
        run(Command::new("umount").arg(&self.at))?;
        self.mount_again()
    }

    /// Uses a new loop device. A mount namespace that was created meanwhile still holds the file system without
    /// power, and `mount -o loop` would find that one again.
    fn mount_again(&self) -> Result<(), Skipped> {
        let device = run(Command::new("losetup").args(["--find", "--show"]).arg(&self.image))?;
        let mounted = run(Command::new("mount").arg(&device).arg(&self.at));
        // The kernel removes the device with its last mount.
        let detached = run(Command::new("losetup").args(["--detach", &device]));
        mounted.and(detached).map(drop)
    }
}

impl Drop for LossyDisk {
    fn drop(&mut self) {
        // Unmount lazily: the node on it may still be ending.
        let _ = run(Command::new("umount").arg("-l").arg(&self.at));
    }
}

/// A file system in memory, of this many MiB. Unmounted when dropped.
#[derive(Debug)]
pub struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Mounts one at a directory.
    ///
    /// # Errors
    /// This user lacks the rights.
    pub fn mount(at: &Path, mib: u32) -> Result<SmallDisk, Skipped> {
        fs::create_dir_all(at).map_err(|error| Skipped(format!("{}: {error}", at.display())))?;
        let size = format!("size={mib}m,mode=755");
        run(Command::new("mount").args(["-t", "tmpfs", "-o", &size, "holdfast-test"]).arg(at))?;
        Ok(SmallDisk(at.to_path_buf()))
    }

    /// Mount point.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Changes its size, so that this many MiB are free.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn leave_free(&self, mib: u32) -> Result<(), Skipped> {
        let disk = statvfs(&self.0).map_err(|error| Skipped(format!("measure a disk: {error}")))?;
        let bytes = (disk.f_blocks - disk.f_bfree) * disk.f_frsize + (u64::from(mib) << 20);
        let size = format!("remount,size={bytes}");
        run(Command::new("mount").args(["-o", &size]).arg(&self.0)).map(drop)
    }

    /// The file that fills the disk.
    pub fn ballast(&self) -> Ballast {
        Ballast::on(&self.0)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = run(Command::new("umount").arg("-l").arg(&self.0));
    }
}

/// A file that takes up space on a disk.
#[derive(Debug)]
pub struct Ballast(PathBuf);

impl Ballast {
    /// The ballast of this disk.
    pub fn on(disk: &Path) -> Ballast {
        Ballast(disk.join("ballast"))
    }

    /// Takes this many MiB.
    ///
    /// # Errors
    /// The disk has less space.
    pub fn fill(&self, mib: usize) -> std::io::Result<()> {
        fs::write(&self.0, vec![7; mib << 20])
    }

    /// Takes all remaining space, and returns the size of the file in bytes.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn fill_up(&self) -> std::io::Result<u64> {
        let mut file = fs::OpenOptions::new().create(true).append(true).open(&self.0)?;
        let mut taken = file.metadata()?.len();
        // Reserve blocks without writing them: this takes the space as well, and no time.
        let mut piece: u64 = 1 << 30;
        while piece >= 1 << 12 {
            match fallocate(&file, FallocateFlags::empty(), taken, piece) {
                Ok(()) => taken += piece,
                Err(_) => piece /= 2,
            }
        }
        while file.write_all(&[7; 1 << 12]).is_ok() {}
        Ok(file.metadata()?.len())
    }

    /// Frees the space.
    ///
    /// # Errors
    /// The file cannot be removed.
    pub fn free(&self) -> std::io::Result<()> {
        match fs::remove_file(&self.0) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
            done => done,
        }
    }
}

mod shutdown {
    #![allow(unsafe_code, reason = "an ioctl without a safe wrapper; see below")]

    use rustix::ioctl::{Setter, ioctl, opcode};
    use std::os::fd::BorrowedFd;

    /// `EXT4_IOC_SHUTDOWN` of the kernel's ext4: `_IOR('X', 125, __u32)`.
    const EXT4_IOC_SHUTDOWN: rustix::ioctl::Opcode = opcode::read::<u32>(b'X', 125);
    /// `EXT4_GOING_FLAGS_NOLOGFLUSH`: not even the journal is written.
    const WITHOUT_LOG_FLUSH: u32 = 2;

    pub(super) fn without_log_flush(disk: BorrowedFd<'_>) -> rustix::io::Result<()> {
        // SAFETY: the kernel reads one u32 behind the pointer that `Setter` gives it, and writes nothing.
        unsafe { ioctl(disk, Setter::<EXT4_IOC_SHUTDOWN, u32>::new(WITHOUT_LOG_FLUSH)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "make test-faults"]
    fn only_synced_files_survive_a_loss_of_power() {
        let directory = tempfile::tempdir().unwrap();
        let disk = LossyDisk::mount(&directory.path().join("disk"), 32);
        let Some(disk) = testkit::available(disk) else { return };
        let (synced, written) = (disk.path().join("synced"), disk.path().join("written"));
        let mut file = fs::File::create(&synced).unwrap();
        file.write_all(b"kept").unwrap();
        file.sync_all().unwrap();
        fs::File::open(disk.path()).unwrap().sync_all().unwrap();
        drop(file);
        fs::write(&written, b"lost").unwrap();
        disk.lose_power().unwrap();
        assert!(fs::write(disk.path().join("more"), b"x").is_err(), "the power is on");
        disk.power_up().unwrap();
        assert_eq!(fs::read(&synced).unwrap(), b"kept");
        assert!(fs::read(&written).unwrap_or_default().is_empty());
    }
}
