//! Commands that replace the rows of all users, while the replicas keep running. Both can be repeated.

use anyhow::{Context, Result, ensure};
use client::ClientError;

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
                ensure!(wallets.database.put(&user).await?, "the row has changed meanwhile");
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

pub(crate) async fn rotate_key(wallets: &Wallets, user: User) -> Result<Option<User>> {
    let (old, new) = (wallets.keys.find(&user.key_id)?, wallets.keys.first());
    if old.id == new.id {
        return Ok(None);
    }
    let wallet = wallets.cluster.load(&user.state, &old.protection()).await?;
    wallet.offline(|wallet| wallet.set_protection(&new.protection()))?;
    let encrypt = |code: &[u8]| new.encrypt_code(&user.name, &old.decrypt_code(&user.name, code)?);
    let code = user.code.as_deref().map(encrypt).transpose()?;
    Ok(Some(User { key_id: new.id.clone(), state: wallet.save()?, code, ..user }))
}

/// Also replaces the rows that the cluster agrees with, because a replica may have seen a head that it did not store.
pub(crate) async fn accept_restore(wallets: &Wallets, user: User) -> Result<Option<User>> {
    let protection = wallets.keys.find(&user.key_id)?.protection();
    let is_lost = |error: &ClientError| matches!(error.code(), "rollback" | "fork");
    let state = match wallets.cluster.load(&user.state, &protection).await {
        Err(error) if is_lost(&error) => {
            let state =
                wallets.cluster.load(&user.state.without_head(), &protection).await?.save()?;
            println!(
                "{:?} lost changes: head {} is now {}",
                user.name,
                user.state.seq(),
                state.seq()
            );
            state
        }
        loaded => loaded?.save()?,
    };
    Ok(Some(User { state, ..user }))
}
