//! Commands that replace the rows of all users, while the replicas keep running. All can be repeated.

use std::{cell::RefCell, collections::HashMap};

use anyhow::{Context, Result, bail, ensure};
use client::{ClientError, Refusal};

use crate::{database::User, wallets::Wallets};

/// Stores the row that `change` returns for each user, as a new revision. Replicas then load that wallet again.
pub(crate) async fn for_all(
    wallets: &Wallets,
    change: impl AsyncFn(&Wallets, User) -> Result<Option<User>>,
) -> Result<()> {
    let (mut name, mut failures) = (String::new(), 0);
    while let Some(next) = wallets.database.next_name(&name).await? {
        name = next;
        let replace = async {
            let user = wallets.database.get(&name).await?.context("the row was deleted")?;
            if let Some(mut user) = change(wallets, user).await? {
                user.revision += 1;
                ensure!(wallets.database.replace(&user).await?, "the row has changed meanwhile");
            }
            Ok(())
        };
        if let Err(error) = replace.await {
            eprintln!("{name:?}: {error:#}");
            failures += 1;
        }
    }
    ensure!(failures == 0, "{failures} users are left; remove the cause, and run this again");
    Ok(())
}

/// Binds each state to the user in whose row it stands, unless two rows have the same wallet. Needs no cluster.
pub(crate) async fn bind_states(wallets: &Wallets) -> Result<()> {
    let owners = RefCell::new(HashMap::new());
    for_all(wallets, async |_, user| {
        if let Some(other) = owners.borrow_mut().insert(user.state.wallet(), user.name) {
            bail!("{other:?} has the same wallet; delete the row that is a copy");
        }
        Ok(None)
    })
    .await?;
    for_all(wallets, bind_state).await
}

async fn bind_state(wallets: &Wallets, user: User) -> Result<Option<User>> {
    let protection = wallets.keys.find(&user.key_id)?.protection();
    let state = user.state.bind(&protection, user.name.as_bytes())?;
    Ok(if user.state.is_bound() { None } else { Some(User { state, ..user }) })
}

/// Needs no cluster, so it also covers wallets that refuse the back end.
pub(crate) async fn rotate_key(wallets: &Wallets, user: User) -> Result<Option<User>> {
    let (old, new) = (wallets.keys.find(&user.key_id)?, wallets.keys.first());
    if old.id == new.id {
        return Ok(None);
    }
    let state = user.state.with_protection(&old.protection(), &new.protection())?;
    let encrypt = |code: &[u8]| new.encrypt_code(&user.name, &old.decrypt_code(&user.name, code)?);
    let code = user.code.as_deref().map(encrypt).transpose()?;
    Ok(Some(User { key_id: new.id.clone(), state, code, ..user }))
}

/// Also replaces the rows that the cluster agrees with, because a replica may have seen a head that it did not store.
pub(crate) async fn accept_restore(wallets: &Wallets, user: User) -> Result<Option<User>> {
    let protection = wallets.keys.find(&user.key_id)?.protection();
    let mut loaded = wallets.load(&user.name, &user.state, &protection).await;
    let is_lost = loaded.as_ref().is_err_and(|error| matches!(error.code(), "rollback" | "fork"));
    if is_lost {
        loaded = wallets.load(&user.name, &user.state.forget_head(&protection)?, &protection).await;
    }
    let state = match loaded {
        Err(error @ ClientError::Refused(Refusal::NotActive(_) | Refusal::Erased)) => {
            println!("{:?} skipped: {}", user.name, error.code());
            return Ok(None);
        }
        loaded => loaded?.save()?,
    };
    if is_lost {
        println!("{:?} lost changes: head {} is now {}", user.name, user.state.seq(), state.seq());
    }
    Ok(Some(User { state, ..user }))
}
