//! Pairing: a new device shows an invitation, and a device of the wallet admits it.

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;

use crate::cluster::Cluster;
use crate::error::{Result, SdkError, used_up};
use crate::keys::Protection;
use crate::platform::run;
use crate::records::Scope;
use crate::storage::Storage;
use crate::wallet::{SharedWallet, on_runtime};

/// Tells the other device that this one gives up.
type Cancellation = Mutex<Option<BoxFuture<'static, Result<(), client::AccessError>>>>;

async fn cancel(cancellation: &Cancellation) -> Result<()> {
    let cancellation = cancellation.lock().take().ok_or_else(used_up)?;
    run(async { Ok(cancellation.await?) }).await
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct JoinOptions {
    pub device_name: String,
    /// Without one, the synced records.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub scope: Option<Scope>,
    /// Whether the user types a short code and compares six digits, for lack of a camera.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = false))]
    pub by_digits: bool,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Cluster {
    /// Begins the pairing of this device. Sends nothing.
    pub async fn join(
        &self,
        storage: &Storage,
        protection: &Protection,
        options: JoinOptions,
    ) -> Result<Joining, SdkError> {
        let (client, storage) = (self.0.clone(), storage.0.clone());
        let options = client::JoinOptions {
            device_name: options.device_name,
            protection: protection.0.clone(),
            scope: options.scope.map(Into::into).unwrap_or_default(),
            by_digits: options.by_digits,
        };
        let joining = run(async move { Ok(client.join(storage, options)?) }).await?;
        Ok(Joining {
            invitation: joining.invitation().into(),
            fingerprint: joining.fingerprint(),
            joining: Some(joining).into(),
            cancellation: None.into(),
        })
    }
}

/// A new device: show the invitation, `connect`, let the user compare, `finish`.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Joining {
    invitation: String,
    fingerprint: String,
    joining: Mutex<Option<client::Joining>>,
    cancellation: Cancellation,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Joining {
    /// The text to show, also as a QR code. It works once, for ten minutes.
    pub fn invitation(&self) -> String {
        self.invitation.clone()
    }

    pub fn fingerprint(&self) -> String {
        self.fingerprint.clone()
    }

    /// Waits for the other device, once. Finish only if the user sees the returned digits there too.
    pub async fn connect(&self) -> Result<Option<String>, SdkError> {
        let mut joining = self.joining.lock().take().ok_or_else(used_up)?;
        let (digits, joining) = run(async move { Ok((joining.connect().await?, joining)) }).await?;
        *self.cancellation.lock() = Some(joining.cancellation().boxed());
        *self.joining.lock() = Some(joining);
        Ok(digits)
    }

    /// Waits for the confirmation on the other device, and loads the wallet.
    pub async fn finish(&self) -> Result<SharedWallet, SdkError> {
        let joining = self.joining.lock().take().ok_or_else(used_up)?;
        run(async move { Ok(SharedWallet(joining.open().await?)) }).await
    }

    /// After `connect`: tells the other device that this one gives up.
    pub async fn cancel(&self) -> Result<(), SdkError> {
        cancel(&self.cancellation).await
    }

    /// Fails when the other device gives up. Await it while the user compares, and drop it before `finish`.
    pub async fn closed(&self) -> Result<(), SdkError> {
        let closed = self.joining.lock().as_ref().ok_or_else(used_up)?.closed();
        run(async { Err(closed.await.into()) }).await
    }
}

/// A device that asks to join. Let the user compare its fingerprint and digits with its screen.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct PairingRequest {
    name: String,
    fingerprint: String,
    digits: Option<String>,
    request: Mutex<Option<client::PairingRequest>>,
    cancellation: Cancellation,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl PairingRequest {
    pub fn name(&self) -> String {
        self.name.clone()
    }

    pub fn fingerprint(&self) -> String {
        self.fingerprint.clone()
    }

    pub fn digits(&self) -> Option<String> {
        self.digits.clone()
    }

    /// Tells the new device that the user has said no. Also interrupts `pair`.
    pub async fn decline(&self) -> Result<(), SdkError> {
        self.request.lock().take();
        cancel(&self.cancellation).await
    }

    /// Fails when the new device gives up. Await it while the user is asked, and drop it before `pair`.
    pub async fn closed(&self) -> Result<(), SdkError> {
        let closed = self.request.lock().as_ref().ok_or_else(used_up)?.closed();
        run(async { Err(closed.await.into()) }).await
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Connects to the device that shows this invitation, which is then used up.
    pub async fn pairing_request(&self, invitation: String) -> Result<PairingRequest, SdkError> {
        let request = on_runtime!(self, |wallet| wallet.pairing_request(&invitation).await?)?;
        Ok(PairingRequest {
            name: request.name.clone(),
            fingerprint: request.fingerprint.clone(),
            digits: request.digits.clone(),
            cancellation: Some(request.cancellation().boxed()).into(),
            request: Some(request).into(),
        })
    }

    /// Adds the device, after the user has confirmed it. Returns its id.
    pub async fn pair(&self, request: &PairingRequest) -> Result<String, SdkError> {
        let request = request.request.lock().take().ok_or_else(used_up)?;
        on_runtime!(self, |wallet| wallet.pair(request).await?.to_string())
    }
}
