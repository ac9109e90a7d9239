//! Erases the wallet of a user who has left. The row goes last, so an interrupted erasure can be repeated.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use client::RecoveryCode;

use crate::{database::User, escrow, wallets::Wallets};

/// Prints the certificate of the erasure.
pub(crate) async fn erase(wallets: &Wallets, name: &str, escrow_key: Option<&Path>) -> Result<()> {
    let user = wallets.database.get(name).await?.context("no user has this name")?;
    // The wallet of a draft has no record, and may not exist.
    if user.is_created {
        let id = user.state.wallet();
        let certificate = match wallets.cluster.erasure_certificate(id).await {
            Err(error) if error.code() == "not_found" => {
                erase_wallet(wallets, &user, escrow_key)
                    .await
                    .context(format!("erase wallet {id}"))?;
                wallets.cluster.erasure_certificate(id).await?
            }
            certificate => certificate?,
        };
        print!("{certificate}");
    }
    ensure!(wallets.database.delete(&user).await?, "the row has changed meanwhile; run this again");
    Ok(())
}

async fn erase_wallet(wallets: &Wallets, user: &User, escrow_key: Option<&Path>) -> Result<()> {
    let key = wallets.keys.find(&user.key_id)?;
    let code = match &user.code {
        Some(code) => key.decrypt_code(&user.name, code)?,
        None => {
            let code = wallets.database.escrowed_code(user).await?.context(
                "the escrow lacks its recovery code; let the owner or the cluster's support staff \
                 erase it, and run this again",
            )?;
            let file =
                escrow_key.context("its recovery code is in the escrow; give --escrow-key")?;
            escrow::decrypt(file, &user.name, &code)?
        }
    };
    let wallet = wallets.load(&user.name, &user.state, &key.protection()).await?;
    Ok(wallet.erase(&RecoveryCode::parse(&code)?).await?)
}
