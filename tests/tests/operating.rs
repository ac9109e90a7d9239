//! Runs the commands of the tutorial, `docs/operating` and the runbooks against real nodes.
//!
//! `page.rs` says how a page is read, and `site.rs` what stands in for its machines. Procedures that need `curl` or
//! `openssl` run only in `make test-faults`.

mod dev;
mod page;
mod scripts;
mod site;
mod texts;

use site::Site;

/// Leads from three empty machines to `recoverable true`.
const CREATE: &str = "install.md#create-a-cluster";
const AUTHORITY: &str = "install.md#protect-the-authority";
const WALLET: &str = "install.md#try-a-wallet";

/// Their commands need other products. `make test-deploy` runs all but those for Compose.
const NOT_RUN: &[&str] =
    &["kubernetes.md", "install.md#backups-in-a-directory", "install.md#compose"];

/// One test for each list of pages and sections, which run in this order on the same machines.
macro_rules! procedures {
    ($($(#[$mark:meta])* $name:ident: [$($part:expr),* $(,)?],)*) => {
        pub(crate) const RUN: &[&str] = &[$($($part,)*)*];
        $(
            #[test]
            $(#[$mark])*
            fn $name() {
                Site::new().follow(&[$($part),*]);
            }
        )*
    };
}

procedures! {
    #[ignore = "make test-faults"]
    tutorial: ["../tutorial.md"],
    join_and_replace: [
        CREATE, AUTHORITY, WALLET,
        "nodes.md#add-a-machine", "nodes.md#replace-a-machine", "nodes.md#remove-a-lost-machine",
        "nodes.md#attest-the-wipe",
    ],
    #[ignore = "make test-faults"]
    restart_and_upgrade: [CREATE, WALLET, "nodes.md#rolling-restart", "nodes.md#upgrade"],
    #[ignore = "make test-faults"]
    addresses_and_drain: [CREATE, WALLET, "nodes.md#change-addresses", "nodes.md#drain-without-a-replacement"],
    #[ignore = "make test-faults"]
    certificate_renewal: [CREATE, AUTHORITY, WALLET, "network.md"],
    capacity: [CREATE, WALLET, "capacity.md"],
    scheduled_backups: [CREATE, WALLET, "backups.md#schedule", "backups.md#drills", "backups.md#restore"],
    one_wallet: [CREATE, AUTHORITY, WALLET, "backups.md#schedule", "backups.md#one-wallet"],
    manual_backups_and_rescue: [CREATE, WALLET, "backups.md#manual-backups", "backups.md#rescue"],
    two_data_centres: ["failures.md"],
    unlock: ["keys.md#unlock"],
    rotation_and_erasure: [CREATE, AUTHORITY, WALLET, "keys.md#rotation", "keys.md#erasure"],
    #[ignore = "make test-faults"]
    audit: [CREATE, WALLET, "audit.md"],
    #[ignore = "make test-faults"]
    monitoring: [CREATE, WALLET, "monitoring.md"],
    #[ignore = "make test-faults"]
    verifier_and_runbooks: [CREATE, WALLET, "verifier.md", "../runbooks.md"],
}

mod system {
    use super::{CREATE, Site, WALLET};
    use tests::s3::S3;

    procedures! {
        #[ignore = "make test-system"]
        hsm: [CREATE, WALLET, "keys.md#hsm"],
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn a_cluster_is_installed_and_restored_with_real_buckets() {
        let scratch = tempfile::tempdir().unwrap();
        let Some(server) = S3::start("minio", scratch.path()).await else { return };
        for bucket in ["backups", "journal"] {
            server.ask(&format!("s3.create_bucket(Bucket='{bucket}')")).await.succeeded();
        }
        let parts = [CREATE, WALLET, "backups.md#schedule", "backups.md#restore"];
        Site::with_buckets(&server).follow(&parts);
    }
}
