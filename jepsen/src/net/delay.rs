//! Delays packets between network namespaces.
//!
//! Many kernels lack `netem`, so a thread of the harness does its job. Each namespace routes its distant peers into a
//! TUN device. The thread reads each packet there, holds it, and writes it into the device of its destination. The
//! packets keep their order and their addresses, so the rules of the receiver still apply to them.

use rustix::fs::{Mode, OFlags};
use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read, Write},
    net::Ipv4Addr,
    sync::Arc,
    thread,
    time::Duration,
};
use tokio::{
    io::{Interest, unix::AsyncFd},
    runtime::Builder,
    sync::mpsc,
    time::{Instant, sleep_until},
};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Name of the TUN device in each namespace.
pub(super) const DEVICE: &str = "far0";
/// Maximum number of packets in the queue of each device, and in that of the thread.
pub(super) const QUEUE_PACKETS: usize = 10_000;
/// The MTU of a TUN device.
const PACKET_BYTES_MAX: usize = 1_500;

/// The TUN device of each namespace, by its address.
type Devices = BTreeMap<Ipv4Addr, Arc<AsyncFd<File>>>;

struct Packet {
    due: Instant,
    bytes: Vec<u8>,
}

/// Creates the TUN device in the namespace of this thread. It exists while the file is open.
pub(super) fn create_device() -> io::Result<File> {
    let flags = OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open("/dev/net/tun", flags, Mode::empty())?);
    tun::attach(&file, DEVICE)?;
    Ok(file)
}

/// Carries packets between the devices until the guard is dropped.
pub(super) fn start(files: BTreeMap<Ipv4Addr, File>, one_way: Duration) -> io::Result<DropGuard> {
    // On the runtime of the clients, their work would add to the delay.
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let stop = CancellationToken::new();
    let guard = stop.clone().drop_guard();
    let carry = move || runtime.block_on(stop.run_until_cancelled(carry(files, one_way)));
    thread::Builder::new().name("delay".to_owned()).spawn(carry)?;
    Ok(guard)
}

async fn carry(files: BTreeMap<Ipv4Addr, File>, one_way: Duration) -> io::Result<()> {
    let (sender, mut queue) = mpsc::channel(QUEUE_PACKETS);
    let mut devices = Devices::new();
    for (address, file) in files {
        let device = Arc::new(tun::register(file)?);
        tokio::spawn(receive(device.clone(), sender.clone(), one_way));
        devices.insert(address, device);
    }

    while let Some(packet) = queue.recv().await {
        sleep_until(packet.due).await;
        if let Some(device) = destination(&packet.bytes).and_then(|to| devices.get(&to)) {
            // A packet that the kernel refuses is lost, as on a real link.
            let _ = device.get_ref().write(&packet.bytes);
        }
    }
    Ok(())
}

async fn receive(device: Arc<AsyncFd<File>>, queue: mpsc::Sender<Packet>, one_way: Duration) {
    let mut buffer = [0; PACKET_BYTES_MAX];
    while let Ok(length) =
        device.async_io(Interest::READABLE, |mut file| file.read(&mut buffer)).await
    {
        let packet = Packet { due: Instant::now() + one_way, bytes: buffer[..length].to_vec() };
        if queue.send(packet).await.is_err() {
            return;
        }
    }
}

/// The destination of an IPv4 packet; `None` for any other packet.
fn destination(packet: &[u8]) -> Option<Ipv4Addr> {
    let version = packet.first()? >> 4;
    let octets: [u8; 4] = packet.get(16..20)?.try_into().ok()?;
    (version == 4).then_some(octets.into())
}

mod tun {
    #![allow(unsafe_code, reason = "two calls without a safe wrapper; see below")]

    use rustix::ioctl::{Opcode, Updater, ioctl, opcode};
    use std::{fs::File, io};
    use tokio::io::unix::AsyncFd;

    /// `_IOW('T', 202, int)`. In spite of that type, the kernel takes a `struct ifreq`.
    const TUNSETIFF: Opcode = opcode::write::<i32>(b'T', 202);
    /// `IFF_TUN | IFF_NO_PI`: bare IP packets.
    const FLAGS: u16 = 0x1001;
    /// A `struct ifreq` begins with the name, and the flags follow.
    const IFREQ_BYTES: usize = 40;
    const NAME_BYTES: usize = 16;

    pub(super) fn attach(file: &File, name: &str) -> rustix::io::Result<()> {
        let mut request = [0; IFREQ_BYTES];
        request[..name.len()].copy_from_slice(name.as_bytes());
        request[NAME_BYTES..NAME_BYTES + 2].copy_from_slice(&FLAGS.to_ne_bytes());
        // SAFETY: the kernel reads and writes one `struct ifreq`, which has at most 40 bytes, and follows no pointer.
        unsafe { ioctl(file, Updater::<TUNSETIFF, [u8; IFREQ_BYTES]>::new(&mut request)) }
    }

    pub(super) fn register(file: File) -> io::Result<AsyncFd<File>> {
        // SAFETY: a `File` owns its descriptor, and keeps it open until it is dropped.
        Ok(unsafe { AsyncFd::register(file) }?)
    }
}
