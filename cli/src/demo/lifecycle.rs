//! The life of a credential in a second wallet: it is received, presented, updated by its issuer, and recovered.

use super::{cluster::Demo, stage::Shown};
use crate::{
    failure::Failure,
    trial::{self, Trial},
};
use client::{
    Access, Holder, HolderOptions, Keep, ReceiveOptions, RecoveryCode, SharedWallet, Update,
};
use futures::StreamExt;
use issuer::OfferOptions;
use net::outbound;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use verifier::Running;

/// Deadline for a call of the verifier, and for an update to reach both devices.
const PATIENCE: Duration = Duration::from_secs(60);
const NEW_NAME: &str = "Gabler";

/// A verifier, and the devices of a holder.
pub(super) struct Parties {
    verifier: Running,
    code: RecoveryCode,
    phone: SharedWallet,
    tablet: SharedWallet,
}

impl Demo {
    pub(super) async fn receive_on_phone(&self) -> Result<Shown<Parties>, Failure> {
        let verifier = self.trial.start_verifier(&self.issuer_files()).await?;
        let (phone, code) = self.create("four").await?;
        let (tablet, _) = self.recover("five", &code, Keep::All).await?;
        let parties = Parties { verifier, code, phone, tablet };

        let holder = parties.holder(&parties.phone)?;
        let offer = holder.offer(&self.trial.issuer.offer(OfferOptions::default())).await?;
        let access = Access::PreAuthorized { transaction_code: None };
        let received = holder.receive(&offer, access, &ReceiveOptions::default()).await?;
        let copies: usize = received.iter().map(|credential| credential.copies).sum();
        let text = format!(
            "in a new wallet, the phone receives {copies} copies of a specimen identity over OpenID4VCI"
        );
        Ok(Shown::new(parties, text, json!({ "copies": copies })))
    }

    pub(super) async fn present_from_tablet(
        &self,
        parties: &Parties,
    ) -> Result<Shown<()>, Failure> {
        parties.tablet.pull().await?;
        let claims = parties.present(&self.trial, &parties.tablet, "Mustermann").await?;
        let text =
            format!("the tablet presents it over OpenID4VP, and the verifier accepts {claims}");
        Ok(Shown::new((), text, json!({ "claims": claims })))
    }

    pub(super) async fn update_on_both(&self, parties: &Parties) -> Result<Shown<()>, Failure> {
        let (began, claims) = (Instant::now(), json!({ "family_name": NEW_NAME }));
        let holder = OfferOptions::default().holder;
        let update =
            async { self.trial.issuer.update(&holder, claims).await.map_err(Failure::unavailable) };
        let all = async {
            tokio::try_join!(
                parties.renewal(&parties.phone),
                parties.renewal(&parties.tablet),
                update
            )
        };
        let late = |_| Failure::unavailable("the update has not reached both devices");
        tokio::time::timeout(PATIENCE, all).await.map_err(late)??;
        let (took_ms, refreshes) =
            (began.elapsed().as_millis(), self.trial.issuer.counters().refreshes);
        if refreshes != 1 {
            return Err(Failure::integrity(format!("the devices renewed {refreshes} times")));
        }
        let text = format!(
            "the issuer changes the family name; one device renews, and after {took_ms} ms both have it"
        );
        Ok(Shown::new((), text, json!({ "update_ms": took_ms })))
    }

    pub(super) async fn present_from_new_phone(
        &self,
        parties: Parties,
    ) -> Result<Shown<()>, Failure> {
        let (phone, _) = self.recover("six", &parties.code, Keep::None).await?;
        let claims = parties.present(&self.trial, &phone, NEW_NAME).await?;
        let text = format!(
            "a new phone presents with the recovery code alone, and the verifier accepts {claims}"
        );
        Ok(Shown::new((), text, json!({ "claims": claims })))
    }
}

impl Parties {
    fn holder(&self, device: &SharedWallet) -> Result<Holder, Failure> {
        let edge = Some(self.verifier.url().to_owned());
        Ok(device.holder(HolderOptions { edge, ..HolderOptions::default() })?)
    }

    /// Watches until a device has a credential with another family name.
    async fn renewal(&self, device: &SharedWallet) -> Result<(), Failure> {
        let mut updates = Box::pin(self.holder(device)?.updates());
        while let Some(update) = updates.next().await {
            if matches!(update?, Update::Renewed { changed_claims, .. } if changed_claims == ["family_name"])
            {
                return Ok(());
            }
        }
        Err(Failure::unavailable("the updates of a device have ended"))
    }

    /// Presents the holder's name, and returns the claims that the verifier has accepted.
    async fn present(
        &self,
        trial: &Trial,
        device: &SharedWallet,
        family_name: &str,
    ) -> Result<Value, Failure> {
        let url = format!("{}/v1/verifications", self.verifier.url());
        let http = outbound::client(Some(b""), PATIENCE).map_err(Failure::unavailable)?;
        let call = async |request| -> Result<Value, Failure> {
            let answer = outbound::send(request).await.map_err(Failure::unavailable)?;
            serde_json::from_slice(&answer.body).map_err(Failure::unavailable)
        };
        let create = http.post(&url).header("content-type", "application/json");
        let created =
            call(create.bearer_auth(&trial.token).body(trial::query().to_string())).await?;
        let [id, link] = ["id", "link"].map(|name| created[name].as_str().unwrap_or_default());
        let holder = self.holder(device)?;
        holder.present(holder.request(link).await?).await?;
        let result =
            call(http.get(format!("{url}/{id}?wait=30")).bearer_auth(&trial.token)).await?;
        // Only a valid result has claims.
        match &result["credentials"][0]["claims"] {
            claims if claims["family_name"] == family_name => Ok(claims.clone()),
            _ => Err(Failure::integrity(format!("the verifier answered {}", result["message"]))),
        }
    }
}
