//! Scripts about wallets, all in one group.
//!
//! ```text
//! create W by=DEVICE [code=NAME] [revoker=NAME] [elsewhere]     pushes the first head
//! push W by=MEMBER [on=SEQ] [write=a,b:SIZE] [remove=a,b] [add=DEVICE] [code=NAME] [revoke=MEMBER]
//!      [rotate] [erase] [head=MEMBER] [between=NAME,...] [as=NAME] [times=N]
//!          another member signs the head, heals the heads of unsent pushes, names the push, repeats it N times
//!      [unsent]                                                  builds and keeps the push without applying it
//! repeat NAME [tampered] [later]                     applies the push of that name again
//! show W | changes W since=SEQ | heads W | trail W | locate MEMBER
//! policy KEY=VALUE... | restart | snapshot
//! ```

use std::collections::BTreeMap;

use store::command::{Push, SystemCommand};
use store::engine::memory::Crash;
use store::read::Changes;
use store::{Policy, Reply};
use test_wallet::{Draft, Edit, locator, member, record};
use types::ids::{HeadHash, RecordId, Slot, WalletId};
use types::member::{Member, MemberKind};

use super::{Line, join, show};
use crate::support::replica::{GROUP, Replica};

pub(super) struct Wallets {
    replica: Replica,
    /// The states of every wallet, oldest first.
    drafts: BTreeMap<String, Vec<Draft>>,
    pushes: BTreeMap<String, Push>,
    members: BTreeMap<String, Member>,
    /// The names of heads, wallets and records in the script.
    heads: BTreeMap<HeadHash, String>,
    wallets: BTreeMap<WalletId, String>,
    records: BTreeMap<RecordId, String>,
    clock_ms: u64,
}

impl Wallets {
    pub(super) fn new() -> Self {
        Wallets {
            replica: Replica::bootstrapped(GROUP, Policy::FLOOR),
            drafts: BTreeMap::new(),
            pushes: BTreeMap::new(),
            members: BTreeMap::new(),
            heads: BTreeMap::new(),
            wallets: BTreeMap::new(),
            records: BTreeMap::new(),
            clock_ms: 0,
        }
    }

    pub(super) fn run(&mut self, line: &Line<'_>) -> String {
        match line.verb {
            "create" => self.create(line),
            "push" => {
                let times = line.number("times").unwrap_or(1);
                (0..times).map(|_| self.push(line)).last().unwrap()
            }
            "repeat" => {
                let mut push = self.pushes[line.first()].clone();
                if line.has("tampered") {
                    push.content = [0; 32];
                }
                if line.has("later") {
                    push.time_ms += 86_400_000;
                }
                self.apply(push)
            }
            "policy" => {
                let reply = self.replica.admin(SystemCommand::SetPolicy(self.policy(line)));
                self.reply(&reply)
            }
            "restart" => {
                self.replica.restart(Crash::Power);
                self.replica.check();
                "restarted".into()
            }
            "snapshot" => {
                let mut other = Replica::in_memory(GROUP);
                other.install(&self.replica);
                other.check();
                self.replica = other;
                "installed".into()
            }
            _ => self.read(line).trim_end().to_owned(),
        }
    }

    fn member(&mut self, kind: MemberKind, name: Option<&str>) -> Option<Member> {
        let name = name?;
        Some(*self.members.entry(name.to_owned()).or_insert_with(|| member(kind, name)))
    }

    fn create(&mut self, line: &Line<'_>) -> String {
        let name = line.first().to_owned();
        let kinds = [
            (MemberKind::Device, "by"),
            (MemberKind::RecoveryCode, "code"),
            (MemberKind::Revoker, "revoker"),
        ];
        let members = kinds.into_iter().filter_map(|(kind, key)| self.member(kind, line.get(key)));
        let members: Vec<_> = members.collect();
        let draft = if line.has("elsewhere") {
            let mut drafts = (0..).map(|n| Draft::new(&format!("{name} {n}"), 0, members.clone()));
            drafts.find(|draft| Slot::of(&draft.wallet).get() >= Slot::COUNT / 2).unwrap()
        } else {
            Draft::in_group_from(self.drafts.len() * 100, members)
        };
        self.wallets.insert(draft.wallet, name.clone());
        self.drafts.insert(name, vec![draft]);
        self.push(line)
    }

    fn push(&mut self, line: &Line<'_>) -> String {
        self.clock_ms += 10_000;
        let name = line.first();
        let edits = self.edits(line);
        let by = self.members[line.get("by").unwrap()];
        let head_by = line.get("head").map_or(by, |name| self.members[name]);
        let between = line.list("between").into_iter().map(|name| self.pushes[name].request());
        let drafts = &self.drafts[name];
        let draft = match line.number("on") {
            Some(seq) => drafts.iter().find(|draft| draft.seq() == seq).unwrap(),
            None => drafts.last().unwrap(),
        };
        let between: Vec<_> = between.collect();
        let (push, next) = draft.heal(&by, &head_by, &edits, &between, self.clock_ms);
        let label = line.get("as").map_or_else(|| format!("{name}{}", next.seq()), str::to_owned);
        self.heads.entry(push.request()).or_insert_with(|| label.clone());
        self.pushes.insert(label, push.clone());
        let reply = if line.has("unsent") { "made".into() } else { self.apply(push) };
        if reply.starts_with("pushed") || (line.has("unsent") && line.verb == "create") {
            self.drafts.get_mut(name).unwrap().push(next);
        }
        reply
    }

    fn edits(&mut self, line: &Line<'_>) -> Vec<Edit> {
        let mut edits = Vec::new();
        for write in line.list("write") {
            let (name, size) = write.split_once(':').unwrap_or((write, "10"));
            self.records.insert(record(name), name.to_owned());
            edits.push(Edit::Write(record(name), vec![b'x'; size.parse().unwrap()]));
        }
        edits.extend(line.list("remove").iter().map(|name| Edit::Remove(record(name))));
        if line.verb == "push" {
            edits.extend(self.member(MemberKind::Device, line.get("add")).map(Edit::Add));
            edits.extend(self.member(MemberKind::RecoveryCode, line.get("code")).map(Edit::Add));
        }
        edits.extend(line.get("revoke").map(|name| Edit::Revoke(self.members[name].id())));
        edits.extend(line.has("rotate").then_some(Edit::Rotate));
        edits.extend(line.has("erase").then_some(Edit::Erase));
        edits
    }

    fn apply(&mut self, push: Push) -> String {
        let reply = self.replica.push(push);
        self.reply(&reply)
    }

    fn reply(&self, reply: &Reply) -> String {
        show(reply, |hash| self.heads[hash].clone())
    }

    fn policy(&self, line: &Line<'_>) -> Policy {
        let value = |key: &str, now: u32| line.number(key).map_or(now, |value| value as u32);
        let now = self.replica.reader().policy().unwrap();
        Policy {
            wallet_bytes: line.number("wallet_bytes").unwrap_or(now.wallet_bytes),
            wallet_records: value("wallet_records", now.wallet_records),
            wallet_links: value("wallet_links", now.wallet_links),
            locator_wallets: value("locator_wallets", now.locator_wallets),
            receipts: value("receipts", now.receipts),
            ..now
        }
    }

    fn read(&self, line: &Line<'_>) -> String {
        let reader = self.replica.reader();
        if line.verb == "locate" {
            let wallets = reader.locator(locator(line.first())).unwrap();
            return format!("wallets: {}", join(wallets.iter().map(|id| &self.wallets[id]), " "));
        }
        let wallet = self.drafts[line.first()][0].wallet;
        let names = |ids: Vec<RecordId>| {
            let mut names: Vec<_> = ids.iter().map(|id| &self.records[id]).collect();
            names.sort_unstable();
            join(names, " ")
        };
        match line.verb {
            "show" => {
                let Some(stored) = reader.stored(wallet).unwrap() else {
                    return "no such wallet".into();
                };
                let entries = stored.entries.iter();
                let mut records: Vec<_> = entries
                    .map(|entry| format!("{}v{}", self.records[&entry.id], entry.version))
                    .collect();
                records.sort();
                let (row, members) = (&stored.row, &stored.membership);
                format!(
                    "head={} links={} generation={} members={} records={} bytes={} {}",
                    self.heads[&row.head.hash()],
                    members.links(),
                    members.generation(),
                    members.active_members().count(),
                    row.records,
                    row.bytes,
                    records.join(" "),
                )
            }
            "changes" => {
                match reader.changes_since(wallet, line.number("since").unwrap()).unwrap() {
                    Changes::Since { changed, removed } => {
                        let changed = changed.iter().map(|entry| entry.id).collect();
                        format!("changed: {} | removed: {}.", names(changed), names(removed))
                    }
                    Changes::All(entries) => {
                        let all = entries.iter().map(|entry| entry.id).collect();
                        format!("all: {}", names(all))
                    }
                }
            }
            "heads" => {
                let hashes = reader.head_hashes(wallet, 1, u64::MAX).unwrap();
                join(hashes.iter().map(|hash| &self.heads[hash]), " ")
            }
            "trail" => {
                let heads = reader.trail(wallet).unwrap();
                format!("trail: {}", join(heads.iter().map(|head| &self.heads[&head.hash()]), " "))
            }
            other => panic!("no such command: {other}"),
        }
    }
}
