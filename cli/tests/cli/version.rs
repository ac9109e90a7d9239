//! The program names its release, and says whether it is optimised.

use crate::program::{Dev, holdfast};
use std::{fs, process::Command};

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[test]
fn the_version_names_the_commit_and_the_format_level() {
    let commit = env!("HOLDFAST_COMMIT");
    let start = format!("holdfast {VERSION} (commit {commit}, format level {}", node::FORMAT_LEVEL);

    let shown = holdfast(["--version"]).done().shows(&[&start]);

    assert_eq!(shown.out.contains("unoptimised"), cfg!(debug_assertions));
    if fs::exists("../.git").unwrap() {
        let found = Command::new("git").args(["cat-file", "-t", commit]).output().unwrap();
        assert_eq!(found.stdout, b"commit\n", "{commit}");
    }
}

#[test]
fn status_and_backups_name_the_version() {
    let cluster = Dev::start();
    let archive = cluster.path("archive");

    let status = cluster.admin("status").done().json();
    let backup = cluster.admin(&format!("backup --to {archive}")).done().json();

    assert_eq!([&status["version"], &backup["contents"]["release"]], [VERSION; 2]);
    let dir = cluster.dir.to_str().unwrap();
    holdfast(["admin", "--dev", dir, "backup", "list", "--from", &archive])
        .done()
        .shows(&[VERSION]);
}

#[test]
fn an_unoptimised_build_says_so_when_it_serves_or_measures() {
    let cluster = Dev::start();
    let arguments = ["bench", "pull", "--clients=1", "--seconds=1"].map(String::from);

    let measured = holdfast([arguments, cluster.reach()].concat()).done();

    let log = fs::read_to_string(cluster.dir.join("n1/node.log")).unwrap();
    for text in [log, measured.err] {
        assert_eq!(text.contains("this build is unoptimised"), cfg!(debug_assertions), "{text}");
    }
}
