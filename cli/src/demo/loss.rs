//! A phone pairs a tablet and is lost. After the loss of both, a recovery passphrase recovers the wallet.

use super::{
    cluster::{Demo, passphrase},
    devices::recover_options,
    stage::Shown,
};
use crate::failure::Failure;
use client::{
    AccessError, Handle, JoinOptions, Joining, Keep, PassphraseAccess, Record, Recovery,
    RecoveryCode, Scope, SharedWallet, propose_passphrase,
};
use serde_json::json;

impl Demo {
    pub(super) async fn pair_tablet(
        &self,
        phone: &SharedWallet,
    ) -> Result<Shown<SharedWallet>, Failure> {
        let options = JoinOptions {
            device_name: "tablet".into(),
            protection: passphrase(),
            scope: Scope::Synced,
            by_digits: false,
        };
        let mut joining = Joining::begin(self.device("tablet"), self.settings.clone(), options)?;
        let (scanned, fingerprint) = (joining.invitation().to_owned(), joining.fingerprint());
        let (request, _) = tokio::try_join!(phone.pairing_request(&scanned), joining.connect())?;
        if request.fingerprint != fingerprint {
            return Err(AccessError::Tampered.into());
        }
        let (_, tablet) = tokio::try_join!(phone.pair(request), joining.open())?;
        let bytes = self.compare(&tablet)?;
        let text = format!(
            "device two, a phone, reads the code of a tablet and confirms its fingerprint {fingerprint}; the tablet has all {bytes} bytes"
        );
        Ok(Shown::new(tablet, text, json!({ "fingerprint": fingerprint, "bytes": bytes })))
    }

    pub(super) async fn lose_phone(
        &self,
        phone: SharedWallet,
        tablet: &SharedWallet,
    ) -> Result<Shown<()>, Failure> {
        tablet.revoke(phone.device()).await?;
        let readable = tablet.exposure(phone.device())?.records.len();
        let reencrypted = tablet.reencrypt().await?;
        phone.put(Record::new("opaque", "from-the-finder", "too late")).await?;
        for n in self.cluster.running() {
            self.refused_by(n, &phone).await?;
        }
        let text = format!(
            "the tablet locks the lost phone out and encrypts the wallet again; the phone keeps {readable} records and gets no more"
        );
        Ok(Shown::new((), text, json!({ "could_read": readable, "resealed": reencrypted })))
    }

    pub(super) async fn recover_by_passphrase(
        &self,
        tablet: SharedWallet,
        code: &RecoveryCode,
    ) -> Result<Shown<()>, Failure> {
        let (words, mut noted) = (propose_passphrase(), String::new());
        tablet
            .set_passphrase(code, &words, |handle| noted.push_str(handle.reveal().as_str()))
            .await?;
        let handle = Handle::parse(&noted).map_err(Failure::integrity)?;
        let attempt = |words| PassphraseAccess::open(self.settings.clone(), &handle, words);
        if !matches!(attempt("a guess").await, Err(AccessError::WrongPassphrase)) {
            return Err(Failure::integrity("a guess at the words was not refused as such"));
        }
        let options = recover_options("new phone", Keep::None);
        let recovery = Recovery::by_passphrase(self.device("new-phone"), &attempt(&words).await?)?;
        let (phone, _) = recovery.open(options).await?;
        let bytes = self.compare(&phone)?;
        let text = format!(
            "all devices are lost: a guess fails, and six words with their handle bring all {bytes} bytes to a new phone"
        );
        Ok(Shown::new((), text, json!({ "bytes": bytes })))
    }
}
