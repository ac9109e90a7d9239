//! The requests that carry a commit. The hash of its head is the request id, so retries have one effect.

use std::sync::Arc;

use prost::Message;
use proto::v1;
use tonic::Request;
use types::{Commit, WalletId};

use super::{CallError, Client, Deadlines};
use crate::methods::grpc::unary;
use crate::methods::grpc::upload::{Resumable, prefer};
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
pub(crate) struct Attempts {
    /// The upload of the last push. One with the same envelopes continues it.
    upload: Option<Arc<Resumable>>,
    /// Set once the call has lost a race. By this id, the leader gives it a turn among the instances of its device.
    pub(crate) call: Option<u64>,
}

impl Client {
    /// Sends a signed commit. Returns the receipt of a push, if the caller wants one and the cluster gives one.
    pub(crate) async fn send_commit(
        &self,
        commit: &Commit,
        method: Method<'_>,
        wants_receipt: bool,
        meter: Option<Meter>,
        Attempts { upload: last, call }: &mut Attempts,
    ) -> Result<Option<String>, CallError> {
        let (wallet, mut commit) = (commit.head.head().wallet, v1::Commit::from(commit));
        let meter = meter.unwrap_or_else(|| self.transfers().upload(wallet, commit.encoded_len()));
        let whole = || Arc::new(Resumable::new(Default::default(), usize::MAX));
        match method {
            Method::Create { token } => {
                let request =
                    v1::CreateRequest { commit: Some(commit), registration_token: token.into() };
                self.upload(wallet, "/holdfast.v1.Wallets/Create", request, meter, whole(), None)
                    .await
            }
            Method::Push => {
                let envelopes = std::mem::take(&mut commit.envelopes);
                let records = v1::Commit { envelopes: envelopes.clone(), ..Default::default() };
                let stable_bytes = records.encoded_len();
                let request = PushInParts { parts: vec![records, commit], receipt: wants_receipt };
                // The body begins with its length.
                let start = (request.encoded_len(), envelopes);
                last.take_if(|last| last.start != start);
                let upload = last
                    .get_or_insert_with(|| Arc::new(Resumable::new(start, stable_bytes)))
                    .clone();
                self.upload(wallet, "/holdfast.v1.Wallets/Push", request, meter, upload, *call)
                    .await
            }
            Method::Heal { token, is_whole } => {
                let request = v1::HealRequest {
                    commit: Some(commit),
                    registration_token: token.into(),
                    whole: is_whole,
                };
                self.upload(wallet, "/holdfast.v1.Healing/Heal", request, meter, whole(), None)
                    .await
            }
        }
    }

    async fn upload(
        &self,
        wallet: WalletId,
        path: &'static str,
        message: impl Message + Clone + 'static,
        meter: Meter,
        upload: Arc<Resumable>,
        call: Option<u64>,
    ) -> Result<Option<String>, CallError> {
        let (Deadlines { attempt, overall, .. }, bytes) = (self.deadlines, message.encoded_len());
        // The cluster replaces a frozen leader long before an attempt ends. A slow leader gets its time at the retry.
        let silence =
            if bytes <= SMALL_BYTES && attempt <= overall / 2 { attempt / 5 * 3 } else { attempt };
        let holder = upload.node().and_then(|url| self.nodes().find(&url));
        let (first, kept) =
            (holder.unwrap_or_else(|| self.node_for(&wallet)), || upload.furthest());
        let reply =
            self.call_in_detail::<v1::PushReply>((first, silence), Some(&wallet), &kept, |node| {
                let mut request = Request::new(message.clone());
                if let Some(id) = call {
                    prefer(&mut request, &format!("call={id:x}"));
                }
                request.extensions_mut().insert((upload.clone(), meter.clone()));
                let (client, reply) =
                    (self.clone(), unary(self.methods.channel(node), path, request));
                Box::pin(async move {
                    let reply = reply.await?;
                    client.note_date(reply.metadata());
                    Ok(reply.into_inner())
                })
            });
        Ok(reply.await?.receipt)
    }
}
