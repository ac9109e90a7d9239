//! etcd: its arguments, and a few calls of its v3 API. Messages have only the fields that the benchmark needs.

use super::node::Node;
use crate::system::ANSWER_WITHIN;
use anyhow::Context;
use client::{Endpoint, tls::Trust};
use prost::{Message, bytes::Bytes};
use tonic::{Request, client::Grpc, codegen::http::uri::PathAndQuery, transport::Channel};
use tonic_prost::ProstCodec;

/// The election timeout is that of Vault, so that a stall of the shared disk deposes no leader.
pub(super) fn arguments(node: &Node, all: &[Node]) -> String {
    let member = |node: &Node| format!("{}=https://{}", node.name, node.peer.address());
    let members = all.iter().map(member).collect::<Vec<_>>().join(",");
    let (name, url, peer, listen) =
        (node.name, node.url(), node.peer.address(), node.listen_peer());
    format!(
        "--name {name} --initial-cluster {members} --data-dir data --election-timeout 5000
         --logger zap --log-level warn --quota-backend-bytes 8589934592
         --listen-client-urls {url} --advertise-client-urls {url}
         --listen-peer-urls https://{listen} --initial-advertise-peer-urls https://{peer}
         --cert-file node.pem --key-file node.key --peer-cert-file node.pem --peer-key-file node.key
         --peer-trusted-ca-file ca.pem --peer-client-cert-auth"
    )
}

#[derive(Clone, PartialEq, Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    /// Member id; 0 if there is no leader.
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, Message)]
struct ResponseHeader {
    /// The member that answered.
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(int64, tag = "3")]
    revision: i64,
}

#[derive(Clone, PartialEq, Message)]
struct CompactionRequest {
    #[prost(int64, tag = "1")]
    revision: i64,
    /// Whether the answer waits until the values are deleted.
    #[prost(bool, tag = "2")]
    physical: bool,
}

#[derive(Clone, PartialEq, Message)]
struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// Reads one key, linearizable by default.
#[derive(Clone, PartialEq, Message)]
struct RangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    kvs: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
struct KeyValue {
    #[prost(bytes = "bytes", tag = "5")]
    value: Bytes,
}

/// Without a condition, so that `success` is always applied.
#[derive(Clone, PartialEq, Message)]
struct TxnRequest {
    #[prost(message, repeated, tag = "2")]
    success: Vec<RequestOp>,
}

#[derive(Clone, PartialEq, Message)]
struct RequestOp {
    #[prost(message, optional, tag = "2")]
    put: Option<PutRequest>,
}

/// A connection to one node. It opens on first use.
#[derive(Clone)]
pub(super) struct Connection(Grpc<Channel>);

impl Connection {
    pub(super) fn new(url: &str, ca_pem: &str) -> anyhow::Result<Connection> {
        let trust = Trust::from_pem(ca_pem.as_bytes())?;
        Ok(Connection(Grpc::new(trust.channel(&Endpoint::parse(url)?, ANSWER_WITHIN)?)))
    }

    /// Whether this node leads the cluster.
    pub(super) async fn is_leader(&mut self) -> anyhow::Result<bool> {
        let status = self.status().await?;
        let member = status.header.context("a response has no header")?.member_id;
        Ok(status.leader == member)
    }

    /// Deletes the values that were replaced since the last call.
    pub(super) async fn compact(&mut self) -> anyhow::Result<()> {
        let revision = self.status().await?.header.context("a response has no header")?.revision;
        self.call("/etcdserverpb.KV/Compact", CompactionRequest { revision, physical: true }).await
    }

    async fn status(&mut self) -> anyhow::Result<StatusResponse> {
        self.call("/etcdserverpb.Maintenance/Status", ()).await
    }

    /// Writes one key by a put, and several by a transaction.
    pub(super) async fn write(&mut self, pairs: Vec<(Bytes, Bytes)>) -> anyhow::Result<()> {
        let mut puts: Vec<_> =
            pairs.into_iter().map(|(key, value)| PutRequest { key, value }).collect();
        if puts.len() == 1
            && let Some(put) = puts.pop()
        {
            return self.call("/etcdserverpb.KV/Put", put).await;
        }
        let success = puts.into_iter().map(|put| RequestOp { put: Some(put) }).collect();
        self.call("/etcdserverpb.KV/Txn", TxnRequest { success }).await
    }

    /// Reads one key.
    pub(super) async fn read(&mut self, key: Bytes) -> anyhow::Result<Bytes> {
        let found: RangeResponse =
            self.call("/etcdserverpb.KV/Range", RangeRequest { key }).await?;
        Ok(found.kvs.into_iter().next().context("the key is missing")?.value)
    }

    async fn call<Question, Answer>(
        &mut self,
        path: &'static str,
        question: Question,
    ) -> anyhow::Result<Answer>
    where
        Question: Message + 'static,
        Answer: Message + Default + 'static,
    {
        self.0.ready().await?;
        let path = PathAndQuery::from_static(path);
        let codec = ProstCodec::<Question, Answer>::default();
        Ok(self.0.unary(Request::new(question), path, codec).await?.into_inner())
    }
}
