//! The requests that carry a commit. The hash of its head is the request id, so retries have one effect.

use std::sync::Arc;

use prost::Message;
use proto::v1;
use tonic::Request;
use types::{Commit, WalletId};

use super::{CallError, Client, Deadlines, unary};
use crate::methods::grpc::upload::Resumable;
use crate::progress::Meter;

/// The cluster stores a commit of this size at once, so a longer silence points to the node.
const SMALL_BYTES: usize = 64 << 10;

/// The method that takes a commit. `token` is a registration token, empty if the cluster needs none.
#[derive(Clone, Copy)]
pub(crate) enum Method<'a> {
    Create { token: &'a str },
    Push,
    Heal { token: &'a str, is_whole: bool },
}

impl Client {
    /// Sends a signed commit. Returns the receipt of a push, if the caller wants one and the cluster gives one.
    pub(crate) async fn send_commit(
        &self,
        commit: &Commit,
        method: Method<'_>,
        wants_receipt: bool,
        meter: Option<Meter>,
    ) -> Result<Option<String>, CallError> {
        let (wallet, commit) = (commit.head.head().wallet, Some(commit.into()));
        match method {
            Method::Create { token } => {
                let request = v1::CreateRequest { commit, registration_token: token.into() };
                self.upload(wallet, "/holdfast.v1.Wallets/Create", request, meter).await
            }
            Method::Push => {
                let request = v1::PushRequest { commit, receipt: wants_receipt };
                self.upload(wallet, "/holdfast.v1.Wallets/Push", request, meter).await
            }
            Method::Heal { token, is_whole } => {
                let request =
                    v1::HealRequest { commit, registration_token: token.into(), whole: is_whole };
                self.upload(wallet, "/holdfast.v1.Healing/Heal", request, meter).await
            }
        }
    }

    async fn upload(
        &self,
        wallet: WalletId,
        path: &'static str,
        message: impl Message + Clone + 'static,
        meter: Option<Meter>,
    ) -> Result<Option<String>, CallError> {
        let (Deadlines { attempt, overall, .. }, bytes) = (self.deadlines, message.encoded_len());
        // The cluster replaces a frozen leader long before an attempt ends. A slow leader gets its time at the retry.
        let silence =
            if bytes <= SMALL_BYTES && attempt <= overall / 2 { attempt / 5 * 3 } else { attempt };
        let meter = meter.unwrap_or_else(|| self.transfers().upload(wallet, bytes));
        let upload = Arc::new(Resumable::new(meter));
        let kept = || upload.furthest();
        let reply = self.call_in_detail::<v1::PushReply>(silence, Some(&wallet), &kept, |node| {
            let mut request = Request::new(message.clone());
            request.extensions_mut().insert(upload.clone());
            Box::pin(unary(self.methods.channel(node), path, request))
        });
        Ok(reply.await?.receipt)
    }
}
