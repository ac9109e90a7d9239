//! Clusters that exist before a run: one from `holdfast dev`, or any deployment.

use crate::{cluster::HarnessError, operator::Operator, workload::Access};
use node::files::{decode, read_secret, read_text};
use ops::cluster::{ClusterError, Description};
use std::path::{Path, PathBuf};

/// A cluster that a run uses and does not harm.
#[derive(Clone, Debug)]
pub enum Existing {
    /// The directory of `holdfast dev --dir`, or the `cluster.json` in it. It has the operator's keys.
    Dev(PathBuf),
    /// A deployment, as its clients know it. The run erases its wallets afterwards.
    Deployment {
        /// Public endpoints, `https://HOST:PORT`.
        endpoints: Vec<String>,
        /// The CA certificate; `None` for the system's roots.
        ca: Option<PathBuf>,
        /// File with a registration token; `None` if registration is open.
        token_file: Option<PathBuf>,
    },
}

impl Existing {
    /// Reads the files. Returns the operator too, if there are keys for one.
    pub(crate) fn load(&self) -> Result<(Option<Operator>, Access), HarnessError> {
        Ok(match self {
            Existing::Dev(config) => dev(config)?,
            Existing::Deployment { endpoints, ca, token_file } => {
                (None, deployment(endpoints, ca.as_deref(), token_file.as_deref())?)
            }
        })
    }

    /// The arguments of `jepsen run` that name this cluster.
    pub(crate) fn arguments(&self) -> String {
        let flag = |name: &str, file: Option<&PathBuf>| {
            file.map_or(String::new(), |file| format!(" --{name} {}", file.display()))
        };
        match self {
            Existing::Dev(config) => flag("against", Some(config)),
            Existing::Deployment { endpoints, ca, token_file } => format!(
                " --endpoints {}{}{}",
                endpoints.join(","),
                flag("ca", ca.as_ref()),
                flag("registration-token-file", token_file.as_ref())
            ),
        }
    }
}

fn dev(config: &Path) -> Result<(Option<Operator>, Access), ClusterError> {
    let dir = if config.is_dir() { config } else { config.parent().unwrap_or(Path::new(".")) };
    let description = Description::load(dir)?;
    let files = description.operator();
    let Description { endpoints, nodes, .. } = description;
    // A witness is the last node, and clients get no endpoint of it.
    let names = nodes.iter().take(endpoints.len()).map(|node| node.name.clone()).collect();
    let operator = Operator::new(&files, nodes.into_iter().map(|node| (node.name, node.endpoint)))?;
    let access = Access { names, endpoints, ca_pem: read_text(&files.ca)?, ..Access::default() };
    Ok((Some(operator), access))
}

fn deployment(
    endpoints: &[String],
    ca: Option<&Path>,
    token_file: Option<&Path>,
) -> Result<Access, ClusterError> {
    let mut registration_token = String::new();
    if let Some(file) = token_file {
        let text = decode(file, &read_secret(file)?)?;
        let text = String::from_utf8_lossy(text.expose());
        registration_token.extend(text.lines().map(str::trim).find(|line| !line.is_empty()));
    }
    Ok(Access {
        names: endpoints.to_vec(),
        endpoints: endpoints.to_vec(),
        ca_pem: ca.map(read_text).transpose()?.unwrap_or_default(),
        registration_token,
        ..Access::default()
    })
}
