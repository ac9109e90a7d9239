//! The requests that carry a commit. The hash of its head is the request id, so retries have one effect.

use std::sync::Arc;

use prost::Message;
use proto::v1;
use tonic::Request;
use types::{Commit, WalletId};

use super::call::Transfer;
use super::{Client, Deadlines};
use crate::error::Result;
use crate::methods::grpc::unary;
use crate::methods::grpc::upload::{Resumable, prefer};
use crate::progress::Meter;

/// The cluster stores a commit of this size at once, so a longer silence points to the node.
const QUICK_BYTES_MAX: usize = 64 << 10;

const CREATE: &str = "/holdfast.v1.Wallets/Create";
const PUSH: &str = "/holdfast.v1.Wallets/Push";
const HEAL: &str = "/holdfast.v1.Healing/Heal";

/// The method that takes a commit. `token` is a registration token, empty if the cluster needs none.
#[derive(Clone, Copy)]
pub(crate) enum Method<'a> {
    Create { token: &'a str },
    Push,
    Heal { token: &'a str, is_whole: bool },
}

/// A [`v1::PushRequest`] whose envelopes come first. Protobuf merges the parts into one commit.
#[derive(Clone, Message)]
struct PushInParts {
    #[prost(message, repeated, tag = "1")]
    parts: Vec<v1::Commit>,
    #[prost(bool, tag = "2")]
    receipt: bool,
}

/// The state that the commits of one call share until one is accepted.
#[derive(Default)]
pub(crate) struct UploadState {
    /// The upload of the last push. One with the same envelopes continues it.
    upload: Option<Arc<Resumable>>,
    /// Set once the call has lost a race. By this id, the leader gives it a turn among the instances of its device.
    pub(crate) call: Option<u64>,
    /// The limit for which the cluster refused the last commit, if it named one.
    pub(crate) exceeded_quota: Option<v1::QuotaDetail>,
}

/// How one commit is sent.
pub(crate) struct Delivery<'a> {
    pub(crate) method: Method<'a>,
    pub(crate) wants_receipt: bool,
    /// Set if the commit is a part of a longer upload.
    pub(crate) meter: Option<Meter>,
    /// No attempt begins once this returns false.
    pub(crate) is_wanted: &'a (dyn Fn() -> bool + Sync),
}

impl Client {
    /// Sends a signed commit. Returns the receipt of a push, if the caller wants one and the cluster gives one.
    pub(crate) async fn send_commit(
        &self,
        commit: &Commit,
        delivery: Delivery<'_>,
        state: &mut UploadState,
    ) -> Result<Option<String>> {
        let wallet = commit.head.head().wallet;
        let mut commit = v1::Commit::from(commit);
        state.exceeded_quota = None;

        match delivery.method {
            Method::Create { token } => {
                let request =
                    v1::CreateRequest { commit: Some(commit), registration_token: token.into() };
                state.upload = None;
                self.upload(wallet, CREATE, request, delivery, state).await
            }
            Method::Push => {
                let envelopes = std::mem::take(&mut commit.envelopes);
                let records = v1::Commit { envelopes: envelopes.clone(), ..Default::default() };
                let stable_bytes = records.encoded_len();
                let request =
                    PushInParts { parts: vec![records, commit], receipt: delivery.wants_receipt };

                // The body begins with its length.
                let start = (request.encoded_len(), envelopes);
                if state.upload.as_ref().is_none_or(|last| last.start != start) {
                    state.upload = Some(Arc::new(Resumable::new(start, stable_bytes)));
                }
                self.upload(wallet, PUSH, request, delivery, state).await
            }
            Method::Heal { token, is_whole } => {
                let request = v1::HealRequest {
                    commit: Some(commit),
                    registration_token: token.into(),
                    whole: is_whole,
                };
                state.upload = None;
                self.upload(wallet, HEAL, request, delivery, state).await
            }
        }
    }

    async fn upload(
        &self,
        wallet: WalletId,
        path: &'static str,
        message: impl Message + Clone + 'static,
        delivery: Delivery<'_>,
        state: &mut UploadState,
    ) -> Result<Option<String>> {
        let bytes = message.encoded_len();
        let meter = delivery.meter.unwrap_or_else(|| self.transfers().upload(wallet, bytes));
        let whole = || Arc::new(Resumable::new(Default::default(), usize::MAX));
        let upload = state.upload.clone().unwrap_or_else(whole);
        let call = state.call.filter(|_| path == PUSH);

        // The cluster replaces a frozen leader long before an attempt ends. A slow leader gets its time at the retry.
        let Deadlines { attempt, overall, .. } = self.deadlines;
        let is_quick = bytes <= QUICK_BYTES_MAX && attempt <= overall / 2;
        let holder = upload.node().and_then(|url| self.nodes().find(&url));
        let transfer = Transfer {
            first_node: holder.unwrap_or_else(|| self.node_for(&wallet)),
            first_silence: if is_quick { attempt / 5 * 3 } else { attempt },
            kept: &|| upload.furthest(),
            is_wanted: delivery.is_wanted,
            exceeded_quota: &mut state.exceeded_quota,
        };

        let reply = self.call_with::<v1::PushReply>(transfer, Some(&wallet), |node| {
            let mut request = Request::new(message.clone());
            if let Some(id) = call {
                prefer(&mut request, &format!("call={id:x}"));
            }
            request.extensions_mut().insert((upload.clone(), meter.clone()));
            let reply = unary(self.methods.channel(node), path, request);
            let client = self.clone();
            Box::pin(async move {
                let reply = reply.await?;
                client.note_date(reply.metadata());
                Ok(reply.into_inner())
            })
        });
        Ok(reply.await?.receipt)
    }
}
