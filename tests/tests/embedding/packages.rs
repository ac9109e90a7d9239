//! The published crates, as a project outside this repository gets them.

use serde_json::Value;
use std::{collections::BTreeSet, fs, path::Path, process::Command};
use tests::{TestCluster, push_record, tools::repository};

/// The folder of each published crate, and its name without `holdfast-`.
const PUBLISHED: [(&str, &str); 8] = [
    ("common/atomic-file", "atomic-file"),
    ("client", "client"),
    ("credentials", "credentials"),
    ("common/crypto", "crypto"),
    ("common/proto", "proto"),
    ("client/sync", "sync"),
    ("common/tls", "tls"),
    ("common/types", "types"),
];
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Returns the output of a command that must succeed.
#[track_caller]
fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// The arguments are separated by blanks.
fn cargo(directory: &Path, arguments: &str) -> Command {
    // Only rustup's `cargo` keeps one toolchain for a dependency that names another.
    let mut cargo = Command::new("cargo");
    cargo.current_dir(directory).args(arguments.split(' '));
    cargo
}

#[test]
fn the_client_without_features_needs_at_most_130_crates() {
    let arguments = "tree --locked --package holdfast-client --no-default-features \
                     --edges normal,build --target x86_64-unknown-linux-gnu --prefix none";
    let tree = output(&mut cargo(&repository(""), arguments));

    let crates = BTreeSet::from_iter(tree.lines().map(|line| line.trim_end_matches(" (*)")));

    assert!(crates.iter().any(|line| line.starts_with("rustls ")), "{tree}");
    assert!(crates.len() <= 130, "{} crates: {crates:#?}", crates.len());
}

#[test]
fn published_crates_have_a_licence_a_readme_and_version_ranges() {
    let metadata = output(&mut cargo(&repository(""), "metadata --format-version=1 --no-deps"));
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    let packages = metadata["packages"].as_array().unwrap().iter();
    let published = Vec::from_iter(packages.filter(|package| package["publish"].is_null()));

    let names = BTreeSet::from_iter(published.iter().map(|it| it["name"].as_str().unwrap().into()));
    assert_eq!(names, PUBLISHED.map(|(_, name)| format!("holdfast-{name}")).into());
    let licence = fs::read_to_string(repository("LICENSE")).unwrap();
    for package in published {
        let manifest = Path::new(package["manifest_path"].as_str().unwrap());
        let read = |file| fs::read_to_string(manifest.with_file_name(file)).unwrap();
        assert!(read("LICENSE") == licence, "{manifest:?}");
        assert!(read(package["readme"].as_str().unwrap()).starts_with("# holdfast-"));
        let dependencies = package["dependencies"].as_array().unwrap().iter();
        for dependency in dependencies.filter(|dependency| dependency["kind"] != "dev") {
            assert!(dependency["req"].as_str().unwrap().starts_with('^'), "{dependency:#}");
        }
    }
}

/// Commits the working tree to a new repository, and returns its URL.
fn git_url(directory: &Path) -> String {
    let bare = directory.join("holdfast.git");
    let _ = fs::remove_dir_all(&bare);
    output(Command::new("git").args(["init", "--bare"]).arg(&bare));
    for arguments in ["add --all", "commit --no-gpg-sign --no-verify --message Holdfast"] {
        let mut git = Command::new("git");
        git.current_dir(repository("")).env("GIT_DIR", &bare).env("GIT_WORK_TREE", ".");
        git.args(["-c", "user.name=test", "-c", "user.email=test@example.org"]);
        // The same files then give the same commit, and cargo keeps one checkout of them.
        git.envs(["GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"].map(|name| (name, "@0 +0000")));
        output(git.args(arguments.split(' ')));
    }
    format!("file://{}", bare.display())
}

/// Unpacks the output of `cargo package` in `project`. Returns the lines that put it in place of a registry's crates.
fn unpack_packages(project: &Path, target: &Path) -> String {
    let mut package =
        cargo(&repository(""), "package --no-verify --allow-dirty --exclude-lockfile");
    package.args(PUBLISHED.map(|(_, name)| format!("--package=holdfast-{name}")));
    output(package.arg("--target-dir").arg(target));
    let mut patches = String::new();
    for (_, name) in PUBLISHED {
        let folder = format!("holdfast-{name}-{VERSION}");
        let archive = target.join(format!("package/{folder}.crate"));
        output(Command::new("tar").current_dir(project).arg("-xzf").arg(archive));
        for file in ["LICENSE", "README.md"] {
            assert!(project.join(&folder).join(file).is_file(), "{folder} lacks {file}");
        }
        patches += &format!("holdfast-{name} = {{ path = \"../{folder}\" }}\n");
    }
    patches
}

mod platforms {
    use super::*;

    /// The project starts without a lock file, so it gets the newest versions. Its two programs are built together, so
    /// that the other dependencies compile once.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-platforms"]
    async fn an_up_to_date_project_syncs_with_the_client_from_git_and_from_packages() {
        let scratch = tempfile::tempdir().unwrap();
        let project = scratch.path().join("project");
        let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("outside");
        let patches = unpack_packages(scratch.path(), &target);
        let workspace =
            "[workspace]\nresolver = \"3\"\n[profile.dev]\ndebug = false\nincremental = false";
        fs::create_dir(&project).unwrap();
        fs::write(project.join("Cargo.toml"), format!("{workspace}\n[patch.crates-io]\n{patches}"))
            .unwrap();
        let programs = [
            ("from-git", format!("{{ git = \"{}\", default-features = false }}", git_url(&target))),
            ("from-packages", format!("\"{VERSION}\"")),
        ];
        for (name, _) in &programs {
            output(cargo(&project, "new --vcs none").arg(name));
            output(cargo(&project, "add tokio thiserror --package").arg(name));
        }
        for (name, source) in &programs {
            let manifest = project.join(name).join("Cargo.toml");
            let start = fs::read_to_string(&manifest).unwrap();
            fs::write(manifest, format!("{start}holdfast-client = {source}\n")).unwrap();
            fs::write(project.join(name).join("src/main.rs"), include_str!("packages/program.rs"))
                .unwrap();
        }

        output(cargo(&project, "build --workspace --target-dir").arg(&target));

        let cluster = TestCluster::start(1).await;
        let (mut wallet, code) = cluster.create_wallet("inside").await;
        push_record(&mut wallet, "licence", "B").await;
        for (name, _) in programs {
            let mut program = Command::new(target.join("debug").join(name));
            program.arg(&cluster.endpoints()[0]).arg(cluster.ca()).arg(code.reveal().as_str());
            tests::run(program).await.succeeded();
            wallet.pull().await.unwrap();
            assert_eq!(*wallet.get(name).unwrap().body, b"B");
        }
    }
}
