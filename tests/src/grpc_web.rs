//! A client of binary gRPC-Web that shares no code with the node, and sends what `fetch` sends.

use crate::{PATIENCE, TestCluster};
use client::ExportedSession;
use prost::Message;
use proto::v1::{PullReply, PullRequest, pull_reply::Part};
use reqwest::{Certificate, Client, RequestBuilder, Response, header::HeaderMap};
use tonic::Status;

pub const WATCH: &str = "/holdfast.v1.Wallets/Watch";

/// A client for HTTP/1.1 and one for HTTP/2, which trust the cluster's CA.
#[allow(clippy::disallowed_methods, reason = "stands for a browser, not for a node")]
pub fn clients(cluster: &TestCluster) -> [Client; 2] {
    let ca = Certificate::from_pem(&std::fs::read(cluster.ca()).unwrap()).unwrap();
    let builder = || Client::builder().no_proxy().timeout(PATIENCE).tls_certs_only([ca.clone()]);
    [builder().http1_only(), builder().http2_prior_knowledge()].map(|it| it.build().unwrap())
}

/// A call of the method with this path.
pub fn call(client: &Client, endpoint: &str, path: &str, message: &impl Message) -> RequestBuilder {
    let length = u32::try_from(message.encoded_len()).unwrap().to_be_bytes();
    client
        .post(format!("{endpoint}{path}"))
        .header("content-type", "application/grpc-web+proto")
        .header("x-grpc-web", "1")
        .body([&[0][..], &length, &message.encode_to_vec()].concat())
}

/// A watch of the session's wallet, from its beginning.
pub fn watch(client: &Client, endpoint: &str, session: &ExportedSession) -> RequestBuilder {
    let wallet = session.wallet.as_bytes().to_vec().into();
    call(client, endpoint, WATCH, &PullRequest { wallet, ..PullRequest::default() })
        .header("authorization", format!("DPoP {}", session.token))
        .header("dpop", session.proof("POST", WATCH).unwrap())
}

/// A response, read frame by frame.
pub struct Reply {
    pub response: Response,
    unread: Vec<u8>,
}

impl Reply {
    pub async fn to(request: RequestBuilder) -> Reply {
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers()["content-type"], "application/grpc-web+proto");
        Reply { response, unread: Vec::new() }
    }

    /// The next message, or the status at the end: from the frame of trailers, or from the headers if there is no body.
    pub async fn next<T: Message + Default>(&mut self) -> Result<T, Status> {
        loop {
            if let Some((&[flags, a, b, c, d], rest)) = self.unread.split_first_chunk()
                && let Some(frame) = rest.get(..u32::from_be_bytes([a, b, c, d]) as usize)
            {
                let frame = frame.to_vec();
                self.unread.drain(..5 + frame.len());
                return if flags == 0 {
                    Ok(T::decode(&*frame).unwrap())
                } else {
                    Err(trailers(&frame))
                };
            }
            match self.response.chunk().await.unwrap() {
                Some(chunk) => self.unread.extend(chunk),
                None => return Err(Status::from_header_map(self.response.headers()).unwrap()),
            }
        }
    }

    /// Reads a watch up to the end of its next change.
    pub async fn change(&mut self) -> Result<(), Status> {
        while !matches!(self.next::<PullReply>().await?.part, Some(Part::End(_))) {}
        Ok(())
    }

    /// Skips all messages. Returns the error code, or `ok`.
    pub async fn code(&mut self) -> String {
        loop {
            match self.next::<()>().await {
                Ok(()) => {}
                Err(status) if status.code() == tonic::Code::Ok => return "ok".to_owned(),
                Err(status) => return proto::convert::detail_of(&status).unwrap().code,
            }
        }
    }
}

fn trailers(frame: &[u8]) -> Status {
    let fields = str::from_utf8(frame).unwrap().lines().map(|line| line.split_once(':').unwrap());
    let fields = fields.map(|(name, value)| (name.parse().unwrap(), value.trim().parse().unwrap()));
    Status::from_header_map(&fields.collect::<HeaderMap>()).unwrap()
}
