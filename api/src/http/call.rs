//! Calls a gRPC method within the process, with messages that the schema describes at run time.
//!
//! The call carries the request extensions that the gate has set, so the method sees the same client and deadline
//! for both protocols. Each message is encoded once more in memory; in return, no check exists twice.

use axum::Router;
use http::Extensions;
use http::uri::PathAndQuery;
use prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use services::error::ServiceError;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, Streaming};

use crate::grpc::gate::with_detail;

/// The messages of a response, and the error if it ends early.
pub(super) type Reply = Streaming<DynamicMessage>;

/// Calls the method at `path`, which returns messages of the type `output`.
///
/// Fails if the method fails before its first message.
pub(super) async fn call(
    methods: &Router,
    path: &'static str,
    message: DynamicMessage,
    extensions: Extensions,
    output: &MessageDescriptor,
) -> Result<Response<Reply>, Status> {
    let request = Request::from_parts(MetadataMap::new(), extensions, message);
    let mut client = Grpc::new(methods.clone()).max_decoding_message_size(usize::MAX);
    let path = PathAndQuery::from_static(path);
    let reply = client.server_streaming(request, path, DynamicCodec(output.clone())).await;
    reply.map_err(with_detail)
}

#[derive(Clone)]
struct DynamicCodec(MessageDescriptor);

impl Codec for DynamicCodec {
    type Encode = DynamicMessage;
    type Decode = DynamicMessage;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        self.clone()
    }

    fn decoder(&mut self) -> Self {
        self.clone()
    }
}

impl Encoder for DynamicCodec {
    type Item = DynamicMessage;
    type Error = Status;

    fn encode(&mut self, item: DynamicMessage, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        let encoded = item.encode(buffer);
        encoded.map_err(|error| ServiceError::broken("encode a method's request", &error).into())
    }
}

impl Decoder for DynamicCodec {
    type Item = DynamicMessage;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<DynamicMessage>, Status> {
        let message = DynamicMessage::decode(self.0.clone(), buffer).map(Some);
        message.map_err(|error| ServiceError::broken("read a method's response", &error).into())
    }
}
