//! The end of a run: wallets change after the last backup, the cluster is lost, and all return to its restore.
//!
//! The new cluster gets the newest backup, the journal and the key file of one node, and nothing else.

use super::{
    BACKUPS, JOURNAL, Lifecycle, Outcome, PATIENCE, lock,
    machine::Machine,
    owner::{Change, Device, Owner},
    require, until,
};
use crate::{
    cluster::{HarnessError, TestCluster},
    history::{Client, Open},
    operator::Operator,
    setup::cluster_options,
    workload::{HEALED, of_client, recover, recover_options},
};
use client::{
    ClientError, Keep, PassphraseAccess, Record, Recovery, Settings, SharedWallet, Storage,
};
use ops::{
    backup::{self, Journal},
    cluster::Cluster,
};
use serde_json::{Map, Value, json};
use std::fs;
use tokio::task::JoinSet;

/// Number of owners that return at one time.
const PARALLEL: usize = 4;

/// What an owner does first after the restore.
#[derive(Clone, Copy, PartialEq, Eq)]
enum First {
    /// Recovers with the code. The devices then have to merge what the backup lacks.
    Recover,
    Heal,
}

/// The changes after the last backup, each for one wallet. The last two wallets are younger than the backup.
const LAST_CHANGES: [(&[Change], First); 7] = {
    use Change::{Add, Erase, Lose, LoseAll, Passphrase, Push};
    [
        (&[Push, Add, Lose, Push], First::Recover),
        (&[Push, Lose, Add, Passphrase, Push], First::Heal),
        (&[Push, Erase], First::Recover),
        (&[Passphrase, LoseAll, Push], First::Recover),
        // Random devices push, so they end with different lost values of a record.
        (&[Add, Add, Push, Push, Push, Push, Push, Push], First::Recover),
        (&[Push, Lose], First::Heal),
        (&[Push, Lose], First::Recover),
    ]
};
const IN_BACKUP: usize = LAST_CHANGES.len() - 2;

impl Lifecycle {
    /// Chooses the wallets that change after the last backup. Each gets a value that no earlier backup has.
    pub(super) async fn choose_owners(&self) -> Option<Vec<Owner>> {
        let mut chosen: Vec<Owner> = {
            // The first wallet stays as it is.
            let mut owners = lock(&self.owners);
            let first = 1.min(owners.len());
            owners.extract_if(first.., |owner| !owner.is_erased).take(IN_BACKUP).collect()
        };
        while chosen.len() < IN_BACKUP {
            chosen.push(Owner::create(self).await?);
        }
        for owner in &mut chosen {
            owner.change(self, Change::Push).await?;
        }
        Some(chosen)
    }

    pub(super) async fn change_after_backup(&self, chosen: &mut Vec<Owner>) -> Option<()> {
        while chosen.len() < LAST_CHANGES.len() {
            chosen.push(Owner::create(self).await?);
        }
        for (owner, (changes, _)) in chosen.iter_mut().zip(LAST_CHANGES) {
            for change in changes {
                owner.change(self, *change).await?;
            }
        }
        Some(())
    }

    /// Kills all nodes, and restores the archives into a new cluster of one node.
    pub(super) async fn lose_and_restore(
        &self,
        lost: &mut TestCluster,
        machine: Machine,
        restored: &mut Option<Cluster>,
    ) -> Outcome<Value> {
        let key = fs::read(machine.files.dir.join("epoch.key"))?;
        drop(machine);
        let all: Vec<usize> = (0..lost.count()).collect();
        lost.take_down(&all, usize::MAX)?;

        let options = cluster_options(
            1,
            lost.wallet_groups,
            self.program.clone(),
            self.dir.join("restored"),
        )?;
        let new = restored.insert(Cluster::create(&options).map_err(HarnessError::from)?);
        fs::write(new.nodes()[0].dir.join("epoch.key"), key)?;
        new.start_node(0)?;
        new.wait_answering(0, PATIENCE).await?;
        new.bootstrap(options.wallet_groups, 0, true).await?;
        new.wait_settled(PATIENCE).await?;
        let is_ready = async || {
            let has_level = new.status(0).await?.format_level > 1;
            require(has_level, "the new cluster stays at its first format level")
        };
        until(is_ready).await?;

        let (archive, journal) = (self.archive(BACKUPS)?, Journal::In(self.archive(JOURNAL)?));
        let (trust, node) = (self.trust()?, ("n1".to_owned(), new.nodes()[0].endpoint.clone()));
        let nodes = Operator::new(&new.operator(), [node])?.nodes();
        let newest = backup::find(&archive, &trust, None).await?;
        let report = backup::restore(
            &archive,
            &newest,
            backup::Part::WHOLE,
            &journal,
            &trust,
            &nodes,
            &|_| (),
        )
        .await?;
        let layers = self.longest_chain_with_deletions(&newest.manifest, |group| &group.layers)?;
        Ok(json!({"backup": newest.name, "wallets": report.wallets, "layers": layers}))
    }

    /// Lets the owners of all wallets, and the holders of all lost devices, use the restored cluster.
    pub(super) async fn return_to(&self, mut restored: Cluster, chosen: Vec<Owner>) -> Option<()> {
        let ca_pem = fs::read_to_string(restored.ca()).ok()?;
        let settings = Settings { endpoints: restored.endpoints(), ca_pem };
        let others = std::mem::take(&mut *lock(&self.owners));
        let others = others.into_iter().zip([First::Recover, First::Heal].into_iter().cycle());
        let chosen = chosen.into_iter().zip(LAST_CHANGES.map(|(_, first)| first));
        let mut returning = JoinSet::new();
        for (owner, first) in chosen.chain(others) {
            if returning.len() == PARALLEL {
                returning.join_next().await;
            }
            let (client, settings) = (self.context.client(), settings.clone());
            returning.spawn(Return { owner, client, settings }.run(first));
        }
        // The checker misses the operations of a task that has panicked.
        while returning.join_next().await.is_some() {}
        restored.kill_all().ok()?;
        // Its files go with those of the lost cluster.
        restored.keep();
        Some(())
    }
}

/// An owner at the restored cluster.
struct Return {
    owner: Owner,
    client: Client,
    settings: Settings,
}

impl Return {
    async fn run(mut self, first: First) {
        if self.owner.is_erased {
            self.owner.lost.append(&mut self.owner.devices);
        }
        // First, because the owner's next commit would lock them out again.
        for Device { name, wallet } in &self.owner.lost {
            let open = self.client.invoke("intrude", &self.owner.key, json!({"device": name}));
            let served = intrude(wallet, &self.settings, self.owner.is_erased).await;
            end(open, served.map(|by| json!({"device": name, "by": by})));
        }
        if first == First::Recover || self.owner.is_erased {
            self.recover("recover").await;
        }
        if self.owner.is_erased {
            return;
        }
        for Device { name, wallet } in &self.owner.devices {
            let open = self.client.invoke("heal", &self.owner.key, json!({"device": name}));
            let healed = heal(wallet, &self.settings, first == First::Recover).await;
            end(open, healed.map(|records| json!({"device": name, "records": records})));
        }
        self.recover("final").await;
        for (number, passphrase) in self.owner.passphrases.iter().enumerate() {
            let Some((handle, passphrase)) = passphrase else { continue };
            let value = json!({"passphrase": number});
            let open = self.client.invoke("unlock", &self.owner.key, value.clone());
            let unlock = async {
                let access =
                    PassphraseAccess::open(self.settings.clone(), handle, passphrase).await?;
                Recovery::by_passphrase(Storage::Memory, &access)?
                    .plan(&recover_options(Keep::All))
                    .await
            };
            end(open, unlock.await.map(|_| value).map_err(of_client));
        }
    }

    /// Opens the wallet on a new device. The answer has its records, and the known devices that are active.
    async fn recover(&mut self, op: &str) {
        let Owner { key, code, devices, lost, .. } = &self.owner;
        let open = self.client.invoke(op, key, Value::Null);
        let recovered = recover(self.settings.clone(), code, Keep::All).await;
        let state = recovered.and_then(|wallet| {
            let members = wallet.devices()?;
            let is_active = |device: &&Device| {
                members.iter().any(|member| member.active && member.id == device.wallet.device())
            };
            let active = devices.iter().chain(lost).filter(is_active);
            let active: Vec<&String> = active.map(|device| &device.name).collect();
            Ok(json!({"records": records(&wallet)?, "active": active}))
        });
        end(open, state);
    }
}

/// Tries all that a lost device can. Returns the way that has worked, or the refusal of a pull.
async fn intrude(
    wallet: &SharedWallet,
    settings: &Settings,
    is_erased: bool,
) -> Result<&'static str, ClientError> {
    wallet.reconnect(settings.clone())?;
    wallet.set_deadlines(HEALED)?;
    // The members of an erased wallet get a session, and learn of the erasure with it.
    if !is_erased && wallet.session().await.is_ok() {
        return Ok("session");
    }
    let refusal = match wallet.pull().await {
        // The device has got a state that is older than its own.
        Ok(_) | Err(ClientError::Integrity(_)) => return Ok("pull"),
        Err(refusal) => refusal,
    };
    if wallet.heal("", false).await.is_ok() {
        return Ok("heal");
    }
    let is_put = wallet.put(Record::new("opaque", "stolen", "of a thief")).await.is_ok();
    if is_put && wallet.push().await.is_ok() { Ok("push") } else { Err(refusal) }
}

/// Returns what the cluster has lost. The result has the records of the device afterwards.
async fn heal(
    wallet: &SharedWallet,
    settings: &Settings,
    merges: bool,
) -> Result<Value, ClientError> {
    wallet.reconnect(settings.clone())?;
    wallet.set_deadlines(HEALED)?;
    wallet.heal("", merges).await?;
    wallet.push().await?;
    records(wallet)
}

/// The current value of each record.
fn records(wallet: &SharedWallet) -> Result<Value, ClientError> {
    let records = wallet.list()?.into_iter().filter_map(|info| info.record);
    let value = |record: &Record| String::from_utf8_lossy(&record.body).into_owned().into();
    Ok(records.map(|record| (record.name.clone(), value(&record))).collect::<Map<_, _>>().into())
}

/// Ends an operation whose refusal the model of the wallet judges.
fn end(open: Open<'_>, answer: Result<Value, ClientError>) {
    match answer {
        Ok(value) => open.ok(value),
        Err(error @ ClientError::Refused(_)) => open.refused(error),
        Err(error) => open.fail(error),
    }
}
