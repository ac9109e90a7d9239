//! A TCP proxy that adds the distance between data centres. It needs neither root nor netem.
//!
//! Threads keep the time, because tokio's timers round up to a millisecond. Their wake-ups add to the delay, and their
//! CPU time counts as that of the clients.

use ops::cluster::ports::ReservedPort;
use std::{
    io::{self, Read, Write},
    net::{Shutdown, SocketAddr, TcpStream},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};
use tokio::{net::TcpListener, task::JoinSet};

pub(crate) const ROUND_TRIP: Duration = Duration::from_millis(3);

/// Accepts connections until it is dropped.
pub(crate) struct Proxy {
    target: ReservedPort,
    _listener: JoinSet<()>,
}

impl Proxy {
    /// Takes over the address of a stopped node, which must then listen at [`Proxy::target`].
    pub(crate) async fn start(address: SocketAddr, round_trip: Duration) -> io::Result<Proxy> {
        let listener = TcpListener::bind(address).await?;
        let target = ReservedPort::any(address.ip())?;
        let (to, mut task) = (target.address(), JoinSet::new());
        task.spawn(async move {
            while let Ok((caller, _)) = listener.accept().await {
                // While the node is down, the caller sees a closed connection.
                let _ = caller.into_std().and_then(|caller| connect(caller, to, round_trip / 2));
            }
        });
        Ok(Proxy { target, _listener: task })
    }

    pub(crate) fn target(&self) -> SocketAddr {
        self.target.address()
    }
}

fn connect(caller: TcpStream, to: SocketAddr, delay: Duration) -> io::Result<()> {
    caller.set_nonblocking(false)?;
    let node = TcpStream::connect(to)?;
    forward(caller.try_clone()?, node.try_clone()?, delay)?;
    forward(node, caller, delay)
}

/// One thread reads while the other waits, so that the delays of messages overlap.
fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, in_flight) = mpsc::sync_channel(1_024);
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer)
            && sender.send((Instant::now() + delay, buffer[..length].to_vec())).is_ok()
        {}
    });
    thread::spawn(move || {
        for (due, bytes) in in_flight {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)?;
        }
        to.shutdown(Shutdown::Write)
    });
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_arrive_in_order_and_their_delays_overlap() {
    let round_trip = Duration::from_millis(200);
    let port = ReservedPort::any([127, 0, 0, 1].into()).unwrap();
    let proxy = Proxy::start(port.address(), round_trip).await.unwrap();
    let echo = std::net::TcpListener::bind(proxy.target()).unwrap();
    thread::spawn(move || echo.accept().and_then(|(peer, _)| io::copy(&mut &peer, &mut &peer)));
    // At least 128 reads in each direction.
    let (sent, mut received) = (b"0123456".repeat(1_200_000), Vec::new());
    let mut caller = TcpStream::connect(port.address()).unwrap();

    let since = Instant::now();
    caller.write_all(&sent).unwrap();
    caller.shutdown(Shutdown::Write).unwrap();
    caller.read_to_end(&mut received).unwrap();

    assert!((round_trip..round_trip * 50).contains(&since.elapsed()), "{:?}", since.elapsed());
    assert!(received == sent);
}
