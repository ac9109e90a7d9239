//! Files, ports and process of one node of etcd or Vault.

use crate::delay::Proxy;
use anyhow::Context;
use ops::cluster::{
    authority::Authority,
    files::{make_dir, write_secret},
    ports::ReservedPort,
};
use std::{
    fs::{self, File},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

const HOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

pub(super) struct Node {
    pub(super) name: &'static str,
    /// The working directory, with `ca.pem`, `node.pem`, `node.key` and `data`.
    pub(super) dir: PathBuf,
    pub(super) public: ReservedPort,
    /// The port that the other nodes connect to.
    pub(super) peer: ReservedPort,
    proxy: Option<Proxy>,
    process: Option<Child>,
}

impl Node {
    pub(super) fn create(
        name: &'static str,
        parent: &Path,
        authority: &Authority,
    ) -> anyhow::Result<Node> {
        let dir = parent.join(name);
        make_dir(&dir.join("data"))?;
        let credential = authority.node(name, "dc1", &[HOST.to_string()])?;
        write_secret(&dir.join("ca.pem"), authority.certificate().as_bytes())?;
        write_secret(&dir.join("node.pem"), credential.certificate.as_bytes())?;
        write_secret(&dir.join("node.key"), credential.key.as_bytes())?;
        let (public, peer) = (ReservedPort::any(HOST)?, ReservedPort::any(HOST)?);
        Ok(Node { name, dir, public, peer, proxy: None, process: None })
    }

    pub(super) fn url(&self) -> String {
        format!("https://{}", self.public.address())
    }

    /// The address at which the process listens for other nodes.
    pub(super) fn listen_peer(&self) -> SocketAddr {
        self.proxy.as_ref().map_or(self.peer.address(), Proxy::target)
    }

    pub(super) fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    pub(super) fn start(&mut self, program: &Path, arguments: &str) -> anyhow::Result<()> {
        let log = File::create(self.dir.join("log"))?;
        // The node gets SIGKILL when this program's main thread ends, however it ends.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(std::path::absolute(program)?);
        command.args(arguments.split_whitespace()).current_dir(&self.dir);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        self.process = Some(command.spawn().context("start a node with setpriv of util-linux")?);
        Ok(())
    }

    /// Ends the process, and gives its peer address to a proxy.
    pub(super) async fn insert_proxy(&mut self) -> anyhow::Result<()> {
        self.kill();
        self.proxy = Some(Proxy::start(self.peer.address()).await?);
        Ok(())
    }

    /// Context for an error.
    pub(super) fn last_log_line(&self) -> String {
        let log = fs::read_to_string(self.dir.join("log")).unwrap_or_default();
        format!("the log of {} ends with: {}", self.name, log.lines().last().unwrap_or_default())
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            // Errors are ignored: the process may be gone already.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}
