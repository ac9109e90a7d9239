//! Linearizable pulls of a connected device, with the token and the pass that the SDK got. The record is not decrypted.
//!
//! Messages have only the fields that the benchmark needs.

use anyhow::ensure;
use client::Summary;
use prost::{Message, bytes::Bytes};
use tonic::{Request, client::Grpc, metadata::MetadataMap, transport::Channel};
use tonic_prost::ProstCodec;

const PULL: &str = "/holdfast.v1.Wallets/Pull";
/// Number of links of a new wallet: the genesis and the first rotation.
const LINKS: u32 = 2;

#[derive(Clone, PartialEq, Message)]
struct PullRequest {
    #[prost(bytes = "vec", tag = "1")]
    wallet: Vec<u8>,
    #[prost(uint64, tag = "2")]
    seq: u64,
    #[prost(bytes = "vec", tag = "3")]
    head: Vec<u8>,
    #[prost(uint32, tag = "4")]
    links: u32,
}

#[derive(Clone, PartialEq, Message)]
struct PullReply {
    #[prost(bytes = "bytes", optional, tag = "6")]
    envelope: Option<Bytes>,
}

pub(super) struct Reader {
    pub(super) credentials: MetadataMap,
    pub(super) since: Summary,
    /// Whether one record has changed since that head, or none.
    pub(super) finds_change: bool,
    pub(super) node: Channel,
}

impl Reader {
    pub(super) async fn pull(&self) -> anyhow::Result<()> {
        let mut request = Request::new(PullRequest {
            wallet: self.since.wallet.as_bytes().to_vec(),
            seq: self.since.seq,
            head: self.since.head.as_bytes().to_vec(),
            links: LINKS,
        });
        *request.metadata_mut() = self.credentials.clone();
        let (mut grpc, mut records) = (Grpc::new(self.node.clone()), 0);
        grpc.ready().await?;
        let codec = ProstCodec::<PullRequest, PullReply>::default();
        let mut frames = grpc.server_streaming(request, PULL.parse()?, codec).await?.into_inner();
        while let Some(frame) = frames.message().await? {
            records += usize::from(frame.envelope.is_some());
        }
        let expected = usize::from(self.finds_change);
        ensure!(records == expected, "a pull returned {records} records instead of {expected}");
        Ok(())
    }
}
