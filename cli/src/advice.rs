//! Names this program's commands in the errors of the SDK.
//!
//! The SDK also runs in apps that have no commands, so its messages describe the next step in words. The type
//! of an error selects the command. Advice that fits only one command stands in the module of that command.

use client::{ClientError, ProfileError, Refusal, Usage, Violation};
use types::FollowRefused;

/// The message for an error that a command helps with.
pub(crate) fn with_command(error: &ClientError) -> Option<String> {
    Some(match error {
        ClientError::Profile(ProfileError::Empty(dir)) => format!(
            "there is no wallet in {}: `create` makes one, `recover` fetches one",
            dir.display()
        ),
        ClientError::Refused(Refusal::NoSuchRecord(name)) => {
            format!("no record is named {name:?}; `list` shows the names")
        }
        ClientError::Usage(Usage::SessionFile) => {
            "this is not a session file: `holdfast wallet session` writes one".into()
        }
        ClientError::Usage(Usage::RevokesItself) => {
            "a device cannot revoke itself: do it on another device, or by `recover`".into()
        }
        ClientError::Integrity(Violation::Follow(rollback @ FollowRefused::Rollback { .. })) => {
            format!("{rollback}; if its operator has restored a backup, run `heal`")
        }
        ClientError::Integrity(Violation::Follow(fork @ FollowRefused::Fork)) => format!(
            "{fork}; if the operator has restored a backup, run `heal --merge`. If that refuses, \
             `export-wallet` saves this device's records for a new wallet"
        ),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::Failure;
    use client::{AccessError, HolderError};

    #[test]
    fn a_fork_names_both_commands_in_every_kind_of_error() {
        let fork = || ClientError::from(Violation::Follow(FollowRefused::Fork));
        let failures: [Failure; 3] =
            [fork().into(), AccessError::from(fork()).into(), HolderError::from(fork()).into()];

        for failure in failures {
            let text = failure.message();
            assert!(text.contains("`heal --merge`") && text.contains("`export-wallet`"), "{text}");
            assert_eq!(failure.exit_code(), 4);
        }
    }

    #[test]
    fn a_refusal_of_the_cluster_gets_no_advice_that_may_not_fit() {
        let advises_healing = |code: &str, message: &str| {
            let refusal =
                Refusal::Cluster { code: code.into(), message: message.into(), found: None };
            Failure::from(ClientError::from(refusal)).message().contains("`heal`")
        };

        assert!(!advises_healing("not_found", "no wallet with this id was erased"));
        assert!(!advises_healing("refused", "heal the wallet from this device"));
    }
}
