//! The address of a cluster.

use serde::{Deserialize, Serialize};

/// Connection settings of a cluster. The profile stores them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The nodes, each as `https://HOST:PORT`.
    pub endpoints: Vec<String>,
    /// The cluster's CA certificates, in PEM. If this is empty, the client trusts the system's roots.
    pub ca_pem: String,
}
