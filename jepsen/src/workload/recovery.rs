//! New devices get a wallet, one after the other: with its recovery code, or by pairing with its first device.
//!
//! Both need more of the cluster than a push, so they can fail while all pushes succeed.

use super::{Context, DEADLINES, RETRY, end, of_client, recover_options};
use crate::history::Open;
use client::{
    AccessError, Client, ClientError, JoinOptions, Keep, Protection, Record, RecoveryCode, Scope,
    SharedWallet, Storage,
};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const RECORD: &str = "proof";
/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);
/// A wallet may begin 20 pairings in an hour.
const ATTEMPTS_MAX: usize = 20;
/// After so many attempts, the next success ends the use of a wallet. So an outage usually stays in one group.
const ATTEMPTS_MIN: usize = 10;
/// Each step of a pairing has a deadline, but the devices would wait minutes for each other.
const PAIRS_WITHIN: Duration = Duration::from_secs(10);

/// How a new device gets the wallet.
#[derive(Clone, Copy)]
pub(super) enum Way {
    Recover,
    Pair,
}

/// Uses one wallet after the other.
pub(super) async fn run(context: Context, way: Way) -> Result<(), ClientError> {
    let mut client = context.client();
    for node in (0..).take_while(|_| !context.over.is_cancelled()) {
        // The history shows this step, or a creation that is stuck would end the recoveries unnoticed.
        let open = client.invoke("create", &format!("recovery-{}", way.op()), Value::Null);
        let Some((key, first, code)) = context.wallet(node).await else { break };
        let text = context.value(&key, 0);
        first.put(Record::new("opaque", RECORD, text.as_str())).await?;
        while first.push().await.is_err() {
            if context.over.is_cancelled() {
                return Ok(());
            }
            sleep(RETRY).await;
        }
        open.done();

        let settings = context.access.starting_with(node + 1);
        let cluster = Client::builder().settings(&settings).deadlines(DEADLINES).build()?;
        for attempt in (1..=ATTEMPTS_MAX).take_while(|_| !context.over.is_cancelled()) {
            let open = client.invoke(way.op(), &key, Value::Null);
            let added = match way {
                Way::Recover => recover(&cluster, &code).await,
                Way::Pair => pair(&cluster, &first).await,
            };
            finish(open, &added, &text);
            if added.is_ok() && attempt >= ATTEMPTS_MIN {
                break;
            }
            sleep(PAUSE).await;
        }
    }
    Ok(())
}

impl Way {
    fn op(self) -> &'static str {
        match self {
            Way::Recover => "recover",
            Way::Pair => "pair",
        }
    }
}

async fn recover(cluster: &Client, code: &RecoveryCode) -> Result<SharedWallet, AccessError> {
    let recovery = cluster.recovery(Storage::Memory, code);
    let (wallet, _) = recovery.open(recover_options(Keep::All)).await.map_err(of_client)?;
    Ok(wallet)
}

async fn pair(cluster: &Client, first: &SharedWallet) -> Result<SharedWallet, AccessError> {
    let options = JoinOptions {
        device_name: "paired".to_owned(),
        protection: Protection::FileMode,
        scope: Scope::Synced,
        by_digits: false,
    };
    let mut joining = cluster.join(Storage::Memory, options)?;
    let invitation = joining.invitation().to_owned();
    let pairing = async {
        let (request, _) = tokio::try_join!(first.pairing_request(&invitation), joining.connect())?;
        let (_, wallet) = tokio::try_join!(first.pair(request), joining.open())?;
        Ok(wallet)
    };
    timeout(PAIRS_WITHIN, Box::pin(pairing)).await.unwrap_or(Err(AccessError::NoAnswer))
}

/// Ends an operation. A new device must read the text that the first one has pushed.
fn finish(open: Open<'_>, added: &Result<SharedWallet, AccessError>, text: &str) {
    match added {
        Ok(wallet) => {
            let is_readable =
                wallet.get(RECORD).is_ok_and(|record| record.body[..] == *text.as_bytes());
            open.ok(json!({"readable": is_readable}));
        }
        // A wrong clock closes a mailbox, and the late commit of an earlier attempt outdates a link.
        Err(error) if ["mailbox", "link_refused"].contains(&error.code()) => open.info(error),
        Err(AccessError::Client(error)) => end(open, error),
        Err(error @ AccessError::Tampered) => open.broken(error),
        Err(error) => open.info(error),
    }
}
