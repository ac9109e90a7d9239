//! The network of a run: a network namespace for each node and one for the clients, joined by a bridge.
//!
//! Links between nodes are cut or harmed by the kernels of the namespaces, with nftables. Packets between data
//! centres can take a detour that delays them. Without root, `ip`, `nft` or `unshare`, all nodes share loopback,
//! and links cannot be harmed.
//!
//! Only open files of this process keep the namespaces, so they disappear with it, however it ends.

pub(crate) mod balancer;
mod delay;
pub mod link;
mod namespace;
pub(crate) mod probe;
pub mod relay;
pub mod shapes;

use crate::inject::Skipped;
use delay::{DEVICE, QUEUE_PACKETS};
use namespace::{Namespace, tool};
use shapes::Links;
use std::{collections::BTreeMap, io, net::Ipv4Addr, sync::OnceLock, time::Duration};
use tokio_util::sync::DropGuard;

/// Stands for the clients as the sender of a link.
pub(crate) const CLIENTS: usize = 249;

/// Harm to the packets of a link. Each kind has a set in `RULES`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    /// Packets vanish, as with a broken cable.
    Dropped,
    /// The sender gets a reset, as by a firewall.
    Refused,
    /// One in ten is lost.
    Lossy,
    /// About 200 KB per second.
    Narrow,
    /// Packets of more than 1,200 bytes vanish, as behind a tunnel with a wrong MTU.
    Large,
    /// Packets to this TCP port vanish. Connections that the receiver has opened still work.
    Port(u16),
}

impl Harm {
    const ALL: [Harm; 6] =
        [Harm::Dropped, Harm::Refused, Harm::Lossy, Harm::Narrow, Harm::Large, Harm::Port(0)];

    fn set(self) -> &'static str {
        match self {
            Harm::Dropped => "dropped",
            Harm::Refused => "refused",
            Harm::Lossy => "lossy",
            Harm::Narrow => "narrow",
            Harm::Large => "large",
            Harm::Port(_) => "closed",
        }
    }

    /// The element of its set that harms the link with another node.
    fn element(self, other: usize) -> String {
        match self {
            Harm::Port(port) => format!("{} . {port}", address(other)),
            _ => address(other).to_string(),
        }
    }
}

/// Rules in the namespace of each node. One brace per line: nft 1.0.6 rejects a set on one line.
const RULES: &str = "table ip chaos {
    set dropped { type ipv4_addr
    }
    set refused { type ipv4_addr
    }
    set lossy { type ipv4_addr
    }
    set narrow { type ipv4_addr
    }
    set large { type ipv4_addr
    }
    set closed { type ipv4_addr . inet_service
    }
    chain in {
        type filter hook input priority 0; policy accept;
        ip saddr @dropped counter drop
        ip saddr @lossy numgen random mod 10 0 counter drop
        ip saddr @narrow limit rate over 200 kbytes/second burst 16 kbytes counter drop
        ip saddr @large meta length > 1200 counter drop
        ip saddr . tcp dport @closed counter drop
    }
    chain out {
        type filter hook output priority 0; policy accept;
        ip daddr @refused counter reject with tcp reset
    }
}
";

/// A running network.
pub struct Net {
    /// Namespaces of the nodes and, at the end, of the clients. Empty if all share loopback.
    namespaces: Vec<Namespace>,
    /// Why there are no namespaces.
    note: String,
    /// Keeps the thread that delays packets.
    delay: OnceLock<DropGuard>,
}

impl Net {
    /// Creates the namespaces for this many nodes, unless they are not available or `loopback` is requested.
    pub fn start(nodes: usize, loopback: bool) -> Net {
        let created = match loopback {
            true => Err(io::Error::other("the nodes share loopback as requested")),
            false => create(nodes),
        };
        match created {
            Ok(namespaces) => Net { namespaces, note: String::new(), delay: OnceLock::new() },
            Err(error) => {
                Net { namespaces: Vec::new(), note: error.to_string(), delay: OnceLock::new() }
            }
        }
    }

    /// `namespaces` or `loopback`, for the verdict.
    pub fn kind(&self) -> &'static str {
        if self.namespaces.is_empty() { "loopback" } else { "namespaces" }
    }

    /// Address of a node.
    pub fn host(&self, node: usize) -> Ipv4Addr {
        if self.namespaces.is_empty() { Ipv4Addr::LOCALHOST } else { address(node) }
    }

    /// Address of a machine that joins later. It gets the ports of the first node, so it cannot share its address.
    pub fn further_host(&self, node: usize) -> Ipv4Addr {
        if self.namespaces.is_empty() { Ipv4Addr::new(127, 0, 0, 2) } else { address(node) }
    }

    /// Runs a function in the namespace of a node, on a new thread. Processes that it starts stay there.
    ///
    /// # Errors
    /// The namespace cannot be entered.
    pub fn inside<T: Send>(&self, node: usize, run: impl FnOnce() -> T + Send) -> io::Result<T> {
        match self.namespaces.get(node) {
            Some(namespace) => namespace.inside(run),
            None => Ok(run()),
        }
    }

    /// Runs a function in the namespace of the clients, like [`Net::inside`]. Runtimes that it starts stay there.
    ///
    /// # Errors
    /// The namespace cannot be entered.
    pub fn inside_clients<T: Send>(&self, run: impl FnOnce() -> T + Send) -> io::Result<T> {
        self.inside(self.namespaces.len().saturating_sub(1), run)
    }

    /// Checks that links between nodes can be harmed.
    ///
    /// # Errors
    /// The nodes share loopback.
    pub fn can_harm(&self) -> Result<(), Skipped> {
        match self.namespaces.is_empty() {
            true => Err(Skipped(format!("links cannot be harmed: {}", self.note))),
            false => Ok(()),
        }
    }

    /// Adds a round trip between the nodes of different data centres, for as long as the network exists. `dcs` has the
    /// data centre of each node. A machine that joins later is in another one. It can be called only once.
    pub(crate) fn delay(&self, dcs: &[&str], round_trip: Duration) -> io::Result<()> {
        self.can_harm().map_err(io::Error::other)?;
        let nodes = 0..self.namespaces.len() - 1;
        let mut devices = BTreeMap::new();
        for node in nodes.clone() {
            let own = address(node);
            devices.insert(own, self.inside(node, delay::create_device)??);

            let mut script = format!("link set {DEVICE} up txqueuelen {QUEUE_PACKETS}\n");
            for distant in nodes.clone().filter(|other| dcs.get(*other) != dcs.get(node)) {
                script += &format!("route add {} dev {DEVICE} src {own}\n", address(distant));
            }
            self.inside(node, || tool("ip", &["-batch", "-"], &script))??;
        }

        let guard = delay::start(devices, round_trip / 2)?;
        self.delay.set(guard).map_err(|_| io::Error::other("the network has a delay already"))
    }

    /// Harms links between nodes until [`Net::heal`].
    ///
    /// # Errors
    /// The nodes share loopback, or nft fails.
    pub fn harm(&self, harm: Harm, links: &Links) -> Result<(), Skipped> {
        self.can_harm()?;
        let mut elements: BTreeMap<usize, String> = BTreeMap::new();
        for (from, to) in links {
            // The sender's kernel refuses packets. The receiver's kernel does all other harm.
            let (at, other) = if harm == Harm::Refused { (from, to) } else { (to, from) };
            *elements.entry(*at).or_default() +=
                &format!("add element ip chaos {} {{ {} }}\n", harm.set(), harm.element(*other));
        }
        for (node, script) in elements {
            if let Err(error) = self.nft(node, &["-f", "-"], &script) {
                let _ = self.heal();
                return Err(Skipped(error.to_string()));
            }
        }
        Ok(())
    }

    /// Restores all links.
    ///
    /// # Errors
    /// nft fails.
    pub fn heal(&self) -> io::Result<()> {
        let flush = Harm::ALL.map(|harm| format!("flush set ip chaos {}\n", harm.set())).concat();
        for node in 0..self.namespaces.len().saturating_sub(1) {
            self.nft(node, &["-f", "-"], &flush)?;
        }
        Ok(())
    }

    /// Number of packets harmed so far.
    pub fn harmed(&self) -> u64 {
        let mut harmed = 0;
        for node in 0..self.namespaces.len().saturating_sub(1) {
            let rules = self.nft(node, &["list", "table", "ip", "chaos"], "").unwrap_or_default();
            let counters = rules.split("counter packets ").skip(1);
            let counts = counters.filter_map(|rest| rest.split(' ').next()?.parse::<u64>().ok());
            harmed += counts.sum::<u64>();
        }
        harmed
    }

    fn nft(&self, node: usize, arguments: &[&str], input: &str) -> io::Result<String> {
        self.inside(node, || tool("nft", arguments, input))?
    }
}

fn address(node: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 0, u8::try_from(node + 1).unwrap_or(u8::MAX))
}

/// Creates the namespaces. The bridge is in the namespace of the clients.
fn create(nodes: usize) -> io::Result<Vec<Namespace>> {
    let namespaces = (0..=nodes).map(|_| Namespace::new()).collect::<io::Result<Vec<_>>>()?;
    let clients = &namespaces[nodes];
    let mut script = format!(
        "link set lo up\n\
         link add hub type bridge\n\
         addr add {}/24 dev hub\n\
         link set hub up\n",
        address(CLIENTS)
    );
    for (node, namespace) in namespaces[..nodes].iter().enumerate() {
        script += &format!(
            "link add port{node} type veth peer name net0 netns {}\n\
             link set port{node} master hub up\n",
            namespace.path()
        );
    }
    clients.inside(|| tool("ip", &["-batch", "-"], &script))??;
    // The harness reserves the ports of the nodes, whose addresses it does not have.
    clients.inside(|| std::fs::write("/proc/sys/net/ipv4/ip_nonlocal_bind", "1"))??;
    for (node, namespace) in namespaces[..nodes].iter().enumerate() {
        let script =
            format!("link set lo up\naddr add {}/24 dev net0\nlink set net0 up\n", address(node));
        namespace.inside(|| tool("ip", &["-batch", "-"], &script))??;
        namespace.inside(|| tool("nft", &["-f", "-"], RULES))??;
    }
    Ok(namespaces)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        io::{ErrorKind, Read, Write},
        net::{SocketAddr, TcpListener, TcpStream, UdpSocket},
        time::Instant,
    };

    const PATIENCE: Duration = Duration::from_secs(10);

    fn listen(net: &Net, node: usize, port: u16) -> TcpListener {
        net.inside(node, || TcpListener::bind((address(node), port))).unwrap().unwrap()
    }

    /// Opens a connection from a node, or from the clients.
    fn connect(
        net: &Net,
        from: usize,
        to: &TcpListener,
        within: Duration,
    ) -> io::Result<TcpStream> {
        let connect = || TcpStream::connect_timeout(&to.local_addr().unwrap(), within);
        if from == CLIENTS { net.inside_clients(connect)? } else { net.inside(from, connect)? }
    }

    #[test]
    #[ignore = "make test-faults"]
    fn a_closed_port_stops_only_the_connections_to_it() {
        let net = Net::start(2, false);
        let Some(()) = testkit::available(net.can_harm()) else { return };
        let [closed, open] = [4_000, 4_001].map(|port| listen(&net, 1, port));
        let opposite = listen(&net, 0, 4_000);

        net.harm(Harm::Port(4_000), &Links::from([(0, 1), (CLIENTS, 1)])).unwrap();

        for from in [0, CLIENTS] {
            let error = connect(&net, from, &closed, Duration::from_millis(200)).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::TimedOut);
            connect(&net, from, &open, PATIENCE).unwrap();
        }
        connect(&net, 1, &opposite, PATIENCE).unwrap();
        net.heal().unwrap();
        connect(&net, 0, &closed, PATIENCE).unwrap();
    }

    #[test]
    #[ignore = "make test-faults"]
    fn packets_between_data_centres_are_late_and_large_ones_can_be_dropped() {
        let net = Net::start(3, false);
        let Some(()) = testkit::available(net.can_harm()) else { return };
        let bind = |node| net.inside(node, || UdpSocket::bind((address(node), 4_000)));
        let [near, receiver, far] = [0, 1, 2].map(|node| bind(node).unwrap().unwrap());
        receiver.set_read_timeout(Some(PATIENCE)).unwrap();
        let one_way = Duration::from_secs(1);
        net.delay(&["dc1", "dc1", "dc2"], 2 * one_way).unwrap();
        net.harm(Harm::Large, &Links::from([(2, 1)])).unwrap();

        let sent = Instant::now();
        for (sender, length) in [(&near, 1_400), (&far, 1_300), (&far, 1_000)] {
            sender.send_to(&vec![7; length], (address(1), 4_000)).unwrap();
        }

        let lengths = [(); 2].map(|()| receiver.recv(&mut [0; 2_000]).unwrap());
        assert_eq!(lengths, [1_400, 1_000]);
        assert!(sent.elapsed() >= one_way);
        assert_eq!(net.harmed(), 1);
    }

    #[test]
    #[ignore = "make test-faults"]
    fn each_harm_takes_effect_until_it_is_healed() {
        let net = Net::start(2, false);
        if net.kind() == "loopback" {
            return testkit::skip(&net.note);
        }
        let address = SocketAddr::from((net.host(1), 4_000));
        let listener = net.inside(1, || TcpListener::bind(address)).unwrap().unwrap();
        let connect = |within| {
            let connect = || TcpStream::connect_timeout(&address, Duration::from_millis(within));
            net.inside(0, connect).unwrap()
        };
        net.inside_clients(|| TcpStream::connect(address)).unwrap().unwrap();
        listener.accept().unwrap();

        let links = Links::from([(0, 1)]);
        net.harm(Harm::Dropped, &links).unwrap();
        assert_eq!(connect(200).unwrap_err().kind(), ErrorKind::TimedOut);
        assert!(net.harmed() > 0);
        net.heal().unwrap();
        let mut old = connect(10_000).unwrap();
        net.harm(Harm::Refused, &links).unwrap();
        assert_eq!(connect(10_000).unwrap_err().kind(), ErrorKind::ConnectionRefused);
        old.write_all(b"x").unwrap();
        assert_eq!(old.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
        net.heal().unwrap();
        listener.accept().unwrap();

        let datagrams = net.inside(0, || UdpSocket::bind("0.0.0.0:0")).unwrap().unwrap();
        let before = net.harmed();
        net.harm(Harm::Lossy, &links).unwrap();
        for _ in 0..500 {
            datagrams.send_to(b"x", address).unwrap();
        }
        assert!((1..200).contains(&(net.harmed() - before)));
        net.heal().unwrap();

        net.harm(Harm::Narrow, &links).unwrap();
        let (begun, mut sender) = (Instant::now(), connect(10_000).unwrap());
        let sending = std::thread::spawn(move || sender.write_all(&[7; 1_000_000]).unwrap());
        let mut received = Vec::new();
        listener.accept().unwrap().0.read_to_end(&mut received).unwrap();
        sending.join().unwrap();
        assert!(received == [7; 1_000_000] && begun.elapsed() > Duration::from_millis(500));
    }
}
