//! The key-value calls of a back end: replicas of one device, each with several tasks on one handle.

use super::{Context, DEADLINES, RETRY, end};
use crate::history::{Client, Open};
use client::{
    ClientError, Entry, KeyValue, Protection, SavedState, Secret32, SharedWallet, WriteError,
};
use rand::RngExt;
use serde_json::Value;
use tokio::{task::JoinSet, time::sleep};

/// No name is a prefix of another, so a listing reads one of them.
const NAMES: [&str; 8] =
    ["licence", "diploma", "ticket", "visa", "card", "badge", "permit", "receipt"];
const REPLICAS: usize = 2;
/// Tasks of each replica. Their reads share round trips, and their writes share commits.
const TASKS: usize = 16;
const THINK_MS: u64 = 300;

pub(super) async fn run(context: Context) -> Result<(), ClientError> {
    let Some((key, first, _)) = context.wallet(0).await else { return Ok(()) };
    let protection = Protection::Key(Secret32::new(&rand::random()));
    first.set_protection(&protection).await?;
    let saved = first.save_for(key.as_bytes())?;
    let mut replicas = vec![first];
    for node in 1..REPLICAS {
        replicas.extend(load(&context, node, &saved, &protection, &key).await?);
    }
    let caller = |replica: &SharedWallet| Caller {
        client: context.client(),
        wallet: key.clone(),
        store: replica.key_value(),
    };
    let mut tasks = JoinSet::new();
    for number in 0..replicas.len() * TASKS {
        tasks.spawn(caller(&replicas[number / TASKS]).work(context.clone(), number));
    }
    tasks.join_all().await;
    for (node, replica) in replicas.iter().enumerate() {
        context.after_healing(replica, node).await?;
        for name in NAMES {
            caller(replica).read("final", name, false).await?;
        }
    }
    Ok(())
}

/// Starts a replica. Returns `None` once the run is over.
async fn load(
    context: &Context,
    node: usize,
    saved: &SavedState,
    protection: &Protection,
    user: &str,
) -> Result<Option<SharedWallet>, ClientError> {
    let settings = context.access.starting_with(node);
    let cluster = client::Client::builder().settings(&settings).deadlines(DEADLINES).build()?;
    while !context.over.is_cancelled() {
        match cluster.load_for(saved, protection, user.as_bytes()).await {
            Ok(replica) => return Ok(Some(replica)),
            Err(error @ (ClientError::Integrity(_) | ClientError::Usage(_))) => return Err(error),
            Err(_) => sleep(RETRY).await,
        }
    }
    Ok(None)
}

/// One task of a replica.
struct Caller {
    client: Client,
    /// The wallet's key in the history.
    wallet: String,
    store: KeyValue,
}

impl Caller {
    async fn work(mut self, context: Context, number: usize) {
        let caller = format!("{}-{number}", self.wallet);
        let mut random = context.random(&caller);
        for turn in (1..).take_while(|_| !context.over.is_cancelled()) {
            // Eight tasks share two names, which bounds the search of the checker.
            let name = NAMES[(2 * number + random.random_range(0..2)) % NAMES.len()];
            let value = random.random_ratio(4, 5).then(|| context.value(&caller, turn));
            let (kind, by_listing) = (random.random_range(0..4), random.random());
            match kind {
                0 => self.write(name, value).await,
                1 => self.swap(name, value).await,
                _ => drop(self.read("get", name, by_listing).await),
            }
            context.think(&mut random, THINK_MS).await;
        }
    }

    fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.wallet)
    }

    async fn read(
        &mut self,
        op: &str,
        name: &str,
        by_listing: bool,
    ) -> Result<Option<Entry>, ClientError> {
        let key = self.key(name);
        let open = self.client.invoke(op, &key, Value::Null);
        let found = match by_listing {
            true => self.store.list(name, None, 1).await.map(|mut page| page.entries.pop()),
            false => self.store.get(name).await,
        };
        match &found {
            Ok(entry) => open.ok(entry.as_ref().map(text)),
            Err(error) => end(open, error),
        }
        found
    }

    /// Puts the value, or deletes the name if there is none.
    async fn write(&mut self, name: &str, value: Option<String>) {
        let (key, op) = (self.key(name), if value.is_some() { "put" } else { "delete" });
        let open = self.client.invoke(op, &key, value.clone());
        let written = match value {
            Some(value) => self.store.put(name, value).await.map(drop),
            None => self.store.delete(name).await.map(drop),
        };
        finish(open, written);
    }

    /// Reads, and then writes only if the version is still the same.
    async fn swap(&mut self, name: &str, value: Option<String>) {
        let Ok(found) = self.read("get", name, false).await else { return };
        let (key, old) = (self.key(name), found.as_ref().map(text));
        match (value, found.map(|entry| entry.version)) {
            (Some(value), version) => {
                let open = self.client.cas(&key, old, value.as_str());
                finish(open, self.store.put_if(name, value, version).await.map(drop));
            }
            (None, Some(version)) => {
                let open = self.client.cas(&key, old, Value::Null);
                finish(open, self.store.delete_if(name, version).await);
            }
            (None, None) => {}
        }
    }
}

fn text(entry: &Entry) -> String {
    String::from_utf8_lossy(&entry.value).into_owned()
}

fn finish(open: Open<'_>, written: Result<(), WriteError>) {
    match written {
        Ok(()) => open.done(),
        Err(error @ WriteError::Mismatch { .. }) => open.refused(error),
        Err(WriteError::Failed(error)) => end(open, &error),
        Err(error) => open.info(error),
    }
}
