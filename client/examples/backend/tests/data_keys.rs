//! The program checks its data keys before it connects. tests/tests/embedding/system/backend.rs runs the service.

use std::{fs, process::Command};

#[test]
fn a_wrong_file_of_data_keys_is_refused_and_not_quoted() {
    let dir = tempfile::tempdir().unwrap();
    let (file, key) = (dir.path().join("keys"), "5e".repeat(32));
    for text in ["\n", &key[2..], &format!("{key}\nnot hex")] {
        fs::write(&file, text).unwrap();

        let mut program = Command::new(env!("CARGO_BIN_EXE_holdfast-backend"));
        program.args(["--endpoints=unused", "--database=unused", "--data-keys"]).arg(&file);
        let output = program.arg("rotate-key").output().unwrap();

        let error = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(1), "{error}");
        assert!(error.contains("one key in each line") && !error.contains("5e5e5e5e"), "{error}");
    }
}
