//! Checks that the demo and the tests of each package reuse the libraries that `cargo test` has compiled.
//!
//! They do if each library has the same features in all these builds. `tests/workspace-hack` sees to that.

use super::run;
use anyhow::Result;
use serde_json::Value;
use std::{collections::BTreeSet, path::Path};

/// Without a target, cargo would merge a library with its copy for macros.
const TREE: &str =
    "tree --locked --target=host-tuple --color=never --prefix=depth --format=:{p}[{f}]";

/// Each library of a build with its features, once alone and once for each library that uses it. The user tells the
/// copy for macros from the copy for programs.
type Uses = BTreeSet<(String, Option<String>)>;

pub(super) fn check(root: &Path, packages: &[Value]) -> Result<Vec<String>> {
    let tree = |selection: &str| {
        run(root, env!("CARGO"), &format!("{TREE} {selection}")).map(|tree| uses(&tree))
    };
    let tested = packages.iter().filter(|package| has_tests(package));
    // This program runs before the workspace is built, and must compile quickly.
    let names = tested
        .filter_map(|package| package["name"].as_str())
        .filter(|name| *name != env!("CARGO_PKG_NAME"));
    let selections = names.map(|name| format!("--package={name}"));

    let shared = tree("--workspace")?;
    let mut findings = Vec::new();
    for selection in selections.chain(["--workspace --edges=no-dev".into()]) {
        if let Some(library) = first_difference(&tree(&selection)?, &shared) {
            findings.push(format!(
                "`{selection}` builds {library} with fewer features than `cargo test`; add the others to \
                 tests/workspace-hack, and make that a dev-dependency"
            ));
        }
    }
    Ok(findings)
}

fn has_tests(package: &Value) -> bool {
    package["targets"].as_array().into_iter().flatten().any(|target| target["test"] == true)
}

/// Reads lines of the form `DEPTH:PACKAGE[FEATURES]`.
fn uses(tree: &str) -> Uses {
    let mut uses = Uses::new();
    let mut users: Vec<String> = Vec::new();
    for (depth, library) in tree.lines().filter_map(|line| line.split_once(':')) {
        let library = library.trim_end_matches(" (*)").to_owned();
        users.truncate(depth.parse().unwrap_or(0));
        if let Some(user) = users.last() {
            uses.insert((library.clone(), None));
            uses.insert((library.clone(), Some(user.clone())));
        }
        users.push(library);
    }
    uses
}

/// A library that `own` builds differently. The uses by such a library differ too, but say nothing new.
fn first_difference<'a>(own: &'a Uses, shared: &'a Uses) -> Option<&'a str> {
    let is_shared = |user: &String| shared.contains(&(user.clone(), None));
    let mut differences = own.difference(shared);
    differences.find(|(_, user)| user.as_ref().is_none_or(is_shared)).map(|(library, _)| &**library)
}

#[test]
fn a_missing_feature_is_found_also_in_the_copy_for_macros() {
    let tree = "0:store[]\n1:regex[std]\n1:bindgen[]\n2:regex[std,perf] (*)\n";
    let shared = uses(tree);

    assert_eq!(first_difference(&uses("0:types[]\n1:regex[std]"), &shared), None);
    assert_eq!(first_difference(&uses("0:types[]\n1:regex[]"), &shared), Some("regex[]"));
    assert_eq!(first_difference(&uses(&tree.replace(",perf", "")), &shared), Some("regex[std]"));
}
