//! One wallet keeps writing while its history and the audit leaves expire. Its second device sleeps through the run.

use super::{CLUSTER, Lifecycle, Outcome, Patience, lock, require, until};
use crate::workload::recover;
use client::{Action, ClientError, Keep, SharedWallet};
use ops::cluster::nodes::new_request_id;
use proto::admin::{SetLimitsRequest, WalletLimits, admin_client::AdminClient};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tonic::transport::Channel;
use types::Slot;

/// The nodes take up to 3 s to expire an old write. A time near that would hide an early expiry.
const RETENTION: Duration = Duration::from_secs(6);
/// Writes between two looks at the history.
const WRITES: usize = 10;
const PAUSE: Duration = Duration::from_millis(200);
const RECORD: &str = "count";

pub(super) struct Writer {
    wallet: SharedWallet,
    sleeper: SharedWallet,
    /// The actions from before the plain writes.
    permanent: Vec<Action>,
    /// Heads after which all later ones were written, each with a time before those writes.
    marks: Vec<(u64, Instant)>,
    count: u64,
}

impl Lifecycle {
    pub(super) async fn begin_expiry(&self, writer: &mut Option<Writer>) -> Outcome<Value> {
        let call = |mut admin: AdminClient<Channel>| async move {
            let history_s = Some(RETENTION.as_secs());
            let limits = Some(WalletLimits { history_s, ..WalletLimits::default() });
            admin.set_limits(SetLimitsRequest { limits, request_id: new_request_id() }).await
        };
        until(async || Ok(self.operator().ask_with(&self.operators[1], call).await?)).await?;
        let create = async || {
            let (wallet, code) = self.context.create(0).await?;
            let sleeper = recover(self.context.access.starting_with(1), &code, Keep::All).await?;
            let permanent = wallet.history().await?;
            lock(&self.context.slots).push(Slot::of(&wallet.id()));
            Ok(Writer { wallet, sleeper, permanent, marks: Vec::new(), count: 0 })
        };
        *writer = Some(until(create).await?);
        Ok(Value::Null)
    }
}

/// Writes until the faults are over and a pack of heads has expired, and then wakes the second device.
pub(super) async fn run(lifecycle: Lifecycle, mut writer: Writer) -> Result<(), ClientError> {
    let (context, mut patience, mut expired) = (&lifecycle.context, Patience::default(), 0);
    let mut client = context.client();
    while !patience.has_ended(context) {
        let is_last = context.over.is_cancelled() && expired >= 32;
        let open = client.invoke(if is_last { "wake" } else { "expire" }, CLUSTER, Value::Null);
        let result = if is_last { writer.wake().await } else { writer.write(&mut expired).await };
        match result {
            Ok(value) if is_last => {
                open.ok(value);
                return Ok(());
            }
            Ok(value) => open.ok(value),
            Err(error) => open.info(error),
        }
        sleep(PAUSE).await;
    }
    client.invoke("give-up", CLUSTER, Value::Null).fail("no device syncs an expired history");
    Ok(())
}

impl Writer {
    /// Returns the numbers of actions that are missing from the history, but young or permanent.
    async fn write(&mut self, expired: &mut u64) -> Outcome<Value> {
        let began = Instant::now();
        let history = self.wallet.history().await?;
        let (notices, actions): (Vec<_>, Vec<_>) =
            history.iter().partition(|action| action.actor == "cluster");
        let last = actions.last().map_or(0, |action| action.seq);
        self.marks.retain(|(_, time)| time.elapsed() < RETENTION);
        // A write with an unknown outcome may have begun before its mark.
        let young = self.marks.first().map_or(last, |(seq, _)| seq + 2)..last;
        let early = young.filter(|seq| actions.iter().all(|action| action.seq != *seq)).count();
        let lost = self.permanent.iter().filter(|action| !history.contains(action)).count();
        *expired = notices.last().map_or(0, |notice| notice.seq);
        self.marks.push((last, began));
        for _ in 0..WRITES {
            self.count += 1;
            if self.wallet.key_value().put(RECORD, self.count.to_string()).await.is_err() {
                break;
            }
        }
        Ok(json!({"expired": expired, "early": early, "lost": lost}))
    }

    async fn wake(&self) -> Outcome<Value> {
        self.wallet.key_value().put(RECORD, "last").await?;
        let entry = self.sleeper.key_value().get(RECORD).await?;
        require(entry.is_some_and(|entry| entry.value[..] == *b"last"), "the record is stale")?;
        for action in &self.permanent {
            self.sleeper.prove(action).await?;
        }
        Ok(Value::Null)
    }
}
