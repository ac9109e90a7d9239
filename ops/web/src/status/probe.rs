//! Reads and writes a wallet, and opens it with its recovery code, through the public endpoints of the cluster and with
//! the client of devices.
//!
//! The node keeps one wallet for its whole life, so the probes must add little to it. Each push leaves a head hash, so
//! writes have a minimum interval. A wallet's links are limited, so the probe of recovery adds no device.

use super::wallet::{self, Outcome};
use client::{
    AccessError, Class, Client, ClientError, CreateOptions, Keep, Protection, Record,
    RecoverOptions, RecoveryCode, Settings, SharedWallet, Storage,
};
use node::{
    error::with_causes,
    files::{decode, read_secret},
    local::Local,
    settings::RegistrationMode,
};
use proto::admin::{InviteRequest, admin_client::AdminClient};
use std::time::Duration;

/// A slower operation counts as failed.
const TIMEOUT: Duration = Duration::from_secs(5);
const ROUNDS_PER_RECOVERY: u32 = 10;
/// The local copy grows with each push, until it is loaded again.
const ROUNDS_PER_LOAD: u32 = 1_500;
const WRITE_INTERVAL_S: u64 = 60;
const RECORD: &str = "probe";

pub(super) struct Probe {
    local: Local,
    wallet: Option<ProbeWallet>,
}

struct ProbeWallet {
    device: SharedWallet,
    code: RecoveryCode,
    rounds: u32,
    /// The last result of each operation.
    results: [bool; 3],
}

impl Probe {
    pub(super) fn new(local: Local) -> Probe {
        Probe { local, wallet: None }
    }

    /// Returns whether reading, writing and recovery work.
    pub(super) async fn run(&mut self) -> [bool; 3] {
        let mut is_spent = false;
        if self.wallet.is_none() {
            self.wallet = attempt("open", self.open(), &mut is_spent).await;
        }
        let Some(wallet) = &mut self.wallet else { return [false; 3] };
        wallet.rounds += 1;
        let probe_s = self.local.config.settings.status_page.probe_s.max(1);
        let is_due = u64::from(wallet.rounds) % WRITE_INTERVAL_S.div_ceil(probe_s) == 0
            || wallet.results.contains(&false);
        let writes =
            !is_due || attempt("write", wallet.write(&self.local), &mut is_spent).await.is_some();
        let reads = attempt("read", async { Ok(wallet.device.pull().await?) }, &mut is_spent)
            .await
            .is_some();
        let is_due = wallet.rounds % ROUNDS_PER_RECOVERY == 0
            || !(reads && writes)
            || wallet.results.contains(&false);
        let recovers =
            !is_due || attempt("recover", wallet.recover(), &mut is_spent).await.is_some();
        // A recovery ends with a write.
        wallet.results = [reads, writes, recovers && writes];
        let results = wallet.results;
        self.wallet.take_if(|wallet| is_spent || (wallet.rounds >= ROUNDS_PER_LOAD && writes));
        results
    }

    async fn open(&self) -> Outcome<ProbeWallet> {
        let client = connect(settings(&self.local)?)?;
        let data_dir = &self.local.config.settings.data_dir;
        let (device, code) = wallet::open(&client, data_dir, self.create_options()).await?;
        Ok(ProbeWallet { device, code, rounds: 0, results: [false; 3] })
    }

    async fn create_options(&self) -> Outcome<CreateOptions> {
        let mut options = CreateOptions::new("status probe", Protection::FileMode);
        let cluster = self.local.cluster_state().and_then(|state| state.cluster().ok()?);
        options.region = cluster
            .and_then(|cluster| cluster.regions.first().copied())
            .ok_or("the node is in no cluster")?;
        let registration = &self.local.config.settings.registration;
        if registration.mode == RegistrationMode::Token {
            let tokens = decode(&registration.token_file, &read_secret(&registration.token_file)?)?;
            let first = str::from_utf8(tokens.expose())?.trim().lines().next();
            options.registration_token = first.unwrap_or_default().trim().into();
        }
        if matches!(registration.mode, RegistrationMode::Invitation | RegistrationMode::Oidc) {
            let mut admin = AdminClient::new(
                self.local.channel(&format!("probe:{}", self.local.config.identity.name)),
            );
            options.registration_token =
                admin.invite(InviteRequest { valid_s: 600 }).await?.into_inner().token;
        }
        Ok(options)
    }
}

impl ProbeWallet {
    async fn write(&self, local: &Local) -> Outcome {
        // Nodes join and leave, and authorities change.
        self.device.reconnect(settings(local)?)?;
        self.device.put(Record::new("opaque", RECORD, self.rounds.to_be_bytes())).await?;
        self.device.push().await?;
        Ok(())
    }

    /// Finds, verifies and decrypts the wallet as a recovery does.
    async fn recover(&self) -> Outcome {
        let options = RecoverOptions {
            device_name: "recovered".into(),
            protection: Protection::FileMode,
            keep: Keep::All,
            wallet: None,
        };
        let recovery = connect(self.device.settings()?)?.recovery(Storage::Memory, &self.code);
        recovery.plan(&options).await?;
        Ok(())
    }
}

fn connect(settings: Settings) -> Result<Client, ClientError> {
    Client::builder().endpoints(settings.endpoints).ca_pem(settings.ca_pem).build()
}

fn settings(local: &Local) -> Outcome<Settings> {
    let endpoints = local.nodes().into_iter().map(|node| node.endpoint).collect();
    Ok(Settings { endpoints, ca_pem: std::fs::read_to_string(&local.config.settings.tls.ca)? })
}

/// Sets `is_spent` after an error that the same local copy would get again.
async fn attempt<T>(
    probe: &str,
    operation: impl Future<Output = Outcome<T>>,
    is_spent: &mut bool,
) -> Option<T> {
    let outcome =
        tokio::time::timeout(TIMEOUT, operation).await.unwrap_or_else(|late| Err(late.into()));
    if let Err(error) = &outcome {
        tracing::warn!(probe, error = with_causes(&**error), "a probe of the status page failed");
        let class = error.downcast_ref().map(ClientError::class);
        let class = class.or(error.downcast_ref().map(AccessError::class));
        *is_spent |= class.is_some_and(|class| class != Class::Unavailable);
    }
    outcome.ok()
}
