//! Warnings about certificates that expire soon.

use node::expiry::{Holder, warning};
use ops::cluster::admin::OperatorFiles;
use proto::admin::Node;

/// Warnings about the operator's certificate and the CA certificate.
pub(super) fn of_files(files: Option<&OperatorFiles>) -> Vec<String> {
    files.map(|own| own.expiry_warnings(&directory(files))).unwrap_or_default()
}

/// Warnings about node certificates that expire soon.
pub(super) fn of_nodes(nodes: &[Node], files: Option<&OperatorFiles>) -> Vec<String> {
    let dir = directory(files);
    let serving = nodes.iter().filter(|node| node.state != "removed");
    let certificates = serving.flat_map(|node| {
        [
            (Holder::Node(&node.name), node.certificate_ends_s),
            (Holder::Cross(Some(&node.name)), node.cross_certificate_ends_s),
            (Holder::Public(&node.name), node.public_certificate_ends_s),
        ]
    });
    certificates.filter_map(|(holder, ends_s)| warning(holder, ends_s?, &dir)).collect()
}

/// The directory written by `holdfast cluster new`, if the operator's files are still in it.
fn directory(files: Option<&OperatorFiles>) -> String {
    let parent =
        files.and_then(|files| files.cert.parent()).filter(|dir| dir.join("ca.pem").is_file());
    match parent.map(|dir| dir.display().to_string()) {
        None => "DIR".to_owned(),
        Some(dir) if dir.is_empty() => ".".to_owned(),
        Some(dir) if dir.contains(char::is_whitespace) => format!("'{dir}'"),
        Some(dir) => dir,
    }
}
