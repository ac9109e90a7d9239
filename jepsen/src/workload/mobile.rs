//! Devices with default deadlines move large records over slow and breaking links.
//!
//! In each round, one device replaces all records of a wallet, a second device pulls them, and a new device recovers
//! the wallet. Each transfer outlasts the 5 s of an attempt, and is repeated until it succeeds.

use super::{Context, end, patience::Patience, recover};
use crate::net::link::{LinkShape, ShapedLink};
use client::{ClientError, Deadlines, Keep, Record, RecoveryCode, Settings, SharedWallet};
use serde_json::Value;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Each link, with the number and the size of its wallet's records.
pub(super) const CASES: [(LinkShape, usize, usize); 4] = [
    (LinkShape { kbit_per_s: 300, round_trip_ms: 300, lifetime_ms: None }, 1, 250_000),
    (LinkShape { kbit_per_s: 1_000, round_trip_ms: 600, lifetime_ms: None }, 1, 750_000),
    // A connection carries less than a whole pull, and less than a commit of the usual size.
    (LinkShape { kbit_per_s: 500, round_trip_ms: 100, lifetime_ms: Some(4_000) }, 10, 30_000),
    (LinkShape { kbit_per_s: 500, round_trip_ms: 100, lifetime_ms: Some(4_000) }, 1, 250_000),
];
/// Each round adds a device, and a wallet may have only so many.
const ROUNDS_MAX: usize = 5;

/// Uses one wallet after the other.
pub(super) async fn run(context: Context, case: usize) -> Result<(), ClientError> {
    let (shape, records, record_bytes) = CASES[case];
    let (mut link, direct) = (ShapedLink::new(shape), context.access.starting_with(case));
    let settings = link.route(direct.clone()).await.expect("a loopback port is free");
    let mut used = Vec::new();
    while let Some((key, writer, code)) = context.wallet(case).await
        && let Some(reader) = context.device(&code, direct.clone()).await
    {
        for device in [&writer, &reader] {
            device.reconnect(settings.clone())?;
            device.set_deadlines(Deadlines::default())?;
        }
        let owner = Owner { key, code, writer, reader, settings: settings.clone() };
        for round in 0..ROUNDS_MAX {
            for number in 0..records {
                let value = context.value(&owner.key, round * records + number);
                let body = Vec::from_iter(value.bytes().cycle().take(record_bytes));
                owner.writer.put(Record::new("opaque", number.to_string(), body)).await?;
            }
            // A short run still completes its first round.
            let is_first = used.is_empty() && round == 0;
            for op in ["push", "pull", "recover"] {
                if is_first || !context.over.is_cancelled() {
                    owner.repeat(&context, op).await?;
                }
            }
        }
        used.push(Owner { settings: direct.clone(), ..owner });
    }
    context.healed.cancelled().await;
    for owner in used {
        owner.repeat(&context, "final").await?;
    }
    Ok(())
}

struct Owner {
    key: String,
    code: RecoveryCode,
    writer: SharedWallet,
    reader: SharedWallet,
    /// The settings of new devices.
    settings: Settings,
}

impl Owner {
    /// Fails if the operation does not succeed in a healed cluster.
    async fn repeat(&self, context: &Context, op: &str) -> Result<(), ClientError> {
        let (mut client, mut patience) = (context.client(), Patience::default());
        let written = if op == "push" { digests(&self.writer)? } else { Value::Null };
        loop {
            let open = client.invoke(op, &self.key, written.clone());
            let result = match op {
                "push" => self.writer.push().await.map(|_| written.clone()),
                "pull" => self.reader.pull().await.and_then(|_| digests(&self.reader)),
                _ => recover(self.settings.clone(), &self.code, Keep::All)
                    .await
                    .and_then(|new| digests(&new)),
            };
            match result {
                Ok(records) => {
                    open.ok(records);
                    return Ok(());
                }
                Err(error) => {
                    end(open, &error);
                    patience.wait(context, &self.key, op).await.ok_or(error)?;
                }
            }
        }
    }
}

/// A digest of each record's name, body and number of conflicts.
fn digests(wallet: &SharedWallet) -> Result<Value, ClientError> {
    let digest = |record: Record| {
        let mut hasher = DefaultHasher::new();
        (&record.name, &record.body[..], record.conflicts.len()).hash(&mut hasher);
        format!("{:016x}", hasher.finish())
    };
    Ok(wallet.list()?.into_iter().map(|info| info.record.map(digest)).collect())
}
