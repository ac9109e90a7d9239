//! Erases the wallets of a run from a deployment.
//!
//! A wallet's recovery code is noted before its creation is sent, so this also finds wallets whose creation had an
//! unknown outcome or was interrupted.

use super::{Context, DEADLINES, RETRY, recover};
use crate::{lock, verdict::Verdict};
use client::{Class, ClientError, Keep, RecoveryCode, Refusal, Settings};
use std::{
    fs::{self, OpenOptions},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
    time::{Duration, Instant},
};
use tokio::{task::JoinSet, time::sleep};
use types::ids::WalletId;

/// Time after which no new attempt begins. Each attempt needs a recovery, and nodes limit their rate.
const ERASES_WITHIN: Duration = Duration::from_secs(60);
/// File with the ids of the erased wallets.
const ERASED: &str = "erased.txt";
/// File with the recovery codes of the wallets that may remain.
const REMAINING: &str = "not-erased.txt";

/// Stops the clients, erases their wallets, and lists them in the directory `out`. The verdict is unknown if a wallet
/// may remain.
pub(crate) async fn erase_wallets(context: &Context, out: &Path) -> Verdict {
    context.over.cancel();
    if !context.healed.is_cancelled() {
        // Requests of interrupted clients may still arrive.
        sleep(DEADLINES.overall).await;
    }
    let mut erasing = JoinSet::new();
    for (number, code) in lock(&context.codes).iter().cloned().enumerate() {
        let settings = context.access.starting_with(number);
        erasing.spawn(async move { erase(settings, &code).await.map_err(|error| (code, error)) });
    }
    let (mut erased, mut remaining, mut verdict) = (String::new(), String::new(), Verdict::Pass);
    for result in erasing.join_all().await {
        match result {
            Ok(wallet) => erased.extend(wallet.map(|wallet| format!("{wallet}\n"))),
            Err((code, error)) => {
                remaining += &format!("{code}\n");
                verdict = Verdict::unknown(format!(
                    "wallets may remain; recover and erase them with the codes in {}. Last error: {error}",
                    out.join(REMAINING).display()
                ));
            }
        }
    }
    match write_lists(out, &erased, &remaining) {
        Ok(()) => verdict,
        Err(error) => verdict.and(Verdict::unknown(format!("list the wallets: {error}"))),
    }
}

/// Returns the id of the erased wallet, or `None` if the code never had one.
async fn erase(settings: Settings, code: &str) -> Result<Option<WalletId>, ClientError> {
    let code = RecoveryCode::parse(code).map_err(|_| Refusal::NoWalletForCode)?;
    let (since, mut id) = (Instant::now(), None);
    loop {
        let attempt = async {
            let wallet = recover(settings.clone(), &code, Keep::All).await?;
            id = Some(wallet.id());
            wallet.erase(&code).await
        };
        match attempt.await {
            Ok(()) | Err(ClientError::Refused(Refusal::NoWalletForCode | Refusal::Erased)) => {
                return Ok(id);
            }
            Err(error) if error.class() != Class::Unavailable => return Err(error),
            Err(error) if since.elapsed() > ERASES_WITHIN => return Err(error),
            Err(_) => sleep(RETRY).await,
        }
    }
}

fn write_lists(out: &Path, erased: &str, remaining: &str) -> io::Result<()> {
    if !remaining.is_empty() {
        let mut options = OpenOptions::new();
        let mut file = options.append(true).create(true).mode(0o600).open(out.join(REMAINING))?;
        file.write_all(remaining.as_bytes())?;
    }
    fs::write(out.join(ERASED), erased)
}
