//! The version of this program, and whether it is optimised.

use crate::output::Output;
use std::sync::LazyLock;

/// The warning that an unoptimised build gives when it serves or measures.
pub(crate) const UNOPTIMISED: Option<&str> = if cfg!(debug_assertions) {
    Some(
        "this build is unoptimised and slow; use `make install` for production and for measurements",
    )
} else {
    None
};

/// The text after the program's name in `--version`. Scripts take its first word for the version.
pub(crate) static VERSION: LazyLock<String> = LazyLock::new(|| {
    format!(
        "{} (commit {}, format level {}{})",
        env!("CARGO_PKG_VERSION"),
        env!("HOLDFAST_COMMIT"),
        node::FORMAT_LEVEL,
        if UNOPTIMISED.is_some() { ", unoptimised" } else { "" },
    )
});

/// Prints [`UNOPTIMISED`]. Nodes and verifiers write it to their logs instead.
pub(crate) fn warn_if_unoptimised(output: &Output) {
    if let Some(warning) = UNOPTIMISED {
        output.warning(warning);
    }
}
