//! A disk that hangs, is slow or fails reads, for one process. It needs a C compiler, and no root.
//!
//! The process preloads `stall.c`, which holds its calls on the files below one directory. A file that both sides
//! share switches that while the process runs. Unlike with a frozen file system, the process can still exit.

use std::{
    fs::{self, File, Permissions},
    io,
    os::unix::fs::{FileExt, MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    process::Command,
    sync::Mutex,
    time::Duration,
};

/// Places in the control file. One word for each [`Call`] comes before them.
const LATENCY_AT: u64 = 12;
const HELD_AT: u64 = 16;
const SLOW_READS_AT: u64 = 20;
const INODE_AT: u64 = 24;
const FAILURES_AT: u64 = 28;
const FAILED_AT: u64 = 32;
const NO_LINKS_AT: u64 = 36;
const OVERSLEEP_AT: u64 = 40;

/// A number of failing reads that never ends.
pub const FOR_EVER: u32 = u32::MAX;

/// The time that a network disk needs for a read.
pub const NETWORK_DISK: Duration = Duration::from_micros(500);

/// A kind of system call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// `write`, `writev` and `pwrite`.
    Write,
    /// `read`, `readv` and `pread`.
    Read,
    /// `fsync`, `fdatasync` and `sync_file_range`.
    Sync,
}

/// The switch of one disk. Its state outlasts restarts of the process.
#[derive(Debug)]
pub struct Stall {
    control: File,
    script: PathBuf,
    /// The file whose reads fail. While it is open, no other file gets its inode.
    failing: Mutex<Option<File>>,
}

impl Stall {
    /// Prepares a healthy disk for the files of `program` below `data`. Its own files go to `DATA.stall/`.
    ///
    /// # Errors
    /// `cc` is missing, or a file cannot be written.
    pub fn new(program: &Path, data: &Path) -> io::Result<Stall> {
        let own = data.with_extension("stall");
        fs::create_dir_all(&own)?;
        // The library compares resolved paths, and `data` may not exist yet.
        let own = own.canonicalize()?;
        let data = own.with_file_name(data.file_name().unwrap_or_default());
        let [source, library, control, script] =
            ["stall.c", "stall.so", "control", "holdfast"].map(|name| own.join(name));
        let text = format!(
            "#!/bin/sh\nLD_PRELOAD=\"{} $LD_PRELOAD\" STALL_CONTROL='{}' STALL_BELOW='{}' exec '{}' \"$@\"\n",
            library.display(),
            control.display(),
            data.display(),
            program.display()
        );
        fs::write(&script, text)?;
        fs::set_permissions(&script, Permissions::from_mode(0o755))?;
        fs::write(&source, include_str!("stall.c"))?;
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-o"]).args([library, source]).arg("-ldl");
        let failed = |said: &str| io::Error::other(format!("cc (Debian: gcc): {said}"));
        let compiled = compiler.output().map_err(|error| failed(&error.to_string()))?;
        if !compiled.status.success() {
            return Err(failed(&String::from_utf8_lossy(&compiled.stderr)));
        }
        fs::write(&control, [0; OVERSLEEP_AT as usize + 4])?;
        let control = File::options().read(true).write(true).open(control)?;
        Ok(Stall { control, script, failing: Mutex::default() })
    }

    /// A script that runs the program on this disk, under the same process id.
    pub fn program(&self) -> PathBuf {
        self.script.clone()
    }

    /// Lets these calls hang until [`Stall::release`].
    pub fn hang(&self, calls: &[Call]) {
        self.delay(calls, Duration::MAX);
    }

    /// Delays each of these calls until [`Stall::release`].
    pub fn delay(&self, calls: &[Call], by: Duration) {
        calls.iter().for_each(|call| self.set(4 * *call as u64, by));
    }

    /// Lets each read take this long, as without a page cache. It outlasts [`Stall::release`]. Compactions are spared,
    /// because the operating system reads ahead for them.
    pub fn set_read_latency(&self, latency: Duration) {
        self.set(LATENCY_AT, latency);
    }

    /// Lets the next reads of one file fail with `EIO`, also through its hard links. It outlasts [`Stall::release`].
    pub fn fail_reads_of(&self, file: &Path, reads: u32) {
        let file = File::open(file).unwrap();
        self.set_word(FAILURES_AT, 0);
        self.set_word(INODE_AT, file.metadata().unwrap().ino() as u32);
        self.set_word(FAILURES_AT, reads);
        *self.failing.lock().unwrap() = Some(file);
    }

    /// Lets the next reads of all files fail with `EIO`. With 0, all reads work again.
    pub fn fail_reads(&self, reads: u32) {
        self.set_word(FAILURES_AT, 0);
        self.set_word(INODE_AT, 0);
        self.set_word(FAILURES_AT, reads);
    }

    /// How many reads have failed so far.
    pub fn failed_reads(&self) -> u64 {
        self.count(FAILED_AT)
    }

    /// Makes the disk one without hard links.
    pub fn refuse_links(&self) {
        self.set_word(NO_LINKS_AT, 1);
    }

    /// Lets each sleep of a flush last this much longer, as if the machine's clock were set back during it.
    pub fn let_flushes_oversleep(&self, seconds: u32) {
        self.set_word(OVERSLEEP_AT, seconds);
    }

    fn set(&self, at: u64, time: Duration) {
        self.set_word(at, u32::try_from(time.as_micros()).unwrap_or(u32::MAX));
    }

    fn set_word(&self, at: u64, word: u32) {
        self.control.write_all_at(&word.to_ne_bytes(), at).unwrap();
    }

    /// Makes the disk healthy. Calls that hang continue.
    pub fn release(&self) {
        self.delay(&[Call::Write, Call::Read, Call::Sync], Duration::ZERO);
    }

    /// How many calls have hung or were delayed so far.
    pub fn held(&self) -> u64 {
        self.count(HELD_AT)
    }

    /// How many reads have had the latency so far.
    pub fn slow_reads(&self) -> u64 {
        self.count(SLOW_READS_AT)
    }

    fn count(&self, at: u64) -> u64 {
        let mut word = [0; 4];
        self.control.read_exact_at(&mut word, at).unwrap();
        u32::from_ne_bytes(word).into()
    }
}
