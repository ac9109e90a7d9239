//! Wall clock of a node. libfaketime changes it and leaves the monotonic clock alone, like an operator who sets a
//! machine's clock.

use super::Skipped;
use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

/// Wall clock of one node.
#[derive(Clone, Debug)]
pub struct Clock(PathBuf);

impl Clock {
    /// Creates a correct clock, controlled by this file.
    ///
    /// # Errors
    /// libfaketime is missing, or the file cannot be written.
    pub fn right(file: PathBuf) -> Result<Clock, Skipped> {
        if library().is_none() {
            return Err(Skipped("there is no libfaketime (Debian: faketime)".to_owned()));
        }
        let clock = Clock(file);
        clock.turn(0).map_err(|error| Skipped(format!("{}: {error}", clock.0.display())))?;
        Ok(clock)
    }

    /// Sets the clock off by this many milliseconds, or right with 0. For a drift, change it a little at short
    /// intervals: libfaketime's own speeds would also change how long the process sleeps.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn turn(&self, ms: i64) -> io::Result<()> {
        let sign = if ms < 0 { '-' } else { '+' };
        let by = format!("{sign}{}.{:03}", ms.unsigned_abs() / 1_000, ms.unsigned_abs() % 1_000);
        // Replace the file atomically, since the node may read it at any moment.
        let new = self.0.with_extension("new");
        fs::write(&new, by)?;
        fs::rename(new, &self.0)
    }

    /// Writes a script next to the clock's file that runs a program with this clock. Returns its path.
    ///
    /// # Errors
    /// The script cannot be written.
    pub fn wrap(&self, program: &Path) -> io::Result<PathBuf> {
        let (environment, script) = (self.environment(), self.0.with_file_name("holdfast"));
        fs::write(
            &script,
            format!("#!/bin/sh\n{environment} exec {} \"$@\"\n", program.display()),
        )?;
        fs::set_permissions(&script, Permissions::from_mode(0o755)).map(|()| script)
    }

    /// Environment for a shell command, so that a program reads this clock.
    pub fn environment(&self) -> String {
        let library = library().unwrap_or_default();
        format!(
            "LD_PRELOAD={} FAKETIME_TIMESTAMP_FILE={} FAKETIME_NO_CACHE=1 \
             FAKETIME_DONT_FAKE_MONOTONIC=1",
            library.display(),
            self.0.display(),
        )
    }
}

/// Path of libfaketime on Debian, for any architecture.
fn library() -> Option<PathBuf> {
    let machines = fs::read_dir("/usr/lib").ok()?.flatten();
    machines.map(|dir| dir.path().join("faketime/libfaketime.so.1")).find(|path| path.exists())
}
