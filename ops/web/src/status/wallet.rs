//! The one wallet with which a node probes.
//!
//! Its keys are on disk before the cluster gets the wallet, and an interrupted creation sends the same commit again.
//! So neither a kill nor a lost response leaves a wallet behind. The wallet loads at any head, also after a restore.

use atomic_file::Access;
use client::{
    Class, Client, ClientError, CreateOptions, Protection, RecoveryCode, Refusal, SavedState,
    Secret, SharedWallet, Storage,
};
use std::{error::Error, fs, io::ErrorKind, path::Path};

/// The recovery code, a line feed and the saved state.
const KEYS: &str = "probe.wallet";
/// The profile of a creation that the cluster has not confirmed.
const CREATION: &str = "probe.creation";

pub(super) type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// Loads the node's wallet. Creates it with the `options` if the cluster has none for this node.
pub(super) async fn open(
    client: &Client,
    data_dir: &Path,
    options: impl Future<Output = Outcome<CreateOptions>>,
) -> Outcome<(SharedWallet, RecoveryCode)> {
    let (keys, creation) = (data_dir.join(KEYS), data_dir.join(CREATION));
    let mut loaded = load(client, &keys).await?;
    if loaded.is_none() {
        create(client, &keys, &creation, options.await?).await?;
        loaded = load(client, &keys).await?;
    }
    let loaded = loaded.ok_or("the cluster does not know the new wallet of the probes")?;
    let _ = fs::remove_dir_all(creation);
    Ok(loaded)
}

/// Returns `None` if the keys or their wallet are lost.
async fn load(client: &Client, keys: &Path) -> Outcome<Option<(SharedWallet, RecoveryCode)>> {
    let file = match fs::read(keys) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        file => Secret::new(file.map_err(|error| format!("read {}: {error}", keys.display()))?),
    };
    let Some((code, state)) = parse(file.expose()) else { return Ok(None) };
    match client.load(&state.without_head(), &Protection::FileMode).await {
        Err(ClientError::Refused(Refusal::NotActive(_) | Refusal::Erased)) => Ok(None),
        loaded => Ok(Some((loaded?, code))),
    }
}

fn parse(file: &[u8]) -> Option<(RecoveryCode, SavedState)> {
    let mut parts = file.splitn(2, |byte| *byte == b'\n');
    let code = RecoveryCode::parse(str::from_utf8(parts.next()?).ok()?).ok()?;
    Some((code, SavedState::parse(parts.next()?).ok()?))
}

async fn create(client: &Client, keys: &Path, creation: &Path, options: CreateOptions) -> Outcome {
    let new = client.new_wallet(Storage::Directory(creation.into()), options).await;
    if new.as_ref().is_err_and(|error| error.class() != Class::Unavailable) {
        // The profile is damaged, or has a wallet that the cluster has lost. The next round begins again.
        let _ = fs::remove_dir_all(creation);
    }
    let new = new?;
    let code = new.codes().and_then(|codes| codes.recovery.as_ref());
    let code = code.ok_or("the wallet has no recovery code")?.reveal();
    let file = Secret::new([code.as_str().as_bytes(), b"\n", new.save()?.as_bytes()].concat());
    atomic_file::replace(keys, file.expose(), Access::Private)
        .map_err(|error| format!("write {}: {error}", keys.display()))?;
    new.create().await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::{WalletId, testing::Cluster};

    async fn open_in(cluster: &Cluster, data_dir: &Path) -> Outcome<WalletId> {
        let options = async { Ok(CreateOptions::new("probe", Protection::FileMode)) };
        Ok(open(&cluster.client(), data_dir, options).await?.0.id())
    }

    #[tokio::test(start_paused = true)]
    async fn an_interrupted_creation_continues_with_the_same_wallet() {
        for is_stored in [false, true] {
            let (cluster, dir) = (Cluster::new(), tempfile::tempdir().unwrap());
            cluster.interrupt_next_commit(is_stored);
            open_in(&cluster, dir.path()).await.unwrap_err();
            let (_, begun) = parse(&fs::read(dir.path().join(KEYS)).unwrap()).unwrap();
            cluster.set_reachable(true);

            assert_eq!(open_in(&cluster, dir.path()).await.unwrap(), begun.wallet());
            assert!(!dir.path().join(CREATION).exists());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_lost_wallet_or_lost_keys_lead_to_a_new_wallet() {
        let (cluster, dir) = (Cluster::new(), tempfile::tempdir().unwrap());
        let first = open_in(&cluster, dir.path()).await.unwrap();
        cluster.set_reachable(false);
        open_in(&cluster, dir.path()).await.unwrap_err();
        cluster.set_reachable(true);
        assert_eq!(open_in(&cluster, dir.path()).await.unwrap(), first);

        let restored = Cluster::new();
        let second = open_in(&restored, dir.path()).await.unwrap();
        assert_ne!(second, first);
        fs::write(dir.path().join(KEYS), "damaged").unwrap();
        assert_ne!(open_in(&restored, dir.path()).await.unwrap(), second);
    }
}
