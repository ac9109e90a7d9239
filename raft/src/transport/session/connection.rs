//! The log connection to one peer, which the sessions of all groups share.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use bytes::Bytes;
use parking_lot::Mutex;
use proto::peer::peer_client::PeerClient;
use proto::peer::{Hello, LogClose, LogFrame, log_frame::Frame};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use crate::transport::host::Purpose;
use crate::transport::link::Protocol;

/// More than fits into a packet on Ethernet.
const PADDING_BYTES: usize = 2000;

pub(super) enum Event {
    Answer(Bytes),
    Closed(String),
}

/// An open log connection.
pub(crate) struct Log {
    pub(super) out: mpsc::Sender<LogFrame>,
    pub(super) sessions: Mutex<Sessions>,
    pub(super) next: AtomicU64,
    /// The bytes of the pending requests of all sessions.
    pub(super) pending_bytes: AtomicUsize,
}

#[derive(Default)]
pub(super) struct Sessions {
    pub(super) open: HashMap<u64, mpsc::UnboundedSender<Event>>,
    pub(super) closed: bool,
}

impl Log {
    /// Sends a large frame without an effect. It closes session 0, which never exists, so every program ignores it.
    pub(crate) fn send_padding(&self) {
        let close = LogClose { session: 0, error: " ".repeat(PADDING_BYTES) };
        // A full queue has full packets anyway.
        let _ = self.out.try_send(LogFrame { frame: Some(Frame::Close(close)) });
    }
}

impl Protocol for Log {
    type Frame = LogFrame;
    const PURPOSE: Purpose = Purpose::Log;

    fn new(out: mpsc::Sender<LogFrame>) -> Self {
        Log {
            out,
            sessions: Mutex::default(),
            next: AtomicU64::new(1),
            pending_bytes: AtomicUsize::new(0),
        }
    }

    fn greet(hello: Hello) -> LogFrame {
        LogFrame { frame: Some(Frame::Hello(hello)) }
    }

    fn greeting(frame: LogFrame) -> Option<Hello> {
        match frame.frame {
            Some(Frame::Hello(hello)) => Some(hello),
            _ => None,
        }
    }

    async fn open(
        mut client: PeerClient<Channel>,
        frames: ReceiverStream<LogFrame>,
    ) -> Result<Streaming<LogFrame>, Status> {
        client.log(frames).await.map(tonic::Response::into_inner)
    }

    fn receive(&self, frame: LogFrame) -> Result<(), &'static str> {
        let (session, event) = match frame.frame {
            Some(Frame::Response(response)) => (response.session, Event::Answer(response.body)),
            Some(Frame::Close(close)) => (close.session, Event::Closed(close.error)),
            _ => return Err("the peer sent an unexpected frame"),
        };
        // Unknown sessions were closed on this side; late answers are ignored.
        if let Some(waiting) = self.sessions.lock().open.get(&session) {
            let _ = waiting.send(event);
        }
        Ok(())
    }

    fn closed(&self, reason: &str) {
        let mut sessions = self.sessions.lock();
        sessions.closed = true;
        for (_, waiting) in sessions.open.drain() {
            let _ = waiting.send(Event::Closed(reason.to_owned()));
        }
    }
}
