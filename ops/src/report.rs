//! The archive for a support ticket: the findings of the doctor, and status, log, metrics and settings of each node.
//!
//! None of these has a secret or the content of a wallet. A file that a node does not deliver is replaced by the error.

use crate::{backup::time_text, clock::now_ms, cluster::nodes::Nodes, doctor};
use flate2::{Compression, write::GzEncoder};
use futures::future::join_all;
use node::error::with_causes;
use std::io;

/// Name in the archive and path on the node.
const FILES: [(&str, &str); 4] = [
    ("status.json", "/v1/admin/status"),
    ("log.txt", "/support/log.txt"),
    ("metrics.txt", "/metrics"),
    ("config.toml", "/support/config.toml"),
];

/// A report.
pub struct Report {
    /// A name for its file, with the time.
    pub name: String,
    /// The files as tar and gzip.
    pub bytes: Vec<u8>,
    /// Number of files that are replaced by an error.
    pub missing: usize,
}

/// Collects a report, even if no node answers.
///
/// # Errors
/// The archive cannot be built.
pub async fn collect(nodes: &Nodes) -> io::Result<Report> {
    let endpoints = doctor::endpoints(nodes, &nodes.status().await.unwrap_or_default());
    let wanted = endpoints.iter().flat_map(|endpoint| FILES.map(|file| (endpoint, file)));
    let files = join_all(wanted.map(async |(endpoint, (name, path))| {
        let folder = endpoint.trim_start_matches("https://").replace([':', '/'], "_");
        (format!("{folder}/{name}"), nodes.get(endpoint, path).await.map(Vec::from))
    }));
    let (mut files, findings) = tokio::join!(files, doctor::of_cluster(nodes));
    let lines = |findings: Vec<doctor::Finding>| {
        findings.iter().map(|finding| format!("{finding}\n")).collect::<String>()
    };
    files.push(("doctor.txt".into(), findings.map(|findings| lines(findings).into_bytes())));

    let (time_ms, missing) = (now_ms(), files.iter().filter(|(_, file)| file.is_err()).count());
    let stem = format!("holdfast-report-{}", time_text(time_ms));
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (name, file) in files {
        let (name, bytes) = match file {
            Ok(bytes) => (name, bytes),
            Err(error) => (name + ".error", with_causes(&error).into_bytes()),
        };
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(time_ms / 1000);
        archive.append_data(&mut header, format!("{stem}/{name}"), &bytes[..])?;
    }
    Ok(Report { name: stem + ".tar.gz", bytes: archive.into_inner()?.finish()?, missing })
}
