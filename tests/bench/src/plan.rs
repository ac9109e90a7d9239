//! Settings that all measurements share.

use ops::cluster::{Options, Scratch};
use std::path::Path;

#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Plan {
    /// Number of rounds.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(crate) rounds: u32,
    /// Duration of each measurement, in seconds.
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub(crate) seconds: u64,
    /// Size of a value, in bytes.
    #[arg(long, value_name = "B", default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..=65_536))]
    pub(crate) size: u32,
    /// Number of wallet groups at bootstrap; 0 for the server's default.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) wallet_groups: u32,
}

impl Plan {
    /// Options of a Holdfast cluster with three nodes.
    pub(crate) fn cluster(&self, program: &Path, scratch: &Scratch) -> anyhow::Result<Options> {
        let options = Options::dev(3, program.to_owned(), scratch.path().join("cluster"))?;
        Ok(Options { wallet_groups: self.wallet_groups, ..options })
    }
}
