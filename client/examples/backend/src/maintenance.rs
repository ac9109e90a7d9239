//! Commands that run beside the instances. All can be repeated.

use std::{collections::HashMap, path::Path};

use anyhow::{Context, Result, bail, ensure};
use client::{RecoveryCode, Users, UsersError};

use crate::{database::Database, escrow};

/// Calls `change` with the name of each user.
pub(crate) async fn for_all(
    database: &Database,
    mut change: impl AsyncFnMut(&str) -> Result<()>,
) -> Result<()> {
    let (mut name, mut failures) = (String::new(), 0);
    while let Some(next) = database.next_name(&name).await? {
        name = next;
        if let Err(error) = change(&name).await {
            eprintln!("{name:?}: {error:#}");
            failures += 1;
        }
    }
    ensure!(failures == 0, "{failures} users are left; remove the cause, and run this again");
    Ok(())
}

/// Binds each state to the user in whose row it stands, unless two rows have the same wallet.
pub(crate) async fn bind_states(users: &Users, database: &Database) -> Result<()> {
    let mut owners = HashMap::new();
    for_all(database, async |name| {
        match owners.insert(database.wallet_of(name).await?, name.to_owned()) {
            Some(other) => bail!("{other:?} has the same wallet; delete the row that is a copy"),
            None => Ok(()),
        }
    })
    .await?;
    for_all(database, async |name| Ok(users.bind(name).await?)).await
}

pub(crate) async fn accept_restore(users: &Users, name: &str) -> Result<()> {
    match users.accept_restore(name).await {
        Ok(None) | Err(UsersError::NoSuchUser) => {}
        Ok(Some(lost)) => {
            println!("{name:?} lost changes: head {} is now {}", lost.stored, lost.accepted)
        }
        Err(error) if matches!(error.code(), "member_inactive" | "erased") => {
            println!("{name:?} skipped: {}", error.code())
        }
        Err(error) => bail!(error),
    }
    Ok(())
}

/// Prints the certificate of the erasure. The row goes last.
pub(crate) async fn erase(
    users: &Users,
    database: &Database,
    name: &str,
    escrow_key: Option<&Path>,
) -> Result<()> {
    let row = database.get(name).await?.context("no user has this name")?;
    match users.erase(name, None).await {
        // The wallet of a draft has no record, and may not exist.
        Err(_) if !row.is_created => {}
        Err(error) if error.code() == "usage" && row.code.is_none() => {
            let code = database.escrowed_code(&database.wallet_of(name).await?).await?;
            let code = code.context("the escrow lacks its code; let the owner or support staff erase it, and run this again")?;
            let key =
                escrow_key.context("its recovery code is in the escrow; give --escrow-key")?;
            let code = RecoveryCode::parse(&escrow::decrypt(key, name, &code)?)?;
            print!("{}", users.erase(name, Some(&code)).await?);
        }
        certificate => print!("{}", certificate?),
    }
    ensure!(database.delete(name, &row).await?, "the row has changed meanwhile; run this again");
    Ok(())
}
