//! A new phone: from entering the recovery code until the verifier has accepted a presentation.
//!
//! The cluster has three nodes and default settings. The wallet has one batch from an issuer. The phone starts without a
//! connection and keeps its wallet on disk. The verifier's request is signed, and the response is encrypted.

use super::{specimen::query, verifier::Verifier};
use crate::plan::Plan;
use anyhow::{Context, ensure};
use client::{
    Access, Client, CreateOptions, HolderOptions, Keep, Protection, ReceiveOptions, RecoverOptions,
    RecoveryCode, Storage,
};
use issuer::{Authority, Issuer, OfferOptions, Settings};
use ops::cluster::{Cluster, Scratch};
use serde_json::json;
use std::{path::Path, time::Instant};

/// Returns the time of each round, in milliseconds.
pub(super) async fn measure(
    program: &Path,
    authority: &Authority,
    plan: &Plan,
) -> anyhow::Result<Vec<f64>> {
    let scratch = Scratch::new("holdfast-bench")?;
    let options = plan.cluster(program, &scratch)?;
    let cluster = Cluster::start(&options).await?;
    let client = || {
        anyhow::Ok(Client::builder().endpoints(cluster.endpoints()).ca_file(cluster.ca())?.build()?)
    };
    let (issuer, _server) = Issuer::start(0, authority, Settings::default()).await?;
    let verifier = Verifier::start(program, authority, issuer.url()).await?;

    let mut times_ms = Vec::new();
    for round in 0..plan.rounds {
        let code = old_phone(&client()?, &issuer).await?;
        let body = json!({ "dcql_query": query() });
        let asked = verifier.call(0, "/v1/verifications", Some(&body)).await?;
        let text = |name: &str| asked[name].as_str().context("read the verification");
        let storage = Storage::Directory(scratch.path().join(format!("phone-{round}")));
        let options = RecoverOptions {
            device_name: "new phone".to_owned(),
            protection: Protection::FileMode,
            keep: Keep::None,
            wallet: None,
        };

        let began = Instant::now();
        let (wallet, _) = client()?.recovery(storage, &code).run(options).await?;
        let holder = wallet.into_shared().holder(HolderOptions::default())?;
        holder.present(holder.request(text("link")?).await?).await?;
        let result = format!("/v1/verifications/{}?wait=60", text("id")?);
        let verdict = verifier.call(0, &result, None).await?;
        ensure!(verdict["result"] == "valid", "the presentation failed: {}", verdict["message"]);
        times_ms.push(began.elapsed().as_secs_f64() * 1e3);
    }
    Ok(times_ms)
}

/// Creates a wallet with a credential, and returns its recovery code.
async fn old_phone(client: &Client, issuer: &Issuer) -> anyhow::Result<RecoveryCode> {
    let options = CreateOptions::new("old phone", Protection::FileMode);
    let new = client.new_wallet(Storage::Memory, options).await?;
    let code = new.codes().and_then(|codes| codes.recovery.as_ref()).context("get the code")?;
    let code = RecoveryCode::parse(code.reveal().as_str())?;
    let wallet = new.create().await?;
    let holder = wallet.holder(HolderOptions::default())?;
    let offer = holder.offer(&issuer.offer(OfferOptions::default())).await?;
    let access = Access::PreAuthorized { transaction_code: None };
    holder.receive(&offer, access, &ReceiveOptions::default()).await?;
    wallet.push().await?;
    Ok(code)
}
