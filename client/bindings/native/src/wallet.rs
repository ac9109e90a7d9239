//! The open wallet. Other modules add the methods of their topics.

use client::Wallet;

use crate::error::{Result, SdkError};
use crate::keys::Protection;
use crate::platform::{blocking, run};

/// An open wallet. Any number of threads and tasks may use it at once.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct SharedWallet(pub(crate) client::SharedWallet);

/// Evaluates an expression that may use `await` and `?`, inside [`client::SharedWallet::online`].
macro_rules! online {
    ($this:expr, |$wallet:ident| $body:expr) => {{
        let shared = $this.0.clone();
        $crate::platform::run(async move {
            let call = async move |$wallet: &mut client::Wallet| {
                let value = $body;
                Ok::<_, $crate::error::SdkError>(value)
            };
            shared.online(call).await
        })
        .await
    }};
}
pub(crate) use online;

impl SharedWallet {
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Wallet) -> Result<T>) -> Result<T> {
        self.0.offline(|wallet| read(wallet))
    }

    /// Makes an offline change, and waits until it is durable.
    pub(crate) async fn change<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Wallet) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (shared, change): (_, Box<Change<T>>) = (self.0.clone(), Box::new(change));
        run(async move {
            let value = blocking(|| shared.offline(change))?;
            shared.flush().await?;
            Ok(value)
        })
        .await
    }
}

type Change<T> = dyn FnOnce(&mut Wallet) -> Result<T> + Send;

/// The latest head that this device knows.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Summary {
    pub wallet: String,
    pub device: String,
    pub seq: u64,
    pub head: String,
    pub time_s: u64,
    pub records: u64,
    /// Local changes that wait for a push.
    pub changes: u64,
    pub generation: u32,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    pub fn id(&self) -> String {
        self.0.id().to_string()
    }

    /// The id of this device.
    pub fn device(&self) -> String {
        self.0.device().to_string()
    }

    pub fn summary(&self) -> Result<Summary, SdkError> {
        let summary = self.read(|wallet| Ok(wallet.summary()?))?;
        Ok(Summary {
            wallet: summary.wallet.to_string(),
            device: summary.device.to_string(),
            seq: summary.seq,
            head: summary.head.to_string(),
            time_s: summary.time_s,
            records: summary.records as u64,
            changes: summary.changes,
            generation: summary.generation,
        })
    }

    /// The state with which `load` opens this device elsewhere. Newer states are bytewise greater.
    pub fn save(&self) -> Result<Vec<u8>, SdkError> {
        Ok(self.0.save()?.as_bytes().to_vec())
    }

    /// Makes sure that this wallet has reached a saved state.
    pub async fn require(&self, state: Vec<u8>) -> Result<(), SdkError> {
        let (shared, state) = (self.0.clone(), parse_state(&state)?);
        run(async move { Ok(shared.require(&state).await?) }).await
    }

    pub async fn set_protection(&self, protection: &Protection) -> Result<(), SdkError> {
        let protection = protection.0.clone();
        online!(self, |wallet| blocking(|| wallet.set_protection(&protection))?)
    }

    /// Waits until all changes are durable in the store.
    pub async fn flush(&self) -> Result<(), SdkError> {
        self.change(|_| Ok(())).await
    }

    /// Ends watches and releases the storage. Later calls fail.
    pub async fn close(&self) -> Result<(), SdkError> {
        let shared = self.0.clone();
        run(async move { Ok(shared.close().await?) }).await
    }
}

/// The public part of a saved state.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct StateInfo {
    pub wallet: String,
    pub device: String,
    pub seq: u64,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn state_info(state: Vec<u8>) -> Result<StateInfo, SdkError> {
    let state = parse_state(&state)?;
    let (wallet, device) = (state.wallet().to_string(), state.device().to_string());
    Ok(StateInfo { wallet, device, seq: state.seq() })
}

/// A state that accepts any head, for a cluster that was restored from a backup.
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn state_without_head(state: Vec<u8>) -> Result<Vec<u8>, SdkError> {
    Ok(parse_state(&state)?.without_head().as_bytes().to_vec())
}

/// A greater state whose keys have another protection. Works offline.
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn state_with_protection(
    state: Vec<u8>,
    before: &Protection,
    after: &Protection,
) -> Result<Vec<u8>, SdkError> {
    Ok(parse_state(&state)?.with_protection(&before.0, &after.0)?.as_bytes().to_vec())
}

pub(crate) fn parse_state(state: &[u8]) -> Result<client::SavedState> {
    Ok(client::SavedState::parse(state)?)
}
