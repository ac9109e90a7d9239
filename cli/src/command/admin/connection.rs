//! Arguments and environment variables that name a cluster and its operator.

use crate::{failure::Failure, login, passphrase};
use ops::cluster::{
    Description,
    admin::{OperatorFiles, operator_tls, tls_config},
    nodes::Nodes,
};
use std::{env, path::PathBuf};

/// Environment variable with the cluster's endpoints, used if no argument names them.
const ENDPOINTS: &str = "HOLDFAST_ENDPOINTS";

/// Where the cluster is, and who asks.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Cluster and operator")]
pub(super) struct OperatorArgs {
    /// Public endpoints of the cluster, tried in order [env: HOLDFAST_ENDPOINTS].
    #[arg(long, global = true, value_name = "URL", value_delimiter = ',')]
    endpoints: Vec<String>,
    /// CA certificate of the cluster [env: HOLDFAST_CA].
    #[arg(long, global = true, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// The operator's certificate [env: HOLDFAST_CERT].
    #[arg(long, global = true, value_name = "FILE")]
    cert: Option<PathBuf>,
    /// Its key [env: HOLDFAST_KEY].
    #[arg(long, global = true, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Directory of a `holdfast dev` cluster. Replaces the three files above and the environment.
    #[arg(long, global = true, value_name = "DIR", conflicts_with_all = ["ca", "cert", "key"])]
    dev: Option<PathBuf>,
    /// File of `admin login`, in place of a certificate. Default: ~/.holdfast-login [env: HOLDFAST_LOGIN].
    #[arg(long, global = true, value_name = "FILE", conflicts_with_all = ["cert", "key"])]
    login: Option<PathBuf>,
}

impl OperatorArgs {
    /// Whether the arguments or the environment name a cluster.
    pub(super) fn names_cluster(&self) -> bool {
        self.dev.is_some() || !self.endpoints.is_empty() || env::var_os(ENDPOINTS).is_some()
    }

    pub(super) fn login_file(&self) -> PathBuf {
        let given = self.login.clone().or_else(|| env::var_os("HOLDFAST_LOGIN").map(PathBuf::from));
        login::file_or(given, ".holdfast-login")
    }

    pub(super) fn endpoints(&self) -> Result<Vec<String>, Failure> {
        let endpoints = match &self.dev {
            _ if !self.endpoints.is_empty() => self.endpoints.clone(),
            Some(dir) => Description::load(dir)?.endpoints,
            None => env::var(ENDPOINTS)
                .unwrap_or_default()
                .split(',')
                .filter(|url| !url.is_empty())
                .map(str::to_owned)
                .collect(),
        };
        if endpoints.is_empty() {
            return Err(Failure::usage(
                "--endpoints is missing; name at least one https://HOST:PORT",
            ));
        }
        Ok(endpoints)
    }

    /// Paths of the operator's certificate and key.
    pub(super) fn files(&self) -> Result<OperatorFiles, Failure> {
        Ok(match &self.dev {
            Some(dir) => Description::load(dir)?.operator(),
            None => {
                let ca = self.ca()?;
                let cert = file(&self.cert, "--cert", "HOLDFAST_CERT")?;
                let key = file(&self.key, "--key", "HOLDFAST_KEY")?;
                passphrase::check_path(&key, "--key")?;
                OperatorFiles { ca, cert, key }
            }
        })
    }

    /// Path of the CA certificate, which is enough to verify backups.
    pub(super) fn ca(&self) -> Result<PathBuf, Failure> {
        match &self.dev {
            Some(dir) => Ok(Description::load(dir)?.ca),
            None => file(&self.ca, "--ca", "HOLDFAST_CA"),
        }
    }
}

/// The file of an argument, or else of an environment variable.
fn file(given: &Option<PathBuf>, option: &str, variable: &str) -> Result<PathBuf, Failure> {
    given.clone().or_else(|| env::var_os(variable).map(PathBuf::from)).ok_or_else(|| {
        let hint = "name the file, or a local cluster with --dev DIR";
        Failure::usage(format!("{option} is missing; {hint}"))
    })
}

/// The nodes of a cluster, and the operator's files.
pub(super) struct Connection {
    pub(super) nodes: Nodes,
    pub(super) ca: PathBuf,
    /// `None` with a login.
    pub(super) files: Option<OperatorFiles>,
}

impl Connection {
    pub(super) fn new(args: &OperatorArgs) -> Result<Connection, Failure> {
        let (ca, login) = (args.ca()?, args.login_file());
        let has_certificate =
            args.dev.is_some() || args.cert.is_some() || env::var_os("HOLDFAST_CERT").is_some();
        if args.login.is_some() || !has_certificate && login.exists() {
            let nodes =
                Nodes::with_login(args.endpoints()?, tls_config(&ca, None)?, login::load(&login)?);
            return Ok(Connection { nodes, ca, files: None });
        }
        let files = args.files()?;
        Ok(Connection {
            nodes: Nodes::new(args.endpoints()?, operator_tls(&files)?),
            ca: files.ca.clone(),
            files: Some(files),
        })
    }

    /// The operator's files, for commands that sign.
    pub(super) fn signer(&self) -> Result<&OperatorFiles, Failure> {
        self.files.as_ref().ok_or_else(|| Failure::usage("archives are signed with an operator's certificate; name one, or use `admin backup now`"))
    }
}
