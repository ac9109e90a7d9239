//! The rule for files with keys and tokens, which nodes and verifiers share.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

/// Maximum size of a secret file, in bytes. A larger file is the wrong one.
pub const SECRET_MAX: u64 = 64 * 1024;

/// Checks that only the owner has access to a file, and that it is not too large. Returns the problem otherwise.
///
/// Kubernetes mounts secrets as root's, readable for the pod's group. So that is allowed for processes of other users.
pub fn check(file: &Path) -> Result<(), String> {
    let found = fs::metadata(file).map_err(|error| format!("cannot be read: {error}"))?;
    let mode = found.permissions().mode() & 0o7777;
    let is_provided_by_root = found.uid() == 0 && !rustix::process::geteuid().is_root();
    if mode & if is_provided_by_root { 0o037 } else { 0o077 } != 0 {
        let path = file.display();
        return Err(format!("mode {mode:04o} gives other users access; run `chmod 0600 {path}`"));
    }
    if found.len() > SECRET_MAX {
        return Err(format!(
            "{} bytes are too many for a secret; it is the wrong file",
            found.len()
        ));
    }
    Ok(())
}
