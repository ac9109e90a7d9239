//! Helpers for the tests of all crates: waiting, certificates, missing tools, files to copy or damage, and disks that hang.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

pub mod certificates;
pub mod forge;
mod server;
pub mod stall;
mod unreadable;
pub mod wait;

pub use server::server;
pub use unreadable::Unreadable;

use std::{
    fmt::Display,
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

/// The Makefile sets this variable for the targets that install no tools.
const WITHOUT_TOOLS: &str = "HOLDFAST_WITHOUT_TOOLS";

/// Fails a test that looks for a tool in such a target, even if this machine has the tool.
#[track_caller]
fn assert_tools_are_allowed() {
    assert!(
        std::env::var_os(WITHOUT_TOOLS).is_none(),
        "this test looks for a tool or for root, which its target does not provide; \
         give it the attribute `ignore = \"make test-faults\"`"
    );
}

/// Handles a tool or right that a test needs and this machine lacks. `reason` names the tool and its Debian package.
///
/// Panics, so that the gate passes only if every test ran. With `ALLOW_SKIPPED=1` it prints the reason and returns;
/// the test must then end.
#[track_caller]
pub fn skip(reason: impl Display) {
    assert_tools_are_allowed();
    let allowed = std::env::var_os("ALLOW_SKIPPED").is_some_and(|value| value == "1");
    assert!(
        allowed,
        "this test cannot run here: {reason}. `make test-faults` and `make test-system` install their tools; \
         ALLOW_SKIPPED=1 skips such tests"
    );
    // The test harness captures the output of `println!`, but not this.
    let _ = writeln!(io::stderr(), "SKIPPED: {reason}");
}

/// Returns the tool that a test has looked for, or calls [`skip`] with the error.
#[track_caller]
pub fn available<T>(result: Result<T, impl Display>) -> Option<T> {
    assert_tools_are_allowed();
    match result {
        Ok(value) => Some(value),
        Err(reason) => {
            skip(reason);
            None
        }
    }
}

/// Path of libfaketime, which changes the clock of a process. Calls [`skip`] if it is missing.
#[track_caller]
pub fn libfaketime() -> Option<PathBuf> {
    let directories = fs::read_dir("/usr/lib").into_iter().flatten().flatten();
    let mut files = directories.map(|entry| entry.path().join("faketime/libfaketime.so.1"));
    available(files.find(|file| file.exists()).ok_or("libfaketime is missing (Debian: faketime)"))
}

/// All files below a directory, sorted.
///
/// # Errors
/// A directory cannot be read.
pub fn files_below(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() { files.extend(files_below(&path)?) } else { files.push(path) }
    }
    files.sort_unstable();
    Ok(files)
}

/// Copies a directory with everything in it.
pub fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in files_below(from).unwrap() {
        let target = to.join(file.strip_prefix(from).unwrap());
        fs::create_dir_all(target.parent().unwrap()).unwrap();
        fs::copy(file, target).unwrap();
    }
}

/// Changes or shortens the content of a file. Returns how many bytes differ or are missing.
///
/// # Errors
/// The file cannot be read or written.
pub fn damage(file: &Path, damage: impl FnOnce(&mut Vec<u8>)) -> io::Result<usize> {
    let intact = fs::read(file)?;
    let mut bytes = intact.clone();
    damage(&mut bytes);
    fs::write(file, &bytes)?;
    let changed = intact.iter().zip(&bytes).filter(|(before, after)| before != after).count();
    Ok(changed + intact.len() - bytes.len())
}

/// Flips one bit of a file, at this many thousandths of its length.
pub fn flip_bit(file: &Path, thousandths: usize) {
    let flip = |bytes: &mut Vec<u8>| {
        let at = (bytes.len() * thousandths / 1000).min(bytes.len() - 1);
        bytes[at] ^= 0x10;
    };
    damage(file, flip).unwrap();
}

/// Truncates a file to this many thousandths of its length.
pub fn truncate(file: &Path, thousandths: usize) {
    damage(file, |bytes| bytes.truncate(bytes.len() * thousandths / 1000)).unwrap();
}

#[cfg(test)]
mod tests {
    use std::{env, panic, process::Command};

    use super::*;

    #[test]
    fn a_target_without_tools_refuses_even_an_installed_tool() {
        if env::var_os(WITHOUT_TOOLS).is_none() {
            let mut again = Command::new(env::current_exe().unwrap());
            again.arg("a_target_without_tools").env(WITHOUT_TOOLS, "1");
            let output = String::from_utf8(again.output().unwrap().stdout).unwrap();
            return assert!(output.contains("ok. 1 passed"), "{output}");
        }

        let search = panic::catch_unwind(|| available(Ok::<_, String>("strace")));

        assert!(search.is_err());
    }
}
