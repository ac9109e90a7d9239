//! What goes into a build.

use serde_json::Value;
use std::{collections::BTreeSet, fs, process::Command};
use tests::tools::repository;

/// Licences under which a dependency may be used. None of them extends to Holdfast's own code.
const LICENCES: [&str; 10] = [
    "Apache-2.0",
    "BSD-3-Clause",
    "CC0-1.0",
    "CDLA-Permissive-2.0",
    "ISC",
    "MIT",
    "MPL-2.0",
    "NCSA",
    "Unicode-3.0",
    "Zlib",
];

/// The crates that a build for Linux may use.
fn packages() -> Vec<Value> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args([
        "metadata",
        "--all-features",
        "--locked",
        "--format-version=1",
        "--filter-platform=x86_64-unknown-linux-gnu",
    ]);
    let output = cargo.current_dir(repository("")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    metadata["packages"].as_array().unwrap().clone()
}

/// Those from outside the workspace.
fn dependencies() -> Vec<Value> {
    packages().into_iter().filter(|package| !package["source"].is_null()).collect()
}

/// Whether an SPDX expression can be met with [`LICENCES`]. In those of crates, parentheses enclose only alternatives.
fn is_allowed(expression: &str) -> bool {
    expression.split(" AND ").all(|choice| {
        let mut licences =
            choice.trim_matches(['(', ')']).split(" OR ").flat_map(|part| part.split('/'));
        licences.any(|licence| LICENCES.contains(&licence.trim()))
    })
}

/// Attack 98.
#[test]
fn every_dependency_has_an_allowed_licence() {
    assert!(
        is_allowed("Apache-2.0 OR GPL-2.0-only") && !is_allowed("(MIT OR ISC) AND GPL-2.0-only")
    );
    let mut refused = dependencies();
    refused.retain(|package| !package["license"].as_str().is_some_and(is_allowed));
    let refused =
        Vec::from_iter(refused.iter().map(|package| (&package["id"], &package["license"])));
    assert!(refused.is_empty(), "{refused:#?}");
}

/// Attack 99. Build scripts and macros run with the permissions of the user who runs the build.
#[test]
fn only_listed_dependencies_run_code_during_a_build() {
    let mut found = BTreeSet::new();
    for package in dependencies() {
        for target in package["targets"].as_array().unwrap() {
            let kind = match target["kind"][0].as_str() {
                Some("custom-build") => "script",
                Some("proc-macro") => "macro",
                _ => continue,
            };
            found.insert(format!("{kind} {}", package["name"].as_str().unwrap()));
        }
    }
    let list = include_str!("build_time_code.txt");
    let listed = BTreeSet::from_iter(list.lines().map(str::to_owned));
    let changed = Vec::from_iter(found.symmetric_difference(&listed));
    assert!(
        changed.is_empty(),
        "read the code of new crates, then update build_time_code.txt: {changed:?}"
    );
}

/// Attack 93: no build has a switch that weakens it. Each listed feature adds a part that is otherwise absent.
#[test]
fn only_listed_parts_of_the_sdk_are_features() {
    let mut found = Vec::new();
    for package in packages().iter().filter(|package| package["source"].is_null()) {
        let name = package["name"].as_str().unwrap();
        // These two are tools for developers, and in no product.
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
        "holdfast-client/tracing",
        "holdfast-crypto/opaque",
        "holdfast-proto/services",
        "holdfast-proto/trace",
        "holdfast-tls/diagnosis",
    ];
    assert_eq!(found, listed, "a feature must not turn off a check");
}

/// Attack 98.
#[test]
fn every_dependency_is_from_crates_io_and_has_no_banned_version() {
    let read = |file| fs::read_to_string(repository(file)).unwrap().parse::<toml::Table>().unwrap();
    let (manifest, lock) = (read("Cargo.toml"), read("Cargo.lock"));
    assert!(!manifest.contains_key("patch") && !manifest.contains_key("replace"));

    for package in lock["package"].as_array().unwrap() {
        // The crates of the workspace have no source.
        let Some(source) = package.get("source") else { continue };
        let numbers = package["version"].as_str().unwrap().split(['.', '-', '+']).take(3);
        let version: Vec<u64> = numbers.map(|number| number.parse().unwrap()).collect();
        let is_banned = match package["name"].as_str().unwrap() {
            // Contains only a compile error (RUSTSEC-2025-0141).
            "bincode" => version[0] >= 3,
            // Takes `exp` of a wrong type for absent (CVE-2026-25537).
            "jsonwebtoken" => version < vec![10, 3, 0],
            // Floods of CONTINUATION frames (RUSTSEC-2024-0332).
            "h2" => version < vec![0, 4, 4],
            "openraft" => version < vec![0, 9, 25],
            _ => false,
        };
        let is_crates_io =
            source.as_str() == Some("registry+https://github.com/rust-lang/crates.io-index");
        assert!(is_crates_io && package.get("checksum").is_some() && !is_banned, "{package:?}");
    }
}
