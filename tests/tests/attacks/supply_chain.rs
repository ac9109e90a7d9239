//! What goes into a build, beyond the rules of deny.toml.

use serde_json::Value;
use std::{fs, process::Command};
use tests::tools::repository;

/// The crates of the workspace.
fn packages() -> Vec<Value> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--format-version=1"]);
    let output = cargo.current_dir(repository("")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    metadata["packages"].as_array().unwrap().clone()
}

/// Attack 93: no build has a switch that weakens it. Each listed feature adds a part that is otherwise absent.
#[test]
fn only_listed_parts_of_the_sdk_are_features() {
    let mut found = Vec::new();
    for package in packages() {
        let name = package["name"].as_str().unwrap();
        // These are tools for developers, and in no product.
        if !["holdfast-bindings", "holdfast-fuzz"].contains(&name) {
            let features = package["features"].as_object().unwrap().keys();
            found.extend(features.filter(|it| *it != "default").map(|it| format!("{name}/{it}")));
        }
    }
    found.sort();
    let listed = [
        "holdfast-client/credentials",
        "holdfast-client/directory",
        "holdfast-client/passphrase",
        "holdfast-client/testing",
        "holdfast-client/tracing",
        "holdfast-crypto/opaque",
        "holdfast-ffi/full",
        "holdfast-proto/services",
        "holdfast-proto/trace",
        "holdfast-tls/diagnosis",
        "holdfast-wasm/full",
    ];
    assert_eq!(found, listed, "a feature must not turn off a check");
}

/// Attack 98. cargo-deny accepts every source that is a path.
#[test]
fn no_dependency_is_patched() {
    for file in ["Cargo.toml", ".cargo/config.toml"] {
        let table: toml::Table = fs::read_to_string(repository(file)).unwrap().parse().unwrap();
        for key in ["patch", "paths", "replace", "source"] {
            assert!(!table.contains_key(key), "{file} has `{key}`");
        }
    }
}
