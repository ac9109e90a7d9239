use std::process;

use tempfile::TempDir;

use super::*;
use crate::error::{Class, ClientError};
use crate::place::KEYS;

/// A new profile with settings and keys, and its directory.
fn profile() -> (TempDir, PathBuf, Profile) {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join("a/profile");
    let profile = Profile::open(&dir).unwrap();
    profile.write_settings(&settings()).unwrap();
    profile.write(KEYS, b"keys").unwrap();
    (home, dir, profile)
}

fn settings() -> Settings {
    Settings { endpoints: vec!["https://127.0.0.1:7000".to_owned()], ca_pem: "PEM".to_owned() }
}

/// Checks the message and the class of an error.
fn assert_error(error: ProfileError, message: &str, class: Class) {
    assert!(error.to_string().contains(message), "{error}");
    assert_eq!(ClientError::from(error).class(), class);
}

#[test]
fn only_the_owner_can_access_a_profile() {
    let (_home, dir, profile) = profile();
    profile.copy().unwrap();
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o7777;
    assert_eq!(mode(&dir), 0o700);
    for entry in fs::read_dir(&dir).unwrap() {
        let path = entry.unwrap().path();
        assert_eq!(mode(&path), 0o600, "{}", path.display());
    }
    assert_eq!(profile.settings().unwrap(), settings());
    assert_eq!(profile.read(KEYS).unwrap().unwrap().expose(), b"keys");

    let chmod =
        |path: &Path, mode| fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
    for open in [0o640, 0o604, 0o620] {
        chmod(&profile.path(KEYS), open);
        assert_error(profile.read(KEYS).unwrap_err(), "run `chmod 0600 ", Class::Usage);
    }
    chmod(&profile.path(KEYS), 0o400);
    profile.read(KEYS).unwrap();
    drop(profile);
    for open in [0o750, 0o701, 0o777] {
        chmod(&dir, open);
        assert_error(Profile::open(&dir).unwrap_err(), "run `chmod 0700 ", Class::Usage);
    }
}

#[test]
fn one_process_at_a_time_changes_a_profile_and_any_reads_it() {
    let (_home, dir, profile) = profile();
    let holder = format!("process {} uses", process::id());
    assert_error(Profile::open(&dir).unwrap_err(), &holder, Class::Unavailable);
    assert_eq!(Profile::read_only(&dir).unwrap().settings().unwrap(), settings());

    profile.release();
    let other = Profile::open(&dir).unwrap();
    assert!(matches!(profile.take_back(), Err(ProfileError::Busy(_))));
    assert!(!profile.is_held() && other.is_held());
    drop(other);
    profile.take_back().unwrap();
    assert!(Profile::open(&dir).is_err());
    drop(profile);
    Profile::open(&dir).unwrap();
}

#[test]
fn codes_are_overwritten_and_removed_even_if_partially_written() {
    let (home, dir, profile) = profile();
    profile.remove_codes().unwrap();
    profile.write(CODES, b"planted codes").unwrap();
    let (codes, partial) = (dir.join("codes"), dir.join("codes.new"));
    fs::copy(&codes, &partial).unwrap();
    let same_file = home.path().join("the same file");
    fs::hard_link(&codes, &same_file).unwrap();
    profile.remove_codes().unwrap();
    assert!(!codes.exists() && !partial.exists());
    assert_eq!(fs::read(&same_file).unwrap(), [0; 13]);
}

#[test]
fn opening_an_existing_profile_creates_nothing() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join("nothing");
    assert!(matches!(Profile::existing(&dir), Err(ProfileError::Empty(_))));
    assert!(!dir.exists());
    let profile = Profile::open(&dir).unwrap();
    assert!(matches!(profile.settings(), Err(ProfileError::Empty(_))));
    assert!(profile.read(KEYS).unwrap().is_none());
}

#[test]
fn damaged_newer_and_oversized_settings_are_distinguished() {
    let (_home, _, profile) = profile();
    let newer = br#"{"format": 2, "endpoints": [], "ca_pem": ""}"#;
    let oversized = vec![b' '; 2 << 20];
    for (text, expected) in [
        (&b"not json"[..], "is not a profile in JSON"),
        (newer, "newer version"),
        (&oversized, "longer than"),
    ] {
        profile.write(SETTINGS, text).unwrap();
        assert_error(profile.settings().unwrap_err(), expected, Class::Integrity);
    }
}
