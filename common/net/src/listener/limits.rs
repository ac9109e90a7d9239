//! Resource limits of a listener.

use std::time::Duration;

use super::frames::FrameRate;

/// Resource limits and timeouts of connections.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionLimits {
    /// Concurrent connections. Further ones are closed.
    pub connections: usize,
    /// Concurrent connections per IPv4 address or IPv6 /64 network.
    pub connections_per_address: usize,
    /// Concurrent requests per connection.
    pub streams: u32,
    /// Size of a request's headers.
    pub header_bytes: u32,
    /// HTTP/2 receive window per request.
    pub stream_window_bytes: u32,
    /// HTTP/2 receive window per connection.
    pub connection_window_bytes: u32,
    /// Buffered response bytes that the client has not taken yet.
    pub send_buffer_bytes: usize,
    /// Limit on frames that carry no request.
    pub frames: FrameRate,
    /// Timeout for the TLS handshake, and again for the first request's headers (HTTP/1.1) or the preface
    /// (HTTP/2).
    pub handshake: Duration,
    /// HTTP/1.1: time from a response to the end of the next request's headers. Proxies reuse connections and
    /// must close them first, because a request sent on a closing connection is lost.
    pub idle: Duration,
    /// Unread bytes of a request body that are discarded after the response.
    pub discard_bytes: usize,
    /// Timeout for discarding them. Zero turns discarding off.
    pub discard: Duration,
    /// How long the client may take no data while the server has some to send.
    pub stall: Duration,
    /// Idle time before an HTTP/2 keep-alive ping.
    pub keepalive: Duration,
    /// Timeout for the answer to that ping. It waits behind all responses that the client's window admits.
    pub keepalive_answer: Duration,
    /// How long pending requests may run after shutdown.
    pub drain: Duration,
}

impl ConnectionLimits {
    /// For the public port: strict limits for unknown clients.
    pub const PUBLIC: Self = Self {
        connections: 10_000,
        connections_per_address: 1_000,
        streams: 128,
        header_bytes: 16 << 10,
        stream_window_bytes: 256 << 10,
        connection_window_bytes: 1 << 20,
        send_buffer_bytes: 64 << 10,
        frames: FrameRate { burst: 10_000, per_second: 1_000 },
        handshake: Duration::from_secs(10),
        idle: Duration::from_secs(180),
        discard_bytes: 64 << 20,
        discard: Duration::from_secs(30),
        stall: Duration::from_secs(20),
        keepalive: Duration::from_secs(30),
        keepalive_answer: Duration::from_secs(60),
        drain: Duration::from_secs(10),
    };

    /// For peers: few connections with much data. The node that dialled detects a dead connection, and pings
    /// often on links with short queues; this side only cleans up, so its timeouts are long enough for a slow
    /// link full of snapshot data. Peers read responses while they send, and must stop sending a snapshot
    /// that was refused, so request bodies are not discarded.
    pub const PEER: Self = Self {
        connections: 1_000,
        connections_per_address: 1_000,
        // Each relayed watch takes one.
        streams: 16_384,
        header_bytes: 16 << 10,
        stream_window_bytes: 4 << 20,
        connection_window_bytes: 16 << 20,
        send_buffer_bytes: 1 << 20,
        frames: FrameRate { burst: 100_000, per_second: 100_000 },
        handshake: Duration::from_secs(3),
        idle: Duration::from_secs(180),
        discard_bytes: 0,
        discard: Duration::ZERO,
        stall: Duration::from_secs(60),
        keepalive: Duration::from_secs(15),
        keepalive_answer: Duration::from_secs(60),
        drain: Duration::from_millis(500),
    };
}
