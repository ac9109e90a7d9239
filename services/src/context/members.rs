//! Finds the members of wallets, in a linearizable state on this node or on another one.
//!
//! Only the node that issued a challenge can open its session, and that node may have no replica of the wallet.

use std::collections::BTreeMap;

use futures::future::{BoxFuture, try_join_all};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, TryStreamExt};
use proto::convert::detail_of;
use proto::peer::MembersRequest;
use proto::peer::members_request::Wallets;
use store::Reader;
use store::rows::decode_membership;
use types::{GroupId, Locator, MemberId, Membership, NodeInfo, Rejection, Right, WalletId};

use super::peers::{Connection, PeerError};
use super::{Context, check_owner};
use crate::error::{Code, NO_ANSWER, Result, ServiceError};

/// The wallets that a group has found.
#[derive(Default)]
pub struct Found {
    /// The members of each wallet.
    pub memberships: Vec<Membership>,
    /// Wallets whose slots the group does not own.
    pub moved: Vec<WalletId>,
}

/// The pending answers of the groups.
pub(crate) type Search<'a> = FuturesUnordered<BoxFuture<'a, Result<Vec<Membership>>>>;

/// Keeps the last membership of each wallet.
pub(crate) fn distinct(memberships: Vec<Membership>) -> Vec<Membership> {
    let by_wallet: BTreeMap<_, _> =
        memberships.into_iter().map(|members| (members.wallet(), members)).collect();
    by_wallet.into_values().collect()
}

impl Context {
    /// `None` if the cluster has no such wallet. Fails on a node that cannot know that yet.
    pub(crate) async fn members_of(&self, wallet: WalletId) -> Result<Option<Membership>> {
        let group = match self.group_of(&wallet) {
            Err(ServiceError::Region(_)) => return Ok(None),
            group => group?,
        };
        let mut found =
            self.members(group, Wallets::Wallet(wallet.as_bytes().to_vec().into())).await?;
        if found.moved.is_empty() {
            Ok(found.memberships.pop())
        } else {
            Err(Rejection::WrongGroup.into())
        }
    }

    /// The memberships of the wallets to which a locator leads. Fails unless all groups answer.
    pub(crate) async fn locate(&self, locator: Locator) -> Result<Vec<Membership>> {
        Ok(distinct(self.search(locator).try_concat().await?))
    }

    /// Asks all groups for the wallets to which a locator leads. Their answers arrive independently, and a moving wallet
    /// may be in two of them. The search is complete if none fails.
    pub(crate) fn search(&self, locator: Locator) -> Search<'_> {
        let known = self.node.wallet_groups();
        let search: Search = known.iter().map(|id| self.locate_in(*id, locator).boxed()).collect();

        // Only group 0 knows whether there are further groups. The known ones do not wait for it.
        let in_new_groups = async move {
            let mut groups = self.wallet_groups().await?;
            groups.retain(|id| !known.contains(id));
            let answers = groups.into_iter().map(|id| self.locate_in(id, locator));
            Ok(try_join_all(answers).await?.concat())
        };
        search.push(in_new_groups.boxed());
        search
    }

    async fn locate_in(&self, group: GroupId, locator: Locator) -> Result<Vec<Membership>> {
        let wallets = Wallets::Locator(locator.as_bytes().to_vec().into());
        let Found { mut memberships, moved } = self.members(group, wallets).await?;
        // Groups answer at different moments, so the new owner may have answered before it got the wallet.
        for wallet in moved {
            memberships.extend(self.members_of(wallet).await?);
        }
        Ok(memberships)
    }

    async fn members(&self, group: GroupId, wallets: Wallets) -> Result<Found> {
        let Some(to) = self.route_members(group).await? else {
            return self.members_here(group, wallets).await;
        };
        let reply =
            self.call_peer(to.id, Connection::Requests, None, |mut peer, hello| async move {
                peer.members(MembersRequest { hello, group: group.0, wallets: Some(wallets) }).await
            });
        let reply = reply.await;
        let is_restoring =
            |status| detail_of(status).is_some_and(|detail| detail.code == Code::Restoring.name());
        let reply = match &reply {
            Ok(reply) => reply,
            Err(PeerError::Failed(status)) if is_restoring(status) => {
                return Err(ServiceError::Restoring);
            }
            Err(_) => return Err(NO_ANSWER),
        };
        let decoded: Result<_, _> =
            reply.memberships.iter().map(|row| decode_membership(row)).collect();
        let memberships = decoded.map_err(|error| {
            ServiceError::broken("decode the members from another node", &error)
        })?;
        let moved: Result<_, _> = reply.moved.iter().map(|id| WalletId::parse(id)).collect();
        Ok(Found { memberships, moved: moved? })
    }

    /// As [`Context::route`], but a witness answers while this node reaches the leader of group 1 and not of this group.
    ///
    /// A pairing needs the members of its wallet and group 1 on one node. A cut can keep their leaders in different data
    /// centres, and the witness still reaches both.
    async fn route_members(&self, group: GroupId) -> Result<Option<NodeInfo>> {
        let witness = self.node.witnesses_of(group).into_iter().find(|it| self.node.reaches(it.id));
        if witness.is_some()
            && !self.reaches_leader(group).await
            && self.reaches_leader(GroupId::PUBLIC).await
        {
            return Ok(witness);
        }
        self.route(group).await
    }

    async fn reaches_leader(&self, group: GroupId) -> bool {
        self.node.find_leader(group).await.is_some_and(|leader| self.node.reaches(leader.id))
    }

    /// Looks for the named wallets in this node's replica.
    pub async fn members_here(&self, group: GroupId, wallets: Wallets) -> Result<Found> {
        let reader = self.read(group).await?;
        self.read_rows(|| Found::read(&reader, wallets)).await
    }
}

impl Found {
    fn read(reader: &Reader, wallets: Wallets) -> Result<Self> {
        let wallets = match wallets {
            Wallets::Wallet(id) => vec![WalletId::parse(&id)?],
            Wallets::Locator(locator) => reader.locator(Locator::parse(&locator)?)?,
        };
        let mut found = Found::default();
        for wallet in wallets {
            match reader.owns(&wallet)? {
                true => found.memberships.extend(reader.membership(wallet)?),
                false => found.moved.push(wallet),
            }
        }
        Ok(found)
    }
}

/// Checks that this state may answer for a wallet, and that `member` may read the wallet.
pub(crate) fn check_access(reader: &Reader, wallet: WalletId, member: MemberId) -> Result<()> {
    check_owner(reader, &wallet)?;
    if reader.is_listed_member(wallet, member)? {
        return Ok(());
    }
    check_member(reader.membership(wallet)?, member)
}

/// Checks that `member` may read a wallet with this membership.
pub(crate) fn check_member(members: Option<Membership>, member: MemberId) -> Result<()> {
    let members = members.ok_or(Rejection::NotFound)?;
    if members.erased() {
        return Err(Rejection::Erased.into());
    }
    match members.active(&member) {
        Some(_) => Ok(()),
        None => Err(Rejection::MemberInactive.into()),
    }
}

/// As [`check_member`], for a request that prepares a change of the wallet.
pub(crate) fn check_writer(members: Option<Membership>, member: MemberId) -> Result<()> {
    let may_commit =
        members.as_ref().is_some_and(|members| members.allows(&member, Right::SignHead));
    check_member(members, member)?;
    if may_commit { Ok(()) } else { Err(ServiceError::ReadOnly) }
}

/// Refuses every caller of an erased wallet that no longer knows its members. Its certificate is public anyway.
pub(crate) fn check_known(members: Option<&Membership>) -> Result<()> {
    if members.is_some_and(Membership::is_forgotten) {
        Err(Rejection::Erased.into())
    } else {
        Ok(())
    }
}
