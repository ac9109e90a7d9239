//! Reads, writes and recovers a wallet, through the public endpoints of the cluster and with the client of devices.
//!
//! The wallet's keys are in memory only. Each recovery makes its chain of links longer, so recoveries are rarer than the
//! other probes, and a new wallet replaces the old one from time to time.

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
use std::{error::Error, time::Duration};

/// A slower operation counts as failed.
const TIMEOUT: Duration = Duration::from_secs(5);
const ROUNDS_PER_RECOVERY: u32 = 10;
const ROUNDS_PER_WALLET: u32 = 1_500;
const RECORD: &str = "probe";

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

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
            self.wallet = attempt("create", self.create(), &mut is_spent).await;
        }
        let Some(wallet) = &mut self.wallet else { return [false; 3] };
        wallet.rounds += 1;
        let writes = attempt("write", wallet.write(&self.local), &mut is_spent).await.is_some();
        let reads = attempt("read", async { Ok(wallet.device.pull().await?) }, &mut is_spent)
            .await
            .is_some();
        let is_due = wallet.rounds % ROUNDS_PER_RECOVERY == 0
            || !(reads && writes)
            || wallet.results.contains(&false);
        let recovers =
            !is_due || attempt("recover", wallet.recover(), &mut is_spent).await.is_some();
        wallet.results = [reads, writes, recovers];
        let results = wallet.results;
        self.wallet.take_if(|wallet| is_spent || (wallet.rounds >= ROUNDS_PER_WALLET && writes));
        results
    }

    async fn create(&self) -> Outcome<ProbeWallet> {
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
        let client = connect(settings(&self.local)?)?;
        let new = client.new_wallet(Storage::Memory, options).await?;
        let code = new.codes().and_then(|codes| codes.recovery.as_ref());
        let code = code.and_then(|code| RecoveryCode::parse(code.reveal().as_str()).ok());
        let device = new.create().await?;
        Ok(ProbeWallet {
            device,
            code: code.ok_or("the wallet has no recovery code")?,
            rounds: 0,
            results: [false; 3],
        })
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

    /// Recovers the wallet on a new device, which revokes that of the last recovery.
    async fn recover(&self) -> Outcome {
        let keep = Keep::Devices(vec![self.device.device()]);
        let options = RecoverOptions {
            device_name: "recovered".into(),
            protection: Protection::FileMode,
            keep,
            wallet: None,
        };
        let recovery = connect(self.device.settings()?)?.recovery(Storage::Memory, &self.code);
        let (recovered, _) = recovery.open(options).await?;
        recovered.get(RECORD)?;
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

/// Sets `is_spent` after an error that the same wallet would get again.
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
