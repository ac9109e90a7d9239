//! Writes and extends the files of a cluster on real hosts, and renews its certificates.

use super::{
    ClusterError,
    admin::OperatorFiles,
    authority::{Authority, Credential},
    files::{self, PreparedNode, Shared},
    plan::{self, NodePlan, Overrides, PlanError},
};
use atomic_file::{Access, Draft};
use node::{
    config::{Config, FILE_SETTINGS},
    epoch_key,
    error::FileError,
    expiry::{self, Holder},
    files::read_secret,
    settings::RegistrationMode,
};
use serde::Serialize;
use std::{
    fs,
    path::{Path, PathBuf},
};
use types::Secret;

/// A cluster with one host per node.
pub struct RealHosts<'a> {
    /// The cluster's name, part of all its certificates.
    pub cluster: &'a str,
    /// The nodes.
    pub nodes: &'a [NodePlan],
    /// Further hosts under which clients reach any node, such as that of a load balancer.
    pub aliases: &'a [String],
    /// Accept that the loss of one data centre can stop the cluster and lose acknowledged writes.
    pub allow_single_dc: bool,
    /// The public port of every node.
    pub public_port: u16,
    /// The peer port of every node.
    pub peer_port: u16,
    /// Allow every caller to create wallets.
    pub open_registration: bool,
    /// The key-file passphrase. Every node then starts locked until an operator unlocks it.
    pub passphrase: Option<Secret>,
    /// Data directory of every node. Default: next to its configuration.
    pub data_dir: Option<PathBuf>,
    /// Archive of scheduled backups.
    pub backup_to: Option<&'a str>,
    /// Archive of the journal. Default: that of the backups.
    pub journal_to: Option<&'a str>,
}

/// Writes the CA, certificates, epoch key and one configuration per node into a new directory. Removes the directory if
/// that fails.
///
/// # Errors
/// The plan is invalid, the directory exists, or a file cannot be written.
pub fn prepare(dir: &Path, hosts: &RealHosts<'_>) -> Result<Vec<PreparedNode>, ClusterError> {
    plan::check_name("the cluster name", hosts.cluster)?;
    plan::check(hosts.nodes, hosts.allow_single_dc)?;
    hosts.aliases.iter().try_for_each(|alias| plan::check_host(alias))?;
    [hosts.backup_to, hosts.journal_to].into_iter().flatten().try_for_each(check_archive)?;
    if hosts.public_port == hosts.peer_port {
        let problem =
            format!("port {} cannot be both the public and the peer port", hosts.peer_port);
        return Err(PlanError(problem).into());
    }
    files::fill_dir(dir, || write_cluster(dir, hosts))
}

/// A relative path would start at each node's configuration, and so put the backups on the nodes' own disks.
pub(super) fn check_archive(archive: &str) -> Result<(), PlanError> {
    // A secret may contain a slash, and a prefix may contain an `@`.
    let authority = archive.split_once("://").and_then(|(_, rest)| rest.split('/').next());
    if archive.contains('@') && authority.is_some_and(|text| text.contains([':', '@'])) {
        let problem =
            "the address of an archive takes no credentials; write them into holdfast.env";
        return Err(PlanError(problem.into()));
    }
    let is_valid = match archive.split_once("://") {
        Some((scheme, bucket)) => scheme == "s3" && !bucket.is_empty() && !bucket.starts_with('/'),
        None => Path::new(archive).is_absolute(),
    };
    if is_valid {
        return Ok(());
    }
    Err(PlanError(format!(
        "{archive:?} is no archive for all nodes; name s3://BUCKET/PREFIX, or the absolute path of a directory \
         that all nodes mount"
    )))
}

fn write_cluster(dir: &Path, hosts: &RealHosts<'_>) -> Result<Vec<PreparedNode>, ClusterError> {
    let authority = Authority::new(hosts.cluster)?;
    files::write_authority(dir, &authority, hosts.aliases)?;
    // 32 random bytes cannot be guessed, and in hex they are one word to copy.
    let token = (!hosts.open_registration).then(|| hex::encode(rand::random::<[u8; 32]>()));
    let mut overrides = overrides(hosts.passphrase.is_some(), hosts.data_dir.as_deref());
    for (key, archive) in [("backup.to", hosts.backup_to), ("backup.journal_to", hosts.journal_to)]
    {
        if let Some(archive) = archive {
            overrides.insert(key.into(), archive.into());
        }
    }
    let shared = Shared {
        dir,
        authority: &authority,
        epoch_key: &epoch_key::generate(hosts.passphrase.as_ref()),
        registration_token: token.as_deref(),
        overrides: &overrides,
        peers: &hosts.nodes.iter().map(|node| node.authority(hosts.peer_port)).collect::<Vec<_>>(),
    };
    let write = |node| shared.write_node(node, hosts.public_port, hosts.peer_port);
    hosts.nodes.iter().map(write).collect()
}

fn overrides(encrypted: bool, data_dir: Option<&Path>) -> Overrides {
    let source = encrypted.then(|| ("epoch_key.source".to_owned(), "passphrase".into()));
    let data_dir =
        data_dir.map(|dir| ("data_dir".to_owned(), dir.to_string_lossy().into_owned().into()));
    source.into_iter().chain(data_dir).collect()
}

/// The settings that all nodes share, and the files beside the configuration that they name, each with the name of
/// its copy. Every node has its own epoch key and registration token anyway.
fn shared_settings(model: &Config) -> (Overrides, Vec<(PathBuf, String)>) {
    let (mut settings, mut copies) = (model.shared.clone(), Vec::new());
    settings.retain(|key, _| key != "epoch_key.file" && key != "registration.token_file");
    for (key, value) in &mut settings {
        if let Some((table, setting)) = key.split_once('.')
            && FILE_SETTINGS.contains(&setting)
            && let Some(file) = value.as_str().map(Path::new).filter(|file| file.is_relative())
            && let Some(name) = file.file_name()
        {
            let copy = format!("{table}-{}", name.display());
            copies.push((model.file.with_file_name(file), copy.clone()));
            *value = copy.into();
        }
    }
    (settings.into_iter().collect(), copies)
}

/// A cluster's directory, as written by [`prepare`].
pub(super) struct Existing {
    pub(super) authority: Authority,
    /// Configurations by name; at least one.
    pub(super) nodes: Vec<Config>,
}

impl Existing {
    pub(super) fn load(dir: &Path) -> Result<Existing, ClusterError> {
        let mut files = Vec::from_iter(list_sorted(dir)?.iter().map(|it| it.join("config.toml")));
        files.retain(|file| file.is_file());
        let nodes = files.iter().map(|file| Config::load(file)).collect::<Result<Vec<_>, _>>()?;
        let Some(first) = nodes.first() else {
            let problem = "no node of a cluster; write one with `holdfast cluster new`";
            return Err(FileError::new(dir, problem).into());
        };
        let (certificate, key) = (dir.join("ca.pem"), dir.join("ca.key"));
        if !key.exists() {
            let problem = "missing; copy the CA key back for as long as this command takes";
            return Err(FileError::new(&key, problem).into());
        }
        let text = fs::read_to_string(&certificate).map_err(FileError::unreadable(&certificate))?;
        let authority = Authority::load(&first.identity.cluster, text, &read_secret(&key)?)?;
        Ok(Existing { authority, nodes })
    }

    /// Writes nodes like the first one. They will find each other and the `others`.
    pub(super) fn write_nodes(
        &self,
        dir: &Path,
        nodes: &[NodePlan],
        others: &[Config],
    ) -> Result<Vec<PreparedNode>, ClusterError> {
        let model = &self.nodes[0];
        let settings = &model.settings;
        let token = match settings.registration.mode {
            RegistrationMode::Token => Some(read_secret(&settings.registration.token_file)?),
            _ => None,
        };
        let token =
            token.as_ref().map(|token| String::from_utf8_lossy(token.expose()).trim().to_owned());
        let is_beside = model.file.parent().is_some_and(|home| settings.data_dir.starts_with(home));
        let data_dir = (!is_beside).then_some(settings.data_dir.as_path());
        let peers = others.iter().map(|node| node.settings.advertise.peer.clone());
        let peers = peers.chain(nodes.iter().map(|node| node.authority(model.peer.port())));
        let (shared_settings, copies) = shared_settings(model);
        let shared = Shared {
            dir,
            authority: &self.authority,
            epoch_key: &read_secret(&settings.epoch_key.file)?,
            registration_token: token.as_deref(),
            overrides: &overrides(false, data_dir).into_iter().chain(shared_settings).collect(),
            peers: &peers.collect::<Vec<_>>(),
        };
        let new_dirs = nodes.iter().map(|node| dir.join(&node.name)).filter(|dir| !dir.exists());
        let new_dirs: Vec<PathBuf> = new_dirs.collect();
        let write = |node| {
            let written = shared.write_node(node, model.public.port(), model.peer.port())?;
            for (file, copy) in &copies {
                fs::copy(file, written.dir.join(copy)).map_err(FileError::unreadable(file))?;
            }
            Ok(written)
        };
        nodes.iter().map(write).collect::<Result<_, _>>().inspect_err(|_| {
            // Directories of an incomplete attempt would block the next one.
            for dir in &new_dirs {
                let _ = fs::remove_dir_all(dir);
            }
        })
    }
}

/// Writes the files of further nodes into the directory that [`prepare`] wrote. Keys, ports and all shared
/// settings are copied from the first node. Removes the new files if that fails.
///
/// # Errors
/// The directory holds no cluster, the CA key is missing, or a name is taken.
pub fn add(dir: &Path, nodes: &[NodePlan]) -> Result<Vec<PreparedNode>, ClusterError> {
    let existing = Existing::load(dir)?;
    existing.write_nodes(dir, nodes, &existing.nodes)
}

/// Writes `operator-NAME.pem` and `operator-NAME.key` into the directory of a cluster.
///
/// # Errors
/// The directory holds no cluster, the CA key is missing, or the name is taken.
pub fn operator(dir: &Path, name: &str) -> Result<OperatorFiles, ClusterError> {
    plan::check_name("the operator's name", name)?;
    let credential = Existing::load(dir)?.authority.operator(name)?;
    let files = OperatorFiles::of(dir, &format!("operator-{name}"));
    files::write_credential(&dir.join(format!("operator-{name}")), &credential)?;
    Ok(files)
}

/// A renewed certificate.
#[derive(Clone, Debug, Serialize)]
pub struct Renewed {
    /// The node's name, `operator`, or `operator-NAME`.
    pub name: String,
    /// The certificate.
    pub certificate: PathBuf,
    /// Its key.
    pub key: PathBuf,
}

/// Signs new certificates with new keys for the named nodes of the cluster in `dir`, or for all nodes if `names` is
/// empty. With `operator`, also for the first operator, and for each further one whose key is in `dir`. Names in the
/// certificates stay the same.
///
/// # Errors
/// The directory holds no cluster, the CA key is missing, or a node does not exist.
pub fn renew(dir: &Path, names: &[String], operator: bool) -> Result<Vec<Renewed>, ClusterError> {
    let Existing { authority, nodes } = Existing::load(dir)?;
    let exists = |name: &&String| nodes.iter().any(|node| node.identity.name == **name);
    if let Some(name) = names.iter().find(|name| !exists(name)) {
        return Err(FileError::new(dir, format_args!("no node named {name}")).into());
    }
    let mut renewed = Vec::new();
    for node in &nodes {
        let (identity, files) = (&node.identity, &node.settings.tls);
        if names.is_empty() || names.contains(&identity.name) {
            let hosts = certified_hosts(dir, node)?;
            let credential = authority.node(&identity.name, &identity.dc, &hosts)?;
            renewed.push(replace(&identity.name, &files.cert, &files.key, &credential)?);
        }
    }
    if operator {
        let OperatorFiles { cert, key, .. } = OperatorFiles::of(dir, "operator");
        renewed.push(replace("operator", &cert, &key, &authority.operator("admin")?)?);
        for name in further_operators(dir)? {
            let stem = format!("operator-{name}");
            let OperatorFiles { cert, key, .. } = OperatorFiles::of(dir, &stem);
            renewed.push(replace(&stem, &cert, &key, &authority.operator(&name)?)?);
        }
    }
    Ok(renewed)
}

/// Gives the root of the cluster in `dir` a later end, if that is due. Returns the files that have changed.
///
/// # Errors
/// The directory holds no cluster, or the CA key is missing.
pub fn extend_root(dir: &Path) -> Result<Vec<PathBuf>, ClusterError> {
    let Existing { authority, nodes } = Existing::load(dir)?;
    let Some(root) = authority.extend()? else { return Ok(Vec::new()) };
    let mut changed = Vec::new();
    // The cluster's own file comes last, so that the next run finishes an interrupted one.
    for file in nodes.into_iter().map(|node| node.settings.tls.ca).chain([dir.join("ca.pem")]) {
        let old = fs::read_to_string(&file).map_err(FileError::unreadable(&file))?;
        let new = root.replace_in(&old);
        if new != old {
            let draft = Draft::new(&file, Access::Public).and_then(|it| it.write(new.as_bytes()));
            draft.and_then(|draft| draft.commit()).map_err(files::unwritable(&file))?;
            changed.push(file);
        }
    }
    Ok(changed)
}

/// Warnings if the certificates that the cluster in `dir` signs now outlive its root or a cross-certificate.
pub fn authority_warnings(dir: &Path) -> Vec<String> {
    let Ok(Existing { authority, .. }) = Existing::load(dir) else { return Vec::new() };
    let ends = [
        (Holder::Authority, authority.root_ends_s()),
        (Holder::Cross(None), authority.cross_ends_s()),
    ];
    let dir = dir.display().to_string();
    ends.into_iter().filter_map(|(holder, ends_s)| expiry::warning(holder, ends_s?, &dir)).collect()
}

/// The name in each `operator-NAME.key` of `dir`.
fn further_operators(dir: &Path) -> Result<Vec<String>, FileError> {
    let name = |file: &PathBuf| {
        let name = file.file_name()?.to_str()?.strip_prefix("operator-")?.strip_suffix(".key");
        name.map(str::to_owned)
    };
    Ok(list_sorted(dir)?.iter().filter_map(name).collect())
}

fn list_sorted(dir: &Path) -> Result<Vec<PathBuf>, FileError> {
    let entries = fs::read_dir(dir).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let entries = entries.map_err(FileError::unreadable(dir))?;
    let mut paths = Vec::from_iter(entries.iter().map(fs::DirEntry::path));
    paths.sort();
    Ok(paths)
}

/// The hosts for the certificate of a node of the cluster in `dir`.
pub(super) fn certified_hosts(dir: &Path, node: &Config) -> Result<Vec<String>, FileError> {
    let peer = &node.settings.advertise.peer;
    let host = peer.rsplit_once(':').map_or(peer.as_str(), |(host, _)| host);
    files::hosts_of(dir, host.trim_start_matches('[').trim_end_matches(']'))
}

/// Replaces key and certificate, each atomically.
fn replace(
    name: &str,
    certificate: &Path,
    key: &Path,
    credential: &Credential,
) -> Result<Renewed, FileError> {
    let draft = |file: &Path, text: &str, access| {
        Draft::new(file, access)
            .and_then(|draft| draft.write(text.as_bytes()))
            .map_err(files::unwritable(file))
    };
    // Both are written first, so that a full disk leaves a pair that matches.
    let new_key = draft(key, &credential.key, Access::Private)?;
    let new_certificate = draft(certificate, &credential.certificate, Access::Public)?;
    new_key.commit().map_err(files::unwritable(key))?;
    new_certificate.commit().map_err(files::unwritable(certificate))?;
    Ok(Renewed { name: name.to_owned(), certificate: certificate.into(), key: key.into() })
}
