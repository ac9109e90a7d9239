//! One device revokes another one, which keeps trying at every node while the first one keeps writing.

use super::{Context, DEADLINES, RETRY, end, push, raw_session::RawSession};
use crate::history::{Client, Open};
use client::{ClientError, Record, RecoveryCode, Refusal, SharedWallet};
use rand::RngExt;
use serde_json::{Value, json};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use types::ids::MemberId;

const THINK_MS: u64 = 60;
/// How long a device is in use before its revocation, and how long it keeps trying after that.
const USED: Duration = Duration::from_secs(2);
const TRIES_ON: Duration = Duration::from_millis(2_500);
/// Time between two writes of the owner, so that there is always something to show.
const WRITES: Duration = Duration::from_millis(300);
/// Maximum number of attempts at a node that does not answer after the cluster has healed.
const ASKED_MAX: usize = 20;

pub(super) async fn run(context: Context, number: usize) -> Result<(), ClientError> {
    let Some((key, wallet, code)) = context.wallet(number).await else { return Ok(()) };
    let mut owner = Owner { client: context.client(), key, wallet, writes: 0 };
    let mut revoked = Vec::new();
    for turn in (0_usize..).take_while(|_| !context.over.is_cancelled()) {
        let name = format!("{}-{turn}", owner.key);
        let Some(stolen) = Stolen::new(&context, &code, &owner.key, name).await else { continue };
        let (device, name) = (stolen.wallet.device(), stolen.name.clone());
        let end = CancellationToken::new();
        // Also ends both tasks if the run is interrupted.
        let ending = end.clone().drop_guard();
        let watched = (turn + number) % context.access.names.len();
        let watching = tokio::spawn(stolen.watch(watched, end.clone()));
        let trying = tokio::spawn(stolen.try_everywhere(end.clone()));
        owner.write_for(&context, USED).await;
        owner.revoke(&context, &name, device).await;
        owner.write_for(&context, TRIES_ON).await;
        drop(ending);
        let _ = watching.await;
        revoked.extend(trying.await.ok());
    }
    context.after_healing(&owner.wallet, number).await?;
    owner.write(&context).await?;
    owner.wallet.pull().await?;
    for stolen in &revoked {
        stolen.try_again(&mut owner.client).await?;
    }
    Ok(())
}

/// The device that remains a member.
struct Owner {
    client: Client,
    key: String,
    wallet: SharedWallet,
    writes: usize,
}

impl Owner {
    async fn write(&mut self, context: &Context) -> Result<(), ClientError> {
        self.writes += 1;
        let id = context.value(&self.key, self.writes);
        push(&mut self.client, &self.key, &self.wallet, "owner", &id).await.map(drop)
    }

    async fn write_for(&mut self, context: &Context, time: Duration) {
        let since = Instant::now();
        while since.elapsed() < time {
            let _ = self.write(context).await;
            sleep(WRITES).await;
        }
    }

    /// Revokes the device until the revocation is certain, or the run is over.
    async fn revoke(&mut self, context: &Context, name: &str, device: MemberId) {
        loop {
            let open = self.client.invoke("revoke", &self.key, name);
            match self.wallet.revoke(device).await {
                Ok(()) => return open.done(),
                // An earlier attempt, whose answer was lost, took effect.
                Err(ClientError::Refused(Refusal::NotActive(id))) if id == device => {
                    return open.done();
                }
                Err(error) => end(open, &error),
            }
            if context.over.is_cancelled() {
                return;
            }
            sleep(RETRY).await;
        }
    }
}

/// The requests of a stolen device. An opening is a pull that opens its session.
const KINDS: [&str; 8] = ["pull", "weak", "push", "session", "pull", "weak", "push", "opening"];

/// A device that will be revoked.
struct Stolen {
    context: Context,
    key: String,
    name: String,
    wallet: SharedWallet,
    /// Its session at each node, from before the revocation.
    readers: Vec<RawSession>,
}

impl Stolen {
    async fn new(
        context: &Context,
        code: &RecoveryCode,
        key: &str,
        name: String,
    ) -> Option<Stolen> {
        let wallet = context.device(code, context.access.starting_with(0)).await?;
        let Ok(session) = wallet.session().await else {
            sleep(RETRY).await;
            return None;
        };
        let session = Arc::new(session);
        let readers = 0..context.access.names.len();
        let readers =
            readers.map(|node| RawSession::new(&context.access, node, session.clone(), DEADLINES));
        let readers = readers.collect::<Result<_, _>>().ok()?;
        Some(Stolen { context: context.clone(), key: key.to_owned(), name, wallet, readers })
    }

    fn used(&self, node: usize, kind: &str) -> Value {
        json!({"device": self.name, "kind": kind, "node": self.context.access.names[node]})
    }

    /// Uses only this node from now on.
    fn go_to(&self, node: usize) -> Result<(), ClientError> {
        self.wallet.reconnect(self.context.access.only(node))?;
        self.wallet.set_deadlines(DEADLINES)
    }

    /// Sends requests of all kinds to each node in turn.
    async fn try_everywhere(mut self, over: CancellationToken) -> Stolen {
        let mut client = self.context.client();
        let mut random = self.context.random(&self.name);
        for turn in (0_usize..).take_while(|_| !over.is_cancelled()) {
            let node = turn % self.readers.len();
            let kind = KINDS[turn / self.readers.len() % KINDS.len()];
            let open = client.invoke("use", &self.key, self.used(node, kind));
            let done = match kind {
                "pull" => self.readers[node].pull(false).await,
                "weak" => self.readers[node].pull(true).await,
                _ => match self.go_to(node) {
                    Err(error) => Err(error),
                    Ok(()) if kind == "session" => self.wallet.session().await.map(drop),
                    Ok(()) if kind == "opening" => self.wallet.pull().await.map(drop),
                    Ok(()) => self.push(turn).await,
                },
            };
            finish(open, done);
            self.context.think(&mut random, THINK_MS).await;
        }
        // On a busy machine, the turn of weak reads may not have come since the revocation.
        let node = random.random_range(0..self.readers.len());
        let open = client.invoke("use", &self.key, self.used(node, "weak"));
        finish(open, self.readers[node].pull(true).await);
        self
    }

    /// Pushes a commit on top of the head that it knows. A cluster decides on the commits of members only, so a
    /// conflict shows that the device was taken for a member, too.
    ///
    /// A newly elected leader may have missed the revocation when it accepts the commit, and notices it when the
    /// commit is applied. By the second attempt it has applied the revocation.
    async fn push(&self, turn: usize) -> Result<(), ClientError> {
        let value = self.context.value(&self.name, turn);
        self.wallet.put(Record::new("opaque", "stolen", value)).await?;
        let is_conflict = |error: &ClientError| error.refusal_code() == Some("conflict");
        let mut pushed = self.wallet.push_unmerged().await;
        if pushed.as_ref().is_err_and(is_conflict) {
            pushed = self.wallet.push_unmerged().await;
        }
        self.wallet.discard().await?;
        match pushed {
            Err(error) if is_conflict(&error) => {
                // While the device is a member, its next commit can be on top of the head.
                let _ = self.wallet.pull().await;
                Ok(())
            }
            pushed => pushed.map(drop),
        }
    }

    /// Watches at a node, and opens the watch again whenever it ends.
    fn watch(&self, node: usize, over: CancellationToken) -> impl Future<Output = ()> + use<> {
        // Deliveries come while the watch operation is open, so they have a client of their own.
        let (mut client, shown) = (self.context.client(), self.context.client());
        let (key, value) = (self.key.clone(), self.used(node, "watch"));
        let mut reader = self.readers[node].clone();
        async move {
            while !over.is_cancelled() {
                let open = client.invoke("watch", &key, value.clone());
                let watching = reader.watch(|seq| {
                    let mut value = value.clone();
                    value["seq"] = seq.into();
                    shown.notice("use", &key, value);
                });
                tokio::select! {
                    done = watching => finish(open, done),
                    () = over.cancelled() => open.done(),
                }
                let _ = timeout(RETRY, over.cancelled()).await;
            }
        }
    }

    /// Checks, when the cluster has healed, that no node opens a session for the device.
    async fn try_again(&self, client: &mut Client) -> Result<(), ClientError> {
        for node in 0..self.readers.len() {
            self.go_to(node)?;
            for _ in 0..ASKED_MAX {
                let open = client.invoke("final-use", &self.key, self.used(node, "session"));
                let done = self.wallet.session().await.map(drop);
                let is_decided = !matches!(done, Err(ClientError::Unavailable(_)));
                finish(open, done);
                if is_decided {
                    break;
                }
                sleep(RETRY).await;
            }
        }
        Ok(())
    }
}

fn finish(open: Open<'_>, done: Result<(), ClientError>) {
    match done {
        Ok(()) => open.done(),
        Err(error @ ClientError::Refused(Refusal::NotActive(_))) => open.refused(error),
        Err(error) => end(open, &error),
    }
}
