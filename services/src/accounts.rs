//! Binds wallets to accounts at an identity provider, for owners who have lost all devices.
//!
//! The owner's recovery code adds a revoker to the wallet, and the cluster keeps that revoker's code. A revoker
//! decrypts nothing and adds no device. Its code never leaves the cluster, so the provider gets no key. The binding
//! holds while the revoker is an active member, which every device can see.
//!
//! The wallets of an account are an encrypted register, found by the blinded subject.

use std::sync::Arc;

use crypto::{MemberKeys, RevokerCode, sign_head, sign_link};
use proto::peer::RevokeTask;
use proto::peer::task_request::Task;
use proto::v1::{BindRequest, BoundWallet, BoundWallets, Invitation, RevokeDevicesRequest};
use rand::RngExt;
use store::formats::AUDIT_LEVEL;
use store::rows::Retention;
use types::{
    Commit, CommitRefused, Entries, Frontier, Head, HeadHash, Link, LinkPayload, MemberKind,
    MemberState, Membership, Rejection, Revoke, WalletId,
};

use crate::auth::Account;
use crate::context::{Context, check_owner};
use crate::error::{Code, Result, ServiceError};
use crate::invitations::Invitations;
use crate::keys::{Keys, bindings};
use crate::registers::{Loaded, Registers, register_id};
use crate::wallets::Wallets;
use crate::wallets::history::History;

const WALLETS_MAX: usize = 16;
const REGISTRATIONS_PER_HOUR: usize = 5;
const ACTOR: &str = "account";

struct Binding {
    code: RevokerCode,
    members: Membership,
}

impl Binding {
    fn to_message(&self) -> BoundWallet {
        let members = &self.members;
        let erased = self.members.erased();
        let devices = members
            .active_members()
            .filter(|state| !erased && state.member.kind() == MemberKind::Device);
        BoundWallet {
            wallet: members.wallet().as_bytes().to_vec().into(),
            devices: devices.map(|state| state.id.as_bytes().to_vec().into()).collect(),
            erased,
        }
    }
}

/// Acts on wallets for the owners of accounts.
pub struct Accounts {
    cx: Arc<Context>,
    keys: Arc<Keys>,
    registers: Arc<Registers>,
    invitations: Arc<Invitations>,
    history: Arc<History>,
    wallets: Arc<Wallets>,
}

impl Accounts {
    pub(crate) fn new(
        cx: Arc<Context>,
        keys: Arc<Keys>,
        registers: Arc<Registers>,
        invitations: Arc<Invitations>,
        history: Arc<History>,
        wallets: Arc<Wallets>,
    ) -> Self {
        Self { cx, keys, registers, invitations, history, wallets }
    }

    /// Issues an invitation to the owner of an account.
    pub async fn register(&self, account: &Account) -> Result<Invitation> {
        if !self.invitations.invites_accounts() {
            return Err(ServiceError::Refused(
                "an account is enough to create a wallet only with registration.mode = \"oidc\""
                    .into(),
            ));
        }
        let owner = self.blind(account).await?;
        self.registers
            .count(&owner, "registrations", &kms::rng().random(), REGISTRATIONS_PER_HOUR)
            .await?;
        self.invitations.invite(3600).await
    }

    async fn blind(&self, account: &Account) -> Result<[u8; 32]> {
        self.cx.node.require_level(AUDIT_LEVEL).await?;
        Ok(self.keys.root_key().await?.blind(&account.issuer, &account.subject))
    }

    /// The binding, if its revoker is active. A revoker code on paper is from the genesis, and must not allow erasure.
    async fn binding(&self, wallet: WalletId, code: RevokerCode) -> Result<Option<Binding>> {
        let id = code.member_keys().id();
        let members = self.cx.members_of(wallet).await?;
        Ok(members
            .filter(|members| members.active(&id).is_some_and(|revoker| revoker.added > 0))
            .map(|members| Binding { code, members }))
    }

    async fn bindings(&self, account: &Account) -> Result<(Loaded, Vec<Binding>)> {
        let stored =
            self.registers.load(register_id("account", &self.blind(account).await?)).await?;
        let mut bindings = Vec::new();
        for (wallet, code) in bindings::parse(&stored.value).ok_or(ServiceError::Broken)? {
            bindings.extend(self.binding(wallet, code).await?);
        }
        Ok((stored, bindings))
    }

    async fn bound(&self, account: &Account, wallet: &[u8]) -> Result<Binding> {
        let wallet = WalletId::parse(wallet)?;
        let (_, bindings) = self.bindings(account).await?;
        let found = bindings.into_iter().find(|binding| binding.members.wallet() == wallet);
        found.ok_or_else(|| {
            ServiceError::rejected(Code::OtherWallet, "this wallet is not bound to the account")
        })
    }

    /// Binds a wallet to an account.
    pub async fn bind(&self, account: &Account, request: &BindRequest) -> Result<BoundWallet> {
        let wallet = WalletId::parse(&request.wallet)?;
        let code = RevokerCode::parse(&request.revoker_code).map_err(|_| ServiceError::Denied)?;
        let new = self.binding(wallet, code).await?.ok_or(ServiceError::Denied)?;
        self.history.admit_note(wallet, ACTOR)?;
        self.history
            .note(wallet, ACTOR, kms::rng().random(), "bind the wallet to an account")
            .await?;
        loop {
            let (old, mut bindings) = self.bindings(account).await?;
            bindings
                .retain(|binding| binding.members.wallet() != wallet && !binding.members.erased());
            if bindings.len() >= WALLETS_MAX {
                return Err(ServiceError::Refused(format!(
                    "an account has at most {WALLETS_MAX} wallets; unbind or erase one"
                )));
            }
            let all = bindings.iter().chain([&new]);
            let value = bindings::encode(all.map(|of| (of.members.wallet(), &of.code)));
            if self.registers.swap(&old, value.expose(), Retention::Journaled).await? {
                return Ok(new.to_message());
            }
        }
    }

    /// Lists the wallets of an account.
    pub async fn list_bound(&self, account: &Account) -> Result<BoundWallets> {
        Ok(BoundWallets {
            wallets: self.bindings(account).await?.1.iter().map(Binding::to_message).collect(),
        })
    }

    /// Revokes the named devices of a bound wallet, or all of them.
    pub async fn revoke_bound(
        &self,
        account: &Account,
        request: RevokeDevicesRequest,
    ) -> Result<BoundWallet> {
        let binding = self.bound(account, &request.wallet).await?;
        let task = RevokeTask {
            revoker_code: binding.code.reveal().as_str().to_owned(),
            devices: request.devices,
        };
        let wallet = binding.members.wallet();
        let here = Box::pin(self.revoke_here(wallet, task.clone()));
        self.cx.at_wallet(wallet, ACTOR, Task::Revoke(task), here).await?;
        Ok(self.bound(account, &request.wallet).await?.to_message())
    }

    /// Erases a bound wallet.
    pub async fn erase_bound(&self, account: &Account, wallet: &[u8]) -> Result<BoundWallet> {
        let id = self.bound(account, wallet).await?.members.wallet();
        self.keys.erase(id, ACTOR, "erase the wallet").await?;
        Ok(BoundWallet { wallet: wallet.to_vec().into(), devices: Vec::new(), erased: true })
    }

    /// Signs and pushes the revocations. A thief's device may keep pushing, so a conflict builds them again.
    pub(crate) async fn revoke_here(&self, wallet: WalletId, task: RevokeTask) -> Result<()> {
        let revoker =
            RevokerCode::parse(&task.revoker_code).map_err(|_| ServiceError::Denied)?.member_keys();
        loop {
            let reader = self.cx.read(self.cx.led_group(&wallet).await?).await?;
            check_owner(&reader, &wallet)?;
            let mut members = reader.membership(wallet)?.ok_or(Rejection::NotFound)?;
            let is_device = |state: &&MemberState| state.member.kind() == MemberKind::Device;
            let devices = Vec::from_iter(members.members().iter().filter(is_device).cloned());
            let is_known = |id: &[u8]| devices.iter().any(|state| state.id.as_bytes() == id);
            if !task.devices.iter().all(|id| is_known(id)) {
                return Err(ServiceError::malformed("the wallet has no such device"));
            }
            let is_named = |state: &MemberState| {
                task.devices.is_empty()
                    || task.devices.iter().any(|id| state.id.as_bytes() == &id[..])
            };
            let suite = members.min_suite();
            let signer = revoker.id();
            let mut links = Vec::new();
            for device in devices.iter().filter(|state| state.is_active() && is_named(state)) {
                let n = members.links();
                let payload = LinkPayload::Revoke(Revoke { member: device.id, reason: 0 });
                let link = sign_link(
                    &mut kms::rng(),
                    &[&revoker],
                    &Link { suite, wallet, n, prev: members.last_link(), signer, payload },
                )?;
                members.admit(&link).map_err(|why| CommitRefused::Link { n, why })?;
                links.push(link);
            }
            if links.is_empty() {
                return Ok(());
            }
            // After a restore, the commit begins with the journal's links. The wallet may have no head then.
            let min = reader.min_membership(wallet)?;
            if let Some(min) = &min {
                let cipher = self.keys.open_cipher(wallet, &min.data_key).await?;
                let covered = min.membership.links().saturating_sub(min.links.len() as u32);
                let journal =
                    (covered..).zip(&min.links).map(|(n, row)| cipher.open_link(n, &row.sealed));
                links = journal.chain(links.into_iter().map(Ok)).collect::<Result<_>>()?;
            }
            let (seq, prev, history, root) = match reader.wallet(wallet)? {
                Some(row) => {
                    let below = row.head.head();
                    (below.seq + 1, row.head.hash(), row.history.root(), below.root)
                }
                None => (1, HeadHash::ZERO, Frontier::EMPTY.root(), Entries::EMPTY.root()),
            };
            let time_s = self.cx.clock.now_s();
            let head = Head {
                suite,
                wallet,
                seq,
                prev,
                history,
                root,
                links: members.links(),
                link: members.last_link(),
                signer,
                time_s,
            };
            let head = sign_head(&mut kms::rng(), &revoker, &head)?;
            let commit = Commit {
                head,
                between: Vec::new(),
                links,
                envelopes: Vec::new(),
                removed: Vec::new(),
            };
            match self.wallets.commit(commit, min.is_some()).await {
                Err(error) if error.code() == Code::Conflict => {}
                pushed => return pushed.map(drop),
            }
        }
    }
}
