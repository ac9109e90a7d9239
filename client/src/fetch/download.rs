//! Receives the pulls of one response. If it breaks off, the next request asks only for the missing bytes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures::StreamExt;
use parking_lot::Mutex;
use prost::encoding::{WireType, decode_key, decode_varint};
use proto::v1::{self, pull_reply::Part};
use sync::verify::Received;
use tonic::{Request, Status};
use types::prefer::{Prefer, Resume};
use types::{RecordId, WalletId};

use super::assembler::Assembler;
use super::broken::BrokenPull;
use super::preferring;
use crate::client::Client;
use crate::error::{Result, Violation};
use crate::methods::Frames;
use crate::progress::Meter;
use crate::transport::InspectResponse;

/// gRPC puts a flag and a length before each message.
const PREFIX_BYTES: usize = 5;
/// Number of the field `envelope` in a frame.
const ENVELOPE_FIELD: u32 = 6;
/// Position of the record's id in an envelope.
const ID_OFFSET: usize = 40;

/// Keeps an incomplete pull in its client when it is dropped.
pub(crate) struct Download {
    client: Client,
    wallet: WalletId,
    held_seq: u64,
    earlier: Option<Arc<BrokenPull>>,
    assembler: Assembler,
    wire: Arc<Mutex<Wire>>,
    /// Whether the node has left out bytes of `earlier`, and whether it has sent others.
    is_resumed: bool,
    has_news: bool,
}

impl Download {
    /// Prepares a request of `wallet` for this download.
    pub(super) fn begin(
        client: &Client,
        wallet: WalletId,
        mut request: Request<v1::PullRequest>,
        mut prefer: Prefer,
    ) -> (Self, Request<v1::PullRequest>) {
        let held_seq = request.get_ref().seq;
        let earlier = client
            .broken_pulls()
            .0
            .lock()
            .get(&wallet)
            .filter(|it| it.held_seq == held_seq)
            .cloned();
        prefer.resume = earlier.as_ref().map(|earlier| earlier.resume);
        let mut meter = client.transfers().download(wallet);
        meter.earlier = earlier.iter().flat_map(|it| it.envelopes.values()).map(Vec::len).sum();
        let wire = Arc::new(Mutex::new(Wire { meter, bytes: 0, message: Message::default() }));
        let shared = wire.clone();
        request
            .extensions_mut()
            .insert(InspectResponse(Arc::new(move |data| shared.lock().add(data))));
        let (client, assembler) = (client.clone(), Assembler::default());
        let download = Self {
            client,
            wallet,
            held_seq,
            earlier,
            assembler,
            wire,
            is_resumed: false,
            has_news: false,
        };
        (download, preferring(request, prefer))
    }

    /// Receives frames up to the end of a pull. The inner error concerns the data, and a retry would not change it.
    pub(super) async fn receive(
        &mut self,
        frames: &mut Frames,
    ) -> Result<Result<Received>, Status> {
        loop {
            let frame = frames
                .next()
                .await
                .ok_or_else(|| Status::unavailable("the response ended early"))??;
            if let Some(received) = self.add(frame).transpose() {
                self.finish(received.as_ref().ok());
                return Ok(received);
            }
        }
    }

    fn add(&mut self, mut frame: v1::PullReply) -> Result<Option<Received>> {
        match &mut frame.part {
            Some(Part::Envelope(bytes)) => *bytes = self.complete(std::mem::take(bytes))?,
            Some(Part::Idle(_)) => self.wire.lock().bytes = 0,
            _ => {}
        }
        self.assembler.add(frame)
    }

    /// Puts the bytes that arrived earlier before a continuation.
    fn complete(&mut self, frame: Bytes) -> Result<Bytes> {
        let Some((id, rest)) = Resume::split_continuation(&frame) else {
            self.has_news |= frame.len() > ID_OFFSET;
            return Ok(frame);
        };
        let start = self.earlier.as_ref().and_then(|earlier| earlier.envelopes.get(&id));
        let envelope = [start.ok_or(Violation::Withheld(id))?, rest].concat();
        self.is_resumed = true;
        self.has_news |= !rest.is_empty();
        Ok(envelope.into())
    }

    /// Forgets the earlier bytes, so that wrong ones spoil only one pull. A watch continues after the new head.
    fn finish(&mut self, received: Option<&Received>) {
        if !received.is_some_and(Received::lacks_records) && self.earlier.take().is_some() {
            self.client.broken_pulls().0.lock().pop(&self.wallet);
        }
        self.held_seq = received.map_or(0, |received| received.head.head().seq);
        (self.assembler, self.is_resumed, self.has_news) = Default::default();
        let mut wire = self.wire.lock();
        (wire.meter, wire.bytes) = (self.client.transfers().download(self.wallet), 0);
    }

    /// `None` if this response has brought no new bytes of records.
    fn broken_pull(&mut self) -> Option<BrokenPull> {
        let Received { head, mut envelopes, .. } =
            std::mem::take(&mut self.assembler).into_incomplete()?;
        let last = self.wire.lock().message.envelope();
        envelopes.extend(last.and_then(|last| self.complete(last).ok()).map(Vec::from));
        let with_id = |envelope: Vec<u8>| {
            Some((RecordId::from_bytes(*envelope.get(ID_OFFSET..)?.first_chunk()?), envelope))
        };
        let envelopes = BTreeMap::from_iter(envelopes.into_iter().map_while(with_id));
        let (record, last) = envelopes.last_key_value().filter(|_| self.has_news)?;
        let resume =
            Resume { seq: head.head().seq, head: head.hash(), record: *record, bytes: last.len() };
        let resumptions =
            self.earlier.as_ref().map_or(0, |it| it.resumptions) + usize::from(self.is_resumed);
        Some(BrokenPull { held_seq: self.held_seq, resume, envelopes, resumptions })
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        if let Some(broken) = self.broken_pull() {
            self.client.broken_pulls().0.lock().put(self.wallet, Arc::new(broken));
        }
    }
}

/// The bytes of the response as they arrive.
struct Wire {
    meter: Meter,
    bytes: usize,
    message: Message,
}

impl Wire {
    fn add(&mut self, data: &Bytes) {
        self.bytes += data.len();
        self.meter.set(self.bytes);
        self.message.add(data.clone());
    }
}

/// The message that has begun to arrive. tonic hands over only whole ones, and limits their size.
#[derive(Default)]
struct Message {
    prefix: Vec<u8>,
    parts: Vec<Bytes>,
    length: usize,
}

impl Message {
    fn add(&mut self, mut data: Bytes) {
        while !data.is_empty() {
            self.prefix.extend(data.split_to(data.len().min(PREFIX_BYTES - self.prefix.len())));
            let Some(mut length) = self.prefix.get(1..PREFIX_BYTES) else { return };
            let missing = length.get_u32() as usize - self.length;
            if data.len() < missing {
                self.length += data.len();
                return self.parts.push(data);
            }
            data.advance(missing);
            *self = Self::default();
        }
    }

    /// The start of its envelope, if it is such a frame.
    fn envelope(&self) -> Option<Bytes> {
        let mut message = Bytes::from(self.parts.concat());
        let is_envelope =
            decode_key(&mut message).ok()? == (ENVELOPE_FIELD, WireType::LengthDelimited);
        decode_varint(&mut message).ok().filter(|_| is_envelope).map(|_| message)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;

    proptest! {
        #[test]
        fn the_start_of_the_last_envelope_is_found_in_any_chunks(
            envelopes in prop::collection::vec(prop::collection::vec(any::<u8>(), 1..300), 1..5),
            chunk_bytes in 1..400_usize,
            cut: prop::sample::Index,
        ) {
            let mut wire = Vec::new();
            for envelope in &envelopes {
                let frame = v1::PullReply { part: Some(Part::Envelope(envelope.clone().into())) };
                wire.push(0);
                wire.extend((frame.encoded_len() as u32).to_be_bytes());
                wire.extend(frame.encode_to_vec());
            }
            let last = &envelopes[envelopes.len() - 1];
            let (arrived, missing) = last.split_at(cut.index(last.len()));

            let mut message = Message::default();
            for chunk in wire[..wire.len() - missing.len()].chunks(chunk_bytes) {
                message.add(Bytes::copy_from_slice(chunk));
            }

            prop_assert_eq!(message.envelope().unwrap(), arrived);
        }
    }
}
