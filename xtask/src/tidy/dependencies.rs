//! Checks that crates depend on lower layers only: the table of ARCHITECTURE.md against `cargo metadata`.

use serde_json::Value;

/// Workspace crates that each crate may depend on, dev-dependencies included. `tests` may use every
/// product crate.
const MAY_USE: &[(&str, &str)] = &[
    ("types", ""),
    ("crypto", "types"),
    ("proto", "types"),
    ("atomic-file", ""),
    ("net", ""),
    ("tls", "types"),
    ("audit", "types crypto"),
    ("credentials", "types crypto"),
    ("verifier", "types crypto net credentials issuer atomic-file"),
    ("issuer", "types crypto net"),
    ("sync", "types crypto"),
    ("client", "types crypto proto tls credentials sync atomic-file"),
    ("backend", "client"),
    ("ffi", "sync client"),
    ("wasm", "client ffi"),
    ("bindings", "ffi client jepsen tests"),
    ("store", "types"),
    ("raft", "types proto net store atomic-file"),
    ("kms", "types crypto net"),
    ("services", "types crypto proto net audit store raft kms"),
    ("api", "types crypto proto net audit store raft kms services"),
    ("node", "types crypto proto net tls store raft kms services api"),
    ("ops", "types crypto proto net tls audit store raft services api node atomic-file"),
    ("web", "proto net client node ops atomic-file"),
    ("cli", "types crypto proto net audit client node ops web issuer verifier atomic-file"),
    ("bench", "types crypto proto credentials issuer client ops jepsen testkit"),
    ("jepsen", "types crypto proto net sync client store node ops testkit"),
    (
        "tests",
        "types crypto proto net audit sync client store raft services api node ops cli jepsen testkit credentials issuer verifier",
    ),
    ("fuzz", "types crypto proto audit credentials client store raft kms services api node"),
    ("testkit", "types crypto net"),
    ("test-wallet", "types store"),
    ("workspace-hack", "crypto proto tls"),
    ("xtask", ""),
];

/// Every crate may have these as dev-dependencies.
const FOR_TESTS: [&str; 3] = ["testkit", "test-wallet", "workspace-hack"];

/// Libraries that only these crates may depend on, so that their types and risks do not spread.
const CONFINED: [(&str, &[&str]); 8] = [
    ("cryptoki", &["kms"]),
    ("opaque-ke", &["crypto"]),
    ("openraft", &["raft"]),
    ("rocksdb", &["store"]),
    ("bincode", &["store"]),
    ("aws-lc-rs", &["backend", "crypto", "types"]),
    ("aes-gcm", &["crypto"]),
    ("redb", &["client"]),
];

const PREFIX: &str = "holdfast-";

pub(super) fn check(packages: &[Value]) -> Vec<String> {
    packages.iter().flat_map(package).collect()
}

fn package(package: &Value) -> Vec<String> {
    if package["manifest_path"].as_str().is_some_and(|path| path.contains("/common/aliases/")) {
        return Vec::new();
    }
    let name = package["name"].as_str().unwrap_or_default();
    let Some(name) = name.strip_prefix(PREFIX) else {
        return vec![format!("{name}: name the package `{PREFIX}{name}`")];
    };
    let Some((_, allowed)) = MAY_USE.iter().find(|(known, _)| *known == name) else {
        return vec![format!(
            "{name}: not in the table of xtask/src/tidy/dependencies.rs; add its row"
        )];
    };
    let mut findings = Vec::new();
    for dependency in package["dependencies"].as_array().into_iter().flatten() {
        let used = dependency["name"].as_str().unwrap_or_default();
        let for_tests = dependency["kind"] == "dev";
        let is_allowed = |own: &str| {
            allowed.split(' ').any(|allowed| allowed == own)
                || for_tests && FOR_TESTS.contains(&own)
        };
        if used.strip_prefix(PREFIX).is_some_and(|own| !is_allowed(own)) {
            findings.push(format!("{name} uses {used}: dependencies point down only"));
        }
        if let Some((_, homes)) = CONFINED.iter().find(|(library, _)| *library == used)
            && !homes.contains(&name)
            && !for_tests
            && name != "tests"
        {
            findings.push(format!("{name} uses {used}, which stays inside {}", homes.join(", ")));
        }
    }
    findings
}
