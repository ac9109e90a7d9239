//! Creates the wallet of a user, exactly once for any number of requests and crashes.
//!
//! The keys and the encrypted recovery code go into the database first, as a draft. Then the cluster gets the wallet,
//! and the draft is confirmed. A request that finds a draft confirms it if its wallet exists, and replaces it otherwise.
//! No caller sees the code of a draft or writes to its wallet, so a replaced draft loses nothing.

use anyhow::Context;
use axum::http::StatusCode;
use client::{ClientError, CreateOptions, RecoveryCode, Refusal, Storage, Unavailable};

use crate::{database::User, failure::Failure, wallets::Wallets};

const ATTEMPTS: usize = 8;

/// Returns the user's row, and whether this call has created the wallet.
pub(crate) async fn create(
    wallets: &Wallets,
    name: &str,
    registration_token: &str,
) -> Result<(User, bool), Failure> {
    for _ in 0..ATTEMPTS {
        let revision = match wallets.database.get(name).await? {
            Some(user) if user.is_created => return Ok((user, false)),
            Some(draft) if has_arrived(wallets, &draft).await? => {
                wallets.database.advance(&draft, &draft.state).await.map_err(Failure::unknown)?;
                continue;
            }
            Some(draft) => draft.revision + 1,
            None => first_revision()?,
        };
        if let Some(user) = try_create(wallets, name, revision, registration_token).await? {
            return Ok((user, true));
        }
    }
    let message = "other requests are creating this wallet; try again";
    Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, "contended", message))
}

/// Random, so that a late update for an erased wallet does not fit the user's next one.
fn first_revision() -> anyhow::Result<i64> {
    let mut bytes = [0; 4];
    aws_lc_rs::rand::fill(&mut bytes).ok().context("draw a random number")?;
    Ok(u32::from_be_bytes(bytes).into())
}

async fn has_arrived(wallets: &Wallets, draft: &User) -> Result<bool, Failure> {
    // Maintenance skips drafts, so one that is confirmed later must be bound and have the first key.
    let key = wallets.keys.first();
    if draft.key_id != key.id || !draft.state.is_bound() {
        return Ok(false);
    }
    match wallets.load(&draft.name, &draft.state, &key.protection()).await {
        Ok(_) => Ok(true),
        Err(ClientError::Refused(Refusal::NotActive(_))) => Ok(false),
        Err(error) => Err(Failure::of_state(error)),
    }
}

/// Returns `None` if another request has changed the row.
async fn try_create(
    wallets: &Wallets,
    name: &str,
    revision: i64,
    registration_token: &str,
) -> Result<Option<User>, Failure> {
    let key = wallets.keys.first();
    let mut options = CreateOptions::new("back end", key.protection());
    options.registration_token = registration_token.to_owned();
    let new = wallets.cluster.new_wallet(Storage::Memory, options).await?;
    let code = new.codes().and_then(|codes| codes.recovery.as_ref());
    let code = code.context("the new wallet has no recovery code")?.reveal();
    let draft = User {
        name: name.to_owned(),
        revision,
        is_created: false,
        key_id: key.id.clone(),
        state: new.save_for(name.as_bytes())?,
        code: Some(key.encrypt_code(name, code.as_str())?),
    };
    if !wallets.database.put(&draft).await? {
        return Ok(None);
    }

    let wallet = new.create().await.map_err(|error| match error {
        ClientError::Unavailable(Unavailable::Unknown { .. }) => Failure::unknown(error),
        error => error.into(),
    })?;
    if wallets.database.advance(&draft, &draft.state).await.map_err(Failure::unknown)? {
        return Ok(Some(draft));
    }

    // The row may also have changed after another request confirmed this very wallet.
    if wallets.database.get(name).await?.is_some_and(|user| user.state.wallet() != wallet.id()) {
        let code = RecoveryCode::parse(code.as_str()).context("read the recovery code")?;
        if let Err(error) = wallet.erase(&code).await {
            eprintln!("unused wallet {} not erased: {error}", wallet.id());
        }
    }
    Ok(None)
}
