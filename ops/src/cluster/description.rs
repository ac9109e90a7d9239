//! Description of a running local cluster for scripts: `cluster.json` in its directory, and the first line of
//! `holdfast dev --json`.

use super::{Cluster, admin::OperatorFiles, files::unwritable};
use atomic_file::Access;
use node::error::FileError;
use serde::{Deserialize, Serialize};
use std::{
    fs, io,
    net::TcpStream,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

/// A running local cluster. The field names are a stable interface for scripts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    /// Public endpoints of all nodes, `https://HOST:PORT`.
    pub endpoints: Vec<String>,
    /// The CA certificate.
    pub ca: PathBuf,
    /// The operator's certificate.
    pub operator_cert: PathBuf,
    /// The operator's key.
    pub operator_key: PathBuf,
    /// The nodes.
    pub nodes: Vec<NodeDescription>,
}

/// One node of a running cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeDescription {
    /// Id in the cluster.
    pub id: u64,
    /// Name.
    pub name: String,
    /// Process id; `None` while the node is down.
    pub pid: Option<u32>,
    /// Data centre.
    pub dc: String,
    /// Directory with configuration, log and data.
    pub dir: PathBuf,
    /// Public endpoint.
    pub endpoint: String,
    /// Peer address.
    pub peer: String,
}

impl Description {
    /// Whether a cluster was started in this directory.
    pub fn exists(dir: &Path) -> bool {
        file_in(dir).exists()
    }

    /// Reads the description of the cluster in this directory. Its paths lie in this directory, also if that was moved
    /// or copied.
    ///
    /// # Errors
    /// No cluster was started there, the file is damaged, or it is a copy of a cluster that runs.
    pub fn load(dir: &Path) -> Result<Description, FileError> {
        let file = file_in(dir);
        let read = fs::read(&file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        let mut description: Description = read.map_err(|error| {
            let hint = "name the directory of a running `holdfast dev`";
            FileError::new(&file, format_args!("cannot be read: {error}; {hint}"))
        })?;
        if let Some(original) = description.running_original(dir) {
            let problem = format_args!(
                "is a copy of {}, whose nodes run on the same ports; stop them first",
                original.display()
            );
            return Err(FileError::new(dir, problem));
        }
        let dir = std::path::absolute(dir).map_err(FileError::unreadable(dir))?;
        let Description { ca, operator_cert, operator_key, nodes, .. } = &mut description;
        let node_dirs = nodes.iter_mut().map(|node| &mut node.dir);
        for path in [ca, operator_cert, operator_key].into_iter().chain(node_dirs) {
            *path = dir.join(path.file_name().unwrap_or_default());
        }
        Ok(description)
    }

    /// The directory from which `dir` was copied, if its cluster runs. Requests for the copy would reach that one.
    fn running_original(&self, dir: &Path) -> Option<&Path> {
        let original = self.ca.parent()?;
        let identity = |dir: &Path| fs::metadata(dir).map(|found| (found.dev(), found.ino())).ok();
        let is_copy = Self::exists(original) && identity(original)? != identity(dir)?;
        let mut peers = self.nodes.iter().filter_map(|node| node.peer.parse().ok());
        let listens = |peer| TcpStream::connect_timeout(&peer, Duration::from_secs(1)).is_ok();
        (is_copy && peers.any(listens)).then_some(original)
    }

    /// The operator's files.
    pub fn operator(&self) -> OperatorFiles {
        OperatorFiles {
            ca: self.ca.clone(),
            cert: self.operator_cert.clone(),
            key: self.operator_key.clone(),
        }
    }
}

impl Cluster {
    /// Returns the description of this cluster.
    pub fn description(&self) -> Description {
        let OperatorFiles { ca, cert, key } = self.operator();
        let nodes = self.nodes().iter().map(|node| NodeDescription {
            id: node.id,
            name: node.plan.name.clone(),
            pid: node.pid(),
            dc: node.plan.dc.clone(),
            dir: node.dir.clone(),
            endpoint: node.endpoint.clone(),
            peer: node.peer.clone(),
        });
        Description {
            endpoints: self.endpoints(),
            ca,
            operator_cert: cert,
            operator_key: key,
            nodes: nodes.collect(),
        }
    }

    /// Writes the description to the file that [`Description::load`] reads, atomically.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write_description(&self) -> Result<(), FileError> {
        let file = file_in(self.dir());
        serde_json::to_vec_pretty(&self.description())
            .map_err(io::Error::from)
            .and_then(|text| atomic_file::replace(&file, &text, Access::Public))
            .map_err(unwritable(&file))
    }
}

fn file_in(dir: &Path) -> PathBuf {
    dir.join("cluster.json")
}
