//! No feature is missing in a language: the facade has each method of the Rust client, and each package has the facade's.
//!
//! The tests read the sources line by line, which the format of rustfmt allows.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Types of the client whose methods are in another class of the facade.
const CLASSES: &[(&str, &str)] = &[("Client", "Cluster"), ("ExportedSession", "Session")];

/// Methods that have another name. Free functions have no class.
const RENAMED: &[(&str, &str)] = &[
    ("Client.builder Client.from_settings ClientBuilder.*", "Cluster.new"),
    ("SharedWallet.open", ".open_profile"),
    ("SharedWallet.check_import", ".check_import"),
    ("NewWallet.codes", "NewWallet.recovery_code"),
    ("SharedWallet.try_renew_code", "SharedWallet.renew_code"),
    ("SharedWallet.try_set_passphrase", "SharedWallet.set_passphrase"),
    ("SharedWallet.put_file", "SharedWallet.add_file"),
    ("SharedWallet.pull_and_refile", "SharedWallet.pull"),
    ("SharedWallet.watch_reports", "SharedWallet.watch"),
    ("SharedWallet.try_update SharedWallet.update_async", "SharedWallet.update"),
    ("SharedWallet.transact_async", "SharedWallet.transact"),
    ("Protection.outside_async", "Protection.outside"),
    (
        "SavedState.parse SavedState.as_bytes SavedState.wallet SavedState.device SavedState.seq",
        ".state_info",
    ),
    ("SavedState.with_protection", ".state_with_protection"),
    ("SavedState.without_head", ".state_without_head"),
    ("SavedState.forget_head", ".state_forget_head"),
    ("SavedState.bind", ".state_bind"),
    ("SavedState.is_bound", ".state_is_bound"),
    ("StateProblem.code", ".state_problem"),
    ("KeyValue.open", ".open_key_value"),
    ("SecretFile.*", ".load_key_value"),
    ("Users.new", "Cluster.users"),
    ("Recovery.open", "Recovery.run"),
    ("Joining.open", "Joining.finish"),
    ("Joining.begin", "Cluster.join"),
    ("Joining.cancellation", "Joining.cancel"),
    ("PairingRequest.cancellation", "PairingRequest.decline"),
    ("Recovery.by_code", "Cluster.recovery"),
    ("Recovery.by_passphrase PassphraseAccess.open", "Cluster.passphrase_access"),
    ("Revoker.open", "Cluster.revoker"),
    ("Account.new", "Cluster.account"),
    (".identity_provider", "Cluster.identity_provider"),
    (".erasure_certificate", "Cluster.erasure_certificate"),
    ("Holder.request_with", "Holder.request"),
    ("Item.*", ".read_file"),
    (".check", ".check_store"),
];

/// Methods without a counterpart, and why.
const EXCEPTIONS: &[(&str, &str)] = &[
    (
        "Wallet.* Members.* RecoverySecrets.* Credentials.* AuditTrail.* Ownership.* Transfer.*",
        "hidden types of released versions, whose features `SharedWallet` has",
    ),
    ("Snapshot.* SharedWallet.inspect", "they lend one state, whose reads `SharedWallet` has"),
    (
        "ClientError.* AccessError.* Class.* Device.* CreateOptions.* RowChange.* Endpoint.* \
         HolderError.* TransactionError.* WriteError.* Region.* UsersError.* UsersOptions.*",
        "constructors and accessors of data that is a record or an error",
    ),
    ("Client.load_released_js", "only the class `Wallet` of TypeScript has such saves"),
    ("UserRow.* Users.bind", "for the tables of the example back end in Rust"),
    (".note_received", "for an `Http` of the caller, which only Rust can supply"),
    (".replay_issuance", "the hidden entry of a fuzz target"),
    ("Filing.* .with_remark", "steps of `add_file`"),
    ("MemoryStore.* DirectoryStore.*", "`Storage` selects these stores"),
];

/// The public functions in these files, as `Type.name`.
fn functions(files: impl IntoIterator<Item = PathBuf>) -> BTreeSet<String> {
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let mut found = BTreeSet::new();
    for text in files.into_iter().map(|file| fs::read_to_string(file).unwrap()) {
        let mut owner = "";
        for line in text.lines() {
            if let Some(header) = line.strip_prefix("impl") {
                let generic = header.strip_prefix('<').and_then(|rest| rest.split_once("> "));
                let header = generic.map_or(header, |(_, rest)| rest);
                owner = header.trim().split(|letter| !is_word(letter)).next().unwrap();
            } else if ["reads!", "changes!", "calls!"].iter().any(|table| line.starts_with(table)) {
                owner = "SharedWallet";
            } else if line == "}" {
                owner = "";
            }
            let signature =
                line.trim().strip_prefix("pub ").and_then(|rest| rest.split_once("fn "));
            if let Some(("" | "async " | "const ", rest)) = signature {
                found.insert(format!(
                    "{owner}.{}",
                    rest.split(|letter| !is_word(letter)).next().unwrap()
                ));
            }
        }
    }
    found
}

/// The files below a directory, without the files and directories whose stems are `skipped`.
fn files(directory: &Path, skipped: &[&str]) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| !skipped.iter().any(|name| path.file_stem().unwrap() == *name));
    paths.flat_map(|path| if path.is_dir() { files(&path, skipped) } else { vec![path] }).collect()
}

fn facade(skipped: &[&str]) -> BTreeSet<String> {
    let skipped = [skipped, &["legacy", "platform", "wasm"]].concat();
    functions(files("native/src".as_ref(), &skipped))
}

fn matches(pattern: &str, method: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == method, |owner| method.starts_with(owner))
}

fn look_up(table: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    let row = table.iter().find(|(names, _)| names.split(' ').any(|each| matches(each, name)));
    row.map(|(_, value)| *value)
}

#[test]
fn the_facade_has_every_public_method_of_the_rust_client() {
    // `aliases` has former names, `tls` connects the tools of operators, and `testing` is for unit tests in Rust.
    let client =
        functions(files("../src".as_ref(), &["aliases", "tls", "tests", "testing", "fake"]));
    let facade = facade(&[]);
    let is_missing = |method: &&String| {
        let (owner, name) = method.split_once('.').unwrap();
        let same = format!("{}.{name}", look_up(CLASSES, owner).unwrap_or(owner));
        !facade.contains(look_up(RENAMED, method).unwrap_or(&same))
            && look_up(EXCEPTIONS, method).is_none()
    };
    let missing = Vec::from_iter(client.iter().filter(is_missing));
    assert!(missing.is_empty(), "add these to native/src, or to a table of this test: {missing:?}");

    let listed = RENAMED.iter().chain(EXCEPTIONS).flat_map(|(names, _)| names.split(' '));
    let stale =
        Vec::from_iter(listed.filter(|name| !client.iter().any(|each| matches(name, each))));
    assert!(stale.is_empty(), "the client no longer has {stale:?}");
}

/// Panics if the sources of a built package lack a method of the facade.
pub(crate) fn check_package(language: &str, package: &Path) {
    let (sources, keyword, skipped): (&[&str], _, &[&str]) = match language {
        "python" => (&["holdfast/__init__.py", "holdfast/aio.py"], "def ", &[]),
        "kotlin" => (&["uniffi/holdfast/holdfast.kt"], "fun ", &[]),
        "swift" => (&["holdfast.swift"], "func ", &[]),
        _ => (&["facade.ts"], " ", &["files"]),
    };
    for source in sources {
        let text = fs::read_to_string(package.join(source)).unwrap().replace('`', "");
        let is_missing = |method: &String| {
            let (owner, name) = method.split_once('.').unwrap();
            let name = match (language, owner, name) {
                (_, _, "new") => return class(&text, owner).is_none(),
                // A base class has it.
                ("python", _, "next" | "close") => return false,
                ("python", ..) => name.to_owned(),
                ("kotlin", _, "close") => "shutdown".to_owned(),
                _ => camel_case(name),
            };
            let scope = if owner.is_empty() { Some(&*text) } else { class(&text, owner) };
            !scope.is_some_and(|scope| scope.contains(&format!("{keyword}{name}(")))
        };
        let missing = Vec::from_iter(facade(skipped).into_iter().filter(is_missing));
        assert!(missing.is_empty(), "{source} lacks {missing:?}");
    }
}

/// The text from the declaration of a class to that of the next one.
fn class<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let keyword = ["\nexport class ", "\nopen class ", "\nclass "]
        .into_iter()
        .find(|each| text.contains(each))?;
    text.split(keyword)
        .find(|part| part.strip_prefix(name).is_some_and(|rest| rest.starts_with([' ', ':', '('])))
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap().to_owned();
    words.fold(first, |text, word| text + &word[..1].to_uppercase() + &word[1..])
}
