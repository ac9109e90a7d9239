//! `wallet create`: creates a wallet and shows its codes.

use super::{ProfileArgs, access::ProtectionArgs, region::Label};
use crate::{failure::Failure, output::Output, passphrase};
use client::{
    ClientError, Codes, CreateOptions, NewWallet, ProfileError, RecoveryCode, Refusal, Usage,
};
use node::files::decode;
use serde_json::json;
use std::path::PathBuf;

/// Arguments of `holdfast wallet create`.
#[derive(Debug, clap::Args)]
pub(super) struct CreateArgs {
    /// Name of this device. Only your devices can read it.
    #[arg(long, value_name = "NAME", default_value = "first device")]
    name: String,
    #[command(flatten)]
    protection: ProtectionArgs,
    /// Create no recovery code. If you lose the last device, you lose the wallet.
    #[arg(long)]
    no_recovery_code: bool,
    /// Also create a code that can only revoke devices.
    #[arg(long)]
    revoker: bool,
    /// File with the registration token (mode 0600), if the cluster needs one.
    #[arg(long, value_name = "FILE")]
    registration_token_file: Option<PathBuf>,
}

pub(super) async fn run(
    profile: &ProfileArgs,
    args: CreateArgs,
    output: &Output,
) -> Result<(), Failure> {
    let region = profile.new_region()?;
    let options = CreateOptions {
        device_name: args.name,
        protection: profile.protection(&args.protection)?,
        recovery_code: !args.no_recovery_code,
        revoker: args.revoker,
        region: region.id,
        registration_token: registration_token(args.registration_token_file)?,
    };
    let asked = Kinds { recovery: options.recovery_code, revoker: options.revoker };
    let cluster = profile.connect()?;
    let new = cluster.new_wallet(profile.location()?, options).await;
    let new = new.map_err(|error| match is_locked(&error) {
        true => Failure::from(error).context(LOCKED),
        false => error.into(),
    })?;
    let shown = new.codes().map(|codes| {
        announce(codes, &region, output);
        Kinds { recovery: codes.recovery.is_some(), revoker: codes.revoker.is_some() }
    });
    let wallet = new.create().await.map_err(|error| match shown {
        Some(shown) if shown.recovery || shown.revoker => match error {
            ClientError::Usage(Usage::Invalid(_)) => Failure::from(error).context(DISPLACED),
            _ => Failure::from(error).context(NOT_YET),
        },
        _ => error.into(),
    })?;
    let summary = wallet.summary()?;
    let mut text = format!("wallet {}\ndevice {}", summary.wallet, summary.device);
    let mut value = json!({
        "wallet": summary.wallet.to_string(),
        "device": summary.device.to_string(),
        "seq": summary.seq,
    });
    let as_begun = match shown {
        None => Some("an older version began this wallet: the codes that it showed are valid"),
        Some(shown) if shown != asked || summary.wallet.region() != region.id => Some(
            "an earlier attempt had reached the cluster: the wallet has the options of that attempt",
        ),
        Some(_) => None,
    };
    if let Some(as_begun) = as_begun {
        let note = format!(
            "{as_begun}. Nothing is stored in it yet: for another one, remove {} and create it again",
            profile.dir()?.display()
        );
        text = format!("{text}\n{note}");
        value["note"] = note.into();
    }
    output.result(text, &value);
    Ok(())
}

/// Which codes a wallet has.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Kinds {
    recovery: bool,
    revoker: bool,
}

/// Whether the directory has keys that this call could not open.
fn is_locked(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Profile(ProfileError::PassphraseNeeded)
            | ClientError::Refused(Refusal::WrongPassphrase)
    )
}

const LOCKED: &str = "there is a wallet already, or one whose creation is incomplete and continues with its profile passphrase; \
                      another one needs another directory";

/// Hint for a failure after the codes were shown.
const NOT_YET: &str = "the wallet is not confirmed yet. Repeat `create`: it shows the codes again, and those shown \
                       last are valid";

/// The same, if another command has begun its own wallet in the profile.
const DISPLACED: &str =
    "keep only the codes that were shown last for this profile, also by another command";

/// Shows the codes before they are sent to the cluster, so that no accepted code is lost.
pub(crate) fn announce(codes: &Codes, region: &Label, output: &Output) {
    let recovery = codes.recovery.as_ref().map(|code| code.reveal());
    let revoker = codes.revoker.as_ref().map(|code| code.reveal());
    if output.is_json() {
        output.value(&json!({
            "recovery_code": recovery.as_ref().map(|code| code.as_str()),
            "revoker_code": revoker.as_ref().map(|code| code.as_str()),
            "region": region.id,
            "region_name": region.name,
        }));
        return;
    }
    if let Some(code) = &recovery {
        output.line(format!("recovery code: {}", code.as_str()));
    }
    if let Some(code) = &revoker {
        output.line(format!("revoker code:  {}", code.as_str()));
    }
    if recovery.is_some() || revoker.is_some() {
        output.line(format!("region:        {region}"));
        output.line("Write this down now and keep it away from the device. It is not shown again.");
    }
}

/// A copy of the recovery code, which outlives the creation.
pub(crate) fn recovery_code(new: &NewWallet) -> Result<RecoveryCode, Failure> {
    let code = new.codes().and_then(|codes| codes.recovery.as_ref());
    let code = code.ok_or_else(|| Failure::refused("the new wallet has no recovery code"))?;
    RecoveryCode::parse(code.reveal().as_str()).map_err(Failure::integrity)
}

/// Reads the registration token; an empty one without a file.
pub(crate) fn registration_token(file: Option<PathBuf>) -> Result<String, Failure> {
    let Some(file) = file else { return Ok(String::new()) };
    let secret = decode(&file, &passphrase::read_file(&file, "--registration-token-file")?)?;
    let text = str::from_utf8(secret.expose()).unwrap_or_default();
    let token = text.lines().map(str::trim).find(|line| !line.is_empty());
    let token = token.ok_or_else(|| Failure::usage(format!("{} is empty", file.display())))?;
    Ok(invitation(text).unwrap_or_else(|| token.to_owned()))
}

/// Finds an invitation in any case, with any dash and any label. Other tokens are the operator's choice, and exact.
fn invitation(text: &str) -> Option<String> {
    let text = text.to_ascii_lowercase();
    let (_, rest) = text.split_once("hfinvite")?;
    let digits: String = rest.chars().skip(1).take_while(char::is_ascii_hexdigit).collect();
    (digits.len() == 32).then(|| format!("hfinvite-{digits}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_invitation_is_found_as_a_mail_shows_it() {
        let digits = "0123456789abcdef".repeat(2);
        let mailed = format!("Your invitation: HFINVITE\u{2011}{}.", digits.to_uppercase());

        assert_eq!(super::invitation(&mailed), Some(format!("hfinvite-{digits}")));
        assert_eq!(super::invitation("HFinvite-Token"), None);
    }
}
