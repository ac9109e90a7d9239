//! One value per wallet, read with pulls and written with pushes on top of the head that the writer knows.

use super::{Context, end, is_unknown, recover};
use crate::history::Client;
use client::{ClientError, Keep, Record, SharedWallet};
use rand::RngExt;
use serde_json::Value;
use tokio::task::JoinSet;

/// Number of devices.
const DEVICES: usize = 5;
const RECORD: &str = "register";
const THINK_MS: u64 = 60;

pub(super) async fn run(context: Context) -> Result<(), ClientError> {
    let Some((key, first, code)) = context.wallet(0).await else { return Ok(()) };
    let mut devices = JoinSet::new();
    devices.spawn(device(context.clone(), key.clone(), first, 0));
    for number in 1..DEVICES {
        // Every second device uses a single node, so that followers get requests, too.
        let settings = match number % 2 {
            0 => context.access.starting_with(number),
            _ => context.access.only(number),
        };
        if let Some(wallet) = context.device(&code, settings).await {
            devices.spawn(device(context.clone(), key.clone(), wallet, number));
        }
    }
    let mut client = context.client();
    for (number, wallet) in devices.join_all().await.into_iter().enumerate() {
        context.after_healing(&wallet, number).await?;
        if number == 0 {
            wallet.discard().await?;
            wallet.pull().await?;
            let value = context.value(&key, 0);
            let open = client.cas(&key, held(&wallet), value.as_str());
            wallet.put(Record::new("opaque", RECORD, value)).await?;
            wallet.push_unmerged().await?;
            open.done();
        }
        let open = client.invoke("final", &key, Value::Null);
        wallet.pull().await?;
        open.ok(held(&wallet));
    }
    let open = client.invoke("final", &key, Value::Null);
    let wallet = recover(context.access.starting_with(0), &code, Keep::All).await?;
    open.ok(held(&wallet));
    Ok(())
}

/// The value that this device knows.
fn held(wallet: &SharedWallet) -> Value {
    match wallet.get(RECORD) {
        Ok(record) => String::from_utf8_lossy(&record.body).into_owned().into(),
        Err(_) => Value::Null,
    }
}

async fn device(
    context: Context,
    key: String,
    wallet: SharedWallet,
    number: usize,
) -> SharedWallet {
    let mut client = context.client();
    let name = format!("{key}-{number}");
    let mut random = context.random(&name);
    for turn in (1..).take_while(|_| !context.over.is_cancelled()) {
        if random.random_bool(0.6) {
            let open = client.invoke("read", &key, Value::Null);
            match wallet.pull().await {
                Ok(_) => open.ok(held(&wallet)),
                Err(error) => end(open, &error),
            }
        } else {
            write(&mut client, &key, &wallet, context.value(&name, turn)).await;
        }
        context.think(&mut random, THINK_MS).await;
    }
    wallet
}

async fn write(client: &mut Client, key: &str, wallet: &SharedWallet, value: String) {
    let open = client.cas(key, held(wallet), value.as_str());
    let written = match wallet.put(Record::new("opaque", RECORD, value)).await {
        Ok(()) => wallet.push_unmerged().await,
        Err(error) => Err(error),
    };
    let Err(error) = written else { return open.done() };
    let is_conflict = error.refusal_code() == Some("conflict");
    match is_conflict {
        true => open.refused("the head has moved on"),
        false => end(open, &error),
    }
    // A write of unknown outcome may still take effect. It is not retried.
    let _ = wallet.discard().await;
    if is_conflict || is_unknown(&error) {
        // The next write has to expect the present value.
        let _ = wallet.pull().await;
    }
}
