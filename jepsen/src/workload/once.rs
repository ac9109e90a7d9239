//! A single device per wallet. It retries unanswered pushes with the same request id.
//!
//! A fault rarely strikes between a commit and its response, so in a run with faults the device also gives up on some
//! pushes early.

use super::{Context, DEADLINES, RECORDS_MAX, end, is_unknown};
use crate::history::Client;
use client::{ClientError, Deadlines, Record, SharedWallet};
use rand::RngExt;
use serde_json::{Value, json};
use std::time::Duration;

const THINK_MS: u64 = 120;
/// Every so many pushes, the device waits at most so long for the first response.
const IMPATIENT_EVERY: u32 = 5;
const IMPATIENT_MS: u64 = 10;
/// Every so many records, one has the size of a credential. Nodes keep those in blob files.
const LARGE_EVERY: usize = 4;
const LARGE_BYTES: usize = 5_000;

/// Fills one wallet after the other.
pub(super) async fn run(context: Context, number: usize) -> Result<(), ClientError> {
    let mut filled = Vec::new();
    while let Some((key, wallet, code)) = context.wallet(number).await {
        let first = wallet.summary()?.seq;
        let mut client = context.client();
        let mut random = context.random(&key);
        for turn in (1..RECORDS_MAX).take_while(|_| !context.over.is_cancelled()) {
            let id = context.value(&key, turn);
            let width = if turn % LARGE_EVERY == 1 { LARGE_BYTES } else { 0 };
            if wallet.put(Record::new("opaque", id.as_str(), format!("{id:width$}"))).await.is_err()
            {
                break;
            }
            if context.has_faults && random.random_ratio(1, IMPATIENT_EVERY) {
                let overall = Duration::from_millis(random.random_range(1..=IMPATIENT_MS));
                wallet.set_deadlines(Deadlines { overall, ..DEADLINES })?;
            }
            send(&context, &mut client, &key, &wallet, &id).await?;
            wallet.set_deadlines(DEADLINES)?;
            context.think(&mut random, THINK_MS).await;
        }
        filled.push((key, wallet, code, first));
    }
    for (key, wallet, code, first) in filled {
        context.after_healing(&wallet, number).await?;
        let mut client = context.client();
        if wallet.summary()?.changes > 0 {
            let changed = wallet.list()?.into_iter().find(|info| info.changed);
            let record = changed.and_then(|info| info.record);
            let id = record.map(|record| record.name).unwrap_or_default();
            attempt(&mut client, "retry", &key, &wallet, &id).await?;
        }
        let id = context.value(&key, 0);
        wallet.put(Record::new("opaque", id.as_str(), id.as_str())).await?;
        attempt(&mut client, "push", &key, &wallet, &id).await?;
        let open = client.invoke("final", &key, Value::Null);
        wallet.pull().await?;
        let seq = wallet.summary()?.seq;
        let elements = context.final_records(&code).await?;
        open.ok(json!({"elements": elements, "seq": seq, "first": first}));
    }
    Ok(())
}

/// Sends a push until its outcome is known, or the run is over.
async fn send(
    context: &Context,
    client: &mut Client,
    key: &str,
    wallet: &SharedWallet,
    id: &str,
) -> Result<(), ClientError> {
    let mut op = "push";
    while let Err(error) = attempt(client, op, key, wallet, id).await {
        if op == "push" && !is_unknown(&error) {
            // The push was never sent.
            let _ = wallet.discard().await;
            break;
        }
        op = "retry";
        if context.over.is_cancelled() {
            break;
        }
        // The first attempt gets time to commit.
        tokio::time::sleep(Duration::from_millis(2 * IMPATIENT_MS)).await;
        wallet.set_deadlines(DEADLINES)?;
    }
    Ok(())
}

/// Sends a push once, without merging: a client that finds its own commit after a refusal would call that a success,
/// and hide that the cluster did not know its own answer. A refused push is dropped.
async fn attempt(
    client: &mut Client,
    op: &str,
    key: &str,
    wallet: &SharedWallet,
    id: &str,
) -> Result<(), ClientError> {
    let open = client.invoke(op, key, id);
    match wallet.push_unmerged().await {
        Ok(report) => open.ok(json!({"id": id, "seq": report.seq})),
        Err(error @ ClientError::Refused(_)) => {
            end(open, &error);
            let _ = (wallet.discard().await, wallet.pull().await);
        }
        Err(error) => {
            end(open, &error);
            return Err(error);
        }
    }
    Ok(())
}
