//! Finds the members of wallets, in a linearizable state on this node or on another one.
//!
//! Only the node that issued a challenge can open its session, and that node may have no replica of the wallet.

use proto::convert::detail_of;
use proto::peer::MembersRequest;
use proto::peer::forward_client::ForwardClient;
use proto::peer::members_request::Wallets;
use store::rows::decode_membership;
use types::{GroupId, Locator, Membership, WalletId};

use super::WalletService;
use crate::admission::limits::MESSAGE_MAX;
use crate::error::{Code, NO_ANSWER, Result, ServiceError};

impl WalletService {
    /// The memberships of those of the named wallets that the group has.
    pub(super) async fn members(
        &self,
        group: GroupId,
        wallets: Wallets,
    ) -> Result<Vec<Membership>> {
        let Some(to) = self.route(group).await? else {
            return self.members_here(group, wallets).await;
        };
        let request = MembersRequest {
            hello: self.node.hello(to.id).ok(),
            group: group.0,
            wallets: Some(wallets),
        };
        let mut client = ForwardClient::new(self.node.channel(to.id).ok_or(NO_ANSWER)?)
            .max_decoding_message_size(MESSAGE_MAX);
        let reply = client.members(request).await.map_err(|status| match detail_of(&status) {
            Some(detail) if detail.code == Code::Restoring.name() => ServiceError::Restoring,
            _ => NO_ANSWER,
        })?;
        let decoded: Result<_, _> =
            reply.get_ref().memberships.iter().map(|row| decode_membership(row)).collect();
        decoded
            .map_err(|error| ServiceError::broken("decode the members from another node", &error))
    }

    /// As [`WalletService::members`], from this node's replica.
    pub(crate) async fn members_here(
        &self,
        group: GroupId,
        wallets: Wallets,
    ) -> Result<Vec<Membership>> {
        let reader = self.read(group).await?;
        let wallets = match wallets {
            Wallets::Wallet(id) => vec![WalletId::parse(&id)?],
            Wallets::Locator(locator) => reader.locator(Locator::parse(&locator)?)?,
        };
        let members =
            wallets.into_iter().filter_map(|wallet| reader.membership(wallet).transpose());
        Ok(members.collect::<Result<_, _>>()?)
    }
}
