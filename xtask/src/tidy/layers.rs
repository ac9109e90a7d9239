//! Checks that each folder of the client's `wallet/` uses only the folders before it.
//!
//! A call needs an import or a method. So this also checks that a type gets methods only in its own folder. The last two
//! folders are exempt, because they give public types their public methods. Test code does not count.

use super::{File, modules::Modules};
use anyhow::Result;
use std::collections::BTreeSet;

const CRATE_ROOT: &str = "client/src/lib.rs";
const WALLET: &str = "client/src/wallet/";
/// From the lowest layer to the highest.
const FOLDERS: [&str; 12] = [
    "records",
    "exchange",
    "audit",
    "members",
    "heal",
    "credentials",
    "history",
    "core",
    "lifecycle",
    "recovery",
    "api",
    "compat",
];
const PUBLIC_FOLDERS: [&str; 2] = ["api", "compat"];

pub(super) fn check(files: &[File]) -> Result<Vec<String>> {
    let Some(root) = files.iter().find(|file| file.path.as_os_str() == CRATE_ROOT) else {
        return Ok(Vec::new());
    };
    let modules = Modules::read(root, files)?;

    let mut findings = BTreeSet::new();
    for (user, home, name) in modules.uses() {
        let Some((user_folder, home_folder)) = folder_of(user).zip(folder_of(home)) else {
            continue;
        };
        if user_folder == home_folder {
            continue;
        }
        let unlisted = [user_folder, home_folder].into_iter().find(|folder| rank(folder).is_none());
        if let Some(folder) = unlisted {
            findings.insert(format!("{WALLET}{folder}: it is no layer; list it in {}", file!()));
        } else if rank(user_folder) < rank(home_folder) {
            findings.insert(format!(
                "{user}: it uses `{name}` from the higher layer `{home_folder}`; return a result, and let a higher layer act on it"
            ));
        } else if !PUBLIC_FOLDERS.contains(&user_folder)
            && has_methods_for(super::text_of(files, user), &name)
        {
            findings.insert(format!(
                "{user}: it adds methods to `{name}` of the layer `{home_folder}`, which could then call them; write functions"
            ));
        }
    }
    Ok(findings.into_iter().collect())
}

fn folder_of(path: &str) -> Option<&str> {
    path.strip_prefix(WALLET)?.split(['/', '.']).next()
}

fn rank(folder: &str) -> Option<usize> {
    FOLDERS.iter().position(|listed| *listed == folder)
}

/// Whether formatted source has an `impl` of this type without a trait.
fn has_methods_for(source: &str, name: &str) -> bool {
    let is_separator = |letter: char| !letter.is_alphanumeric() && letter != '_';
    let mut inherent =
        source.lines().filter(|line| line.starts_with("impl") && !line.contains(" for "));
    inherent.any(|line| line.split(is_separator).any(|word| word == name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(records: &str, heal: &str) -> Vec<String> {
        let sources = [
            ("lib", "mod wallet; pub use wallet::Healed;"),
            ("wallet", "mod records; mod heal; mod extra; pub use heal::Healed;"),
            ("wallet/records", &format!("pub struct Records;\n{records}")),
            ("wallet/heal", &format!("use super::records::Records; pub struct Healed;\n{heal}")),
            ("wallet/extra", "pub struct Extra;"),
        ];
        let file = |(name, text): (&str, &str)| File {
            path: format!("client/src/{name}.rs").into(),
            text: text.into(),
        };
        check(&sources.map(file)).unwrap()
    }

    #[test]
    fn a_layer_may_use_lower_ones_and_implement_traits_for_their_types() {
        assert_eq!(findings("", "impl Trait for Records {}"), [""; 0]);
    }

    #[test]
    fn a_use_of_a_higher_layer_is_found_also_through_an_export() {
        for upwards in ["use super::heal::Healed;", "fn f() -> crate::Healed {}"] {
            let found = findings(upwards, "");
            assert!(found.concat().contains("`Healed` from the higher layer `heal`"), "{found:?}");
        }
    }

    #[test]
    fn a_method_for_a_type_of_a_lower_layer_is_found() {
        assert!(findings("", "impl Records {}").concat().contains("adds methods to `Records`"));
    }

    #[test]
    fn a_new_folder_needs_a_place_in_the_order() {
        assert!(
            findings("use super::extra::Extra;", "").concat().contains("extra: it is no layer")
        );
    }
}
