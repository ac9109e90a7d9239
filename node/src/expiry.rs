//! Warnings about certificates that expire soon, with the command that renews them.

use std::time::{SystemTime, UNIX_EPOCH};
use time::OffsetDateTime;

/// A warning is due this long before the expiry.
const AHEAD_S: u64 = 30 * 24 * 3600;
/// The same for publicly trusted certificates. They are short-lived, and ACME clients renew them 15 to 30 days ahead.
const PUBLIC_AHEAD_S: u64 = 7 * 24 * 3600;
/// The same for the authority and its cross-certificates: from then on, new certificates would outlive them.
const AUTHORITY_AHEAD_S: u64 = 730 * 24 * 3600;

/// Holder of a certificate.
#[derive(Clone, Copy, Debug)]
pub enum Holder<'a> {
    /// A node, by name.
    Node(&'a str),
    /// A node, by name, with its publicly trusted certificate.
    Public(&'a str),
    /// An operator, by name.
    Operator(&'a str),
    /// The cluster's CA.
    Authority,
    /// A cross-certificate that the node of this name presents, or else one in the cluster's `ca.pem`.
    Cross(Option<&'a str>),
}

/// Returns a warning if the certificate expires within 30 days (a public one: 7, the authority: 730) or has expired. `dir`
/// is the directory written by `holdfast cluster new`, as it appears in commands.
pub fn warning(holder: Holder<'_>, ends_s: u64, dir: &str) -> Option<String> {
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    warning_at(now_s, holder, ends_s, dir)
}

fn warning_at(now_s: u64, holder: Holder<'_>, ends_s: u64, dir: &str) -> Option<String> {
    let ahead_s = match holder {
        Holder::Public(_) => PUBLIC_AHEAD_S,
        Holder::Authority | Holder::Cross(_) => AUTHORITY_AHEAD_S,
        Holder::Node(_) | Holder::Operator(_) => AHEAD_S,
    };
    // 0 means that the expiry could not be read.
    if ends_s == 0 || ends_s > now_s + ahead_s {
        return None;
    }
    let at = OffsetDateTime::from_unix_timestamp(i64::try_from(ends_s).ok()?).ok()?;
    let expires =
        format!("{} on {}", if ends_s > now_s { "expires" } else { "expired" }, at.date());
    let renew = format!("holdfast cluster renew --dir {dir}");
    Some(match holder {
        Holder::Node(name) => format!(
            "the certificate of node {name} {expires}: run `{renew} --node {name}` and copy node.pem and node.key \
             to its machine"
        ),
        Holder::Public(name) => format!(
            "the public certificate of node {name} {expires}: get a new one from its authority, and replace the files \
             of tls.public_cert and tls.public_cert_key"
        ),
        // `cluster renew` replaces only the first operator's files. Files of other operators are never
        // overwritten.
        Holder::Operator("admin") => {
            format!("the certificate of operator admin {expires}: run `{renew} --operator`")
        }
        Holder::Operator(name) => format!(
            "the certificate of operator {name} {expires}: remove operator-{name}.pem and operator-{name}.key, and \
             run `holdfast cluster operator {name} --dir {dir}`"
        ),
        Holder::Authority => format!(
            "the CA certificate {expires}, so new certificates outlive it: run `{renew}`, which extends it, and copy \
             each ca.pem to its machine. Devices keep working. If you have made the CA yourself, renew it with the same \
             name and key"
        ),
        Holder::Cross(node) => format!(
            "a cross-certificate {} {expires}, and its end locks out devices with the earlier root: sign a new one with \
             that root's key, and add it to ca.pem in {dir}. If no device has that root, remove the old one from there \
             instead. Then run `{renew} --operator`, and copy each node.pem and node.key to its machine",
            node.map_or("in ca.pem".to_owned(), |name| format!("of node {name}"))
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_is_due_thirty_days_before_the_expiry_and_names_the_command() {
        let (ends_s, day_s) = (1_800_000_000, 24 * 3600);
        let at = |now_s, holder| warning_at(now_s, holder, ends_s, "DIR");
        assert_eq!(at(ends_s - 30 * day_s - 1, Holder::Node("a")), None);
        assert_eq!(at(ends_s - 7 * day_s - 1, Holder::Public("a")), None);
        assert_eq!(at(ends_s - 730 * day_s - 1, Holder::Authority), None);
        for (now_s, holder, parts) in [
            (
                ends_s - 730 * day_s,
                Holder::Authority,
                ["CA certificate expires", "renew --dir DIR`"],
            ),
            (
                ends_s - 730 * day_s,
                Holder::Cross(Some("a")),
                ["cross-certificate of node a expires", "sign a new one"],
            ),
            (ends_s - 7 * day_s, Holder::Public("a"), ["of node a expires", "tls.public_cert"]),
            (
                ends_s - 30 * day_s,
                Holder::Node("a"),
                ["expires on 2027-01-15", "--dir DIR --node a`"],
            ),
            (ends_s, Holder::Node("a"), ["node a expired on 2027-01-15", "copy node.pem"]),
            (ends_s, Holder::Operator("admin"), ["operator admin", "renew --dir DIR --operator`"]),
            (
                ends_s,
                Holder::Operator("bob"),
                ["operator bob", "`holdfast cluster operator bob --dir DIR`"],
            ),
            (ends_s, Holder::Authority, ["CA certificate expired", "ca.pem"]),
        ] {
            let warning = at(now_s, holder).unwrap();
            assert!(parts.iter().all(|part| warning.contains(part)), "{warning}");
        }
    }
}
