//! A device abuses a wallet and keeps writing. The owner revokes it, recovers and erases, over a slow link.
//!
//! Each wallet gets one kind of unreadable data, and has one limit used up. The remedies take turns in coming first, so
//! three wallets cover every abuse, and every remedy against a device that still writes.
//!
//! Each wallet also has two readers. That of the device tries to write. That of the owner must follow the wallet key
//! through the revocation, and lose its access with the recovery.

mod rogue_device;
mod slow_link;

pub use rogue_device::{RogueDevice, sign_unreadable_records};

use super::{Context, DEADLINES, end, patience::Patience, recover_options};
use crate::{cluster::TestCluster, history::Client};
use client::{
    ClientError, Deadlines, Keep, MemberId, Protection, Record, RecoveryCode, Refusal,
    SharedWallet, Storage,
};
use ops::cluster::nodes::new_request_id;
use proto::admin::{SetLimitsRequest, WalletLimits, admin_client::AdminClient};
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use slow_link::SlowLink;
use std::{error::Error, sync::Arc, time::Duration};
use tokio::task::JoinSet;
use tonic::transport::Channel;
use types::limits::{WALLET_BYTES, WALLET_LINKS};

/// The owner's operations, in their order on one wallet.
pub(crate) const REMEDIES: [&str; 3] = ["revoke", "recover", "erase"];
pub(crate) const READER_WRITE: &str = "reader-write";
pub(crate) const READER_READ: &str = "reader-read";
/// The guarantee gives each remedy 5 s.
const OWNER_DEADLINES: Deadlines = Deadlines { overall: Duration::from_secs(5), ..DEADLINES };
/// The owner's record, which the rogue device leaves alone.
const RECORD: &str = "licence";
/// An abuse is costly for the nodes, which also serve the other workloads.
const THINK_MS: u64 = 4_000;

/// An action of the rogue device that nodes accept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Abuse {
    /// Replaces a record of its own.
    Write,
    /// Signs a record that no key opens.
    Record,
    /// Changes the wallet key, with grants that no other member can open.
    Grant,
    /// Changes the wallet key to one that does not open its predecessor.
    History,
    Members,
    Links,
    Bytes,
}

impl Abuse {
    pub(crate) const UNREADABLE: [Abuse; 3] = [Abuse::Record, Abuse::Grant, Abuse::History];
    pub(crate) const LIMITS: [Abuse; 3] = [Abuse::Members, Abuse::Links, Abuse::Bytes];
}

/// Lowers the limits of all wallets, so that they are cheap to use up. The wallets of `devices` grow with the length of
/// the run, and must still fit.
pub(crate) async fn lower_limits(
    cluster: &TestCluster,
    length: Duration,
) -> Result<(), Box<dyn Error>> {
    let seconds = length.as_secs();
    let bytes = WALLET_BYTES.min((2 << 20) + (seconds << 10));
    let links = u64::from(WALLET_LINKS).min(400 + 2 * seconds) as u32;
    let call = |mut admin: AdminClient<Channel>| async move {
        let limits = Some(WalletLimits { bytes, links, ..WalletLimits::default() });
        admin.set_limits(SetLimitsRequest { limits, request_id: new_request_id() }).await
    };
    let second = ops::cluster::operator(cluster.cluster.dir(), "limits")?;
    let second = cluster.operator.other(&second)?;
    cluster.operator.ask_with(&second, call).await?;
    Ok(())
}

/// Uses one wallet after the other, and at least three.
pub(super) async fn run(context: Context) -> Result<(), ClientError> {
    let mut random = context.random("owner");
    let (mut unreadable, mut limits) = (Abuse::UNREADABLE, Abuse::LIMITS);
    let mut number = 0;
    while number < REMEDIES.len() || !context.over.is_cancelled() {
        let turn = number % REMEDIES.len();
        if turn == 0 {
            unreadable.shuffle(&mut random);
            limits.shuffle(&mut random);
        }
        let settings = context.access.starting_with(number);
        let link = Arc::new(SlowLink::new(context.access.trust()?));
        let cluster = client::Client::builder().settings(&settings).deadlines(OWNER_DEADLINES);
        let cluster = cluster.transport(link).build()?;
        let abuses = [Abuse::Write, unreadable[turn], limits[turn], Abuse::Write];
        if contest(&context, number, cluster, abuses, &REMEDIES[turn..]).await.is_none() {
            break;
        }
        context.think(&mut random, THINK_MS).await;
        number += 1;
    }
    Ok(())
}

/// The life of one wallet. Returns `None` if a step does not succeed in a healed cluster.
async fn contest(
    context: &Context,
    number: usize,
    cluster: client::Client,
    abuses: [Abuse; 4],
    remedies: &[&'static str],
) -> Option<()> {
    let key = format!("{}-{number}", context.workload);
    let (mut client, mut patience) = (context.client(), Patience::default());
    let (mut owner, mut rogue) = loop {
        match Owner::prepare(context, &key, &cluster).await {
            Ok(prepared) => break prepared,
            Err(_) => patience.wait(context, &key, "create").await?,
        }
    };
    context.register(&key, number, &owner.wallet);
    while !try_reader_write(&mut client, &key, &mut rogue).await {
        patience.wait(context, &key, READER_WRITE).await?;
    }
    for abuse in abuses {
        while !try_abuse(&mut client, &key, &mut rogue, abuse).await {
            patience.wait(context, &key, "abuse").await?;
        }
    }
    // The task ends when the set is dropped.
    let mut writing = JoinSet::new();
    writing.spawn(rogue.keep_writing());
    for remedy in remedies {
        while !owner.try_remedy(&mut client, &key, remedy).await {
            patience.wait(context, &key, remedy).await?;
        }
        while *remedy != "erase" && !owner.try_reader_read(&mut client, &key, remedy).await {
            patience.wait(context, &key, READER_READ).await?;
        }
    }
    Some(())
}

/// Records one attempt, and returns whether it succeeded.
async fn try_abuse(client: &mut Client, key: &str, rogue: &mut RogueDevice, abuse: Abuse) -> bool {
    let open = client.invoke("abuse", key, json!(abuse));
    let result = rogue.abuse(abuse).await;
    match &result {
        Ok(()) => open.done(),
        // An abuse may take several commits.
        Err(error) => open.info(error),
    }
    result.is_ok()
}

/// Records one attempt, and returns whether a node has decided it.
async fn try_reader_write(client: &mut Client, key: &str, rogue: &mut RogueDevice) -> bool {
    let open = client.invoke(READER_WRITE, key, Value::Null);
    let result = rogue.write_as_reader().await;
    match &result {
        Ok(is_accepted) => open.ok(json!(is_accepted)),
        Err(error) => open.info(error),
    }
    result.is_ok()
}

struct Owner {
    cluster: client::Client,
    /// The owner's newest device.
    wallet: SharedWallet,
    code: RecoveryCode,
    /// The content of [`RECORD`].
    value: String,
    rogue: MemberId,
    /// The owner's reader, which has a fast link.
    reader: SharedWallet,
}

impl Owner {
    /// Creates a wallet with one record. The owner's device has not seen the rogue device join.
    async fn prepare(
        context: &Context,
        key: &str,
        cluster: &client::Client,
    ) -> Result<(Owner, RogueDevice), ClientError> {
        let (wallet, code) = context.create_with(cluster).await?;
        let value = context.value(key, 0);
        wallet.put(Record::new("opaque", RECORD, value.as_str())).await?;
        wallet.push().await?;
        let reader = wallet.add_reader("reader").await?;
        let direct = client::Client::builder()
            .settings(&context.access.starting_with(0))
            .deadlines(DEADLINES);
        let reader = direct.build()?.load(&reader, &Protection::FileMode).await?;

        let rogue = RogueDevice::join(context.access.clone(), &code, DEADLINES).await?;
        Ok((
            Owner { cluster: cluster.clone(), wallet, code, value, rogue: rogue.id(), reader },
            rogue,
        ))
    }

    /// Records one attempt, and returns whether it succeeded.
    async fn try_remedy(&mut self, client: &mut Client, key: &str, remedy: &str) -> bool {
        let open = client.invoke(remedy, key, Value::Null);
        let result = match remedy {
            "revoke" => self.revoke().await,
            "recover" => self.recover().await,
            _ => self.erase().await,
        };
        match &result {
            Ok(state) => open.ok(state.clone()),
            Err(error) => end(open, error),
        }
        result.is_ok()
    }

    /// Records whether the reader gets the owner's record after a remedy. Returns whether that is decided.
    async fn try_reader_read(&self, client: &mut Client, key: &str, remedy: &str) -> bool {
        let open = client.invoke(READER_READ, key, json!(remedy));
        let result = match self.reader.key_value().get(RECORD).await {
            Ok(entry) => Ok(entry.is_some_and(|entry| entry.value[..] == *self.value.as_bytes())),
            Err(error) if error.code() == "member_inactive" => Ok(false),
            Err(error) => Err(error),
        };
        match &result {
            Ok(is_readable) => open.ok(json!(is_readable)),
            Err(error) => end(open, error),
        }
        result.is_ok()
    }

    async fn revoke(&self) -> Result<Value, ClientError> {
        match self.wallet.revoke(self.rogue).await {
            // An earlier attempt took effect.
            Err(ClientError::Refused(Refusal::NotActive(id))) if id == self.rogue => {}
            revoked => revoked?,
        }
        self.state().await
    }

    async fn recover(&mut self) -> Result<Value, ClientError> {
        let recovery = self.cluster.recovery(Storage::Memory, &self.code);
        let recovered = recovery.open(recover_options(Keep::None)).await;
        self.wallet = recovered.map_err(super::of_client)?.0;
        self.state().await
    }

    async fn erase(&self) -> Result<Value, ClientError> {
        match self.wallet.erase(&self.code).await {
            Ok(()) | Err(ClientError::Refused(Refusal::Erased)) => Ok(Value::Null),
            Err(error) => Err(error),
        }
    }

    /// The wallet as the owner sees it after a remedy.
    async fn state(&self) -> Result<Value, ClientError> {
        let devices = self.wallet.present_devices().await?;
        let active = devices.iter().any(|device| device.id == self.rogue && device.active);
        let record = self.wallet.get(RECORD);
        let readable = record.is_ok_and(|record| record.body.as_slice() == self.value.as_bytes());
        Ok(json!({"active": active, "readable": readable}))
    }
}
