//! Names this program's commands in the advice of the SDK.
//!
//! The SDK also runs in apps that have no commands, so its texts describe the next step in words.

/// Words of the SDK, and what the program shows instead.
const COMMANDS: [(&str, &str); 9] = [
    ("create one, or recover one", "`create` makes one, `recover` fetches one"),
    ("list the records to see their names", "`list` shows the names"),
    ("export one from an open wallet", "`holdfast wallet session` writes one"),
    ("or during a recovery", "or by `recover`"),
    ("heal the wallet from this device", "run `heal`"),
    ("heal the wallet with a merge", "run `heal --merge`"),
    ("an export of the wallet", "`export-wallet`"),
    ("neither an exported wallet", "neither a file of `export-wallet`"),
    ("needs a wallet import", "needs `import-wallet`"),
];

/// Replaces each description of a step with its command.
pub(crate) fn with_commands(text: &str) -> String {
    COMMANDS.iter().fold(text.to_owned(), |text, (words, command)| text.replace(words, command))
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::Violation;
    use std::{fs, path::Path};
    use types::FollowRefused;

    #[test]
    fn a_fork_names_both_commands() {
        let text = with_commands(&Violation::Follow(FollowRefused::Fork).to_string());
        let advice = "run `heal --merge`. If that refuses, `export-wallet` saves";
        assert!(text.contains(advice), "{text}");
    }

    #[test]
    fn the_sdk_still_uses_all_these_words() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let folders = ["client/src", "client/sync/src", "credentials/src"];
        let files = folders.iter().flat_map(|name| testkit::files_below(&root.join(name)).unwrap());
        let sources: String = files.map(|file| fs::read_to_string(file).unwrap()).collect();
        let code = Vec::from_iter(sources.lines().filter(|line| !line.trim().starts_with("//")));
        for (words, _) in COMMANDS {
            assert!(code.iter().any(|line| line.contains(words)), "{words}");
        }
    }
}
