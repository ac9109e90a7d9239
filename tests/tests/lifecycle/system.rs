//! Tests that need third-party servers or tools. `make test-system` selects them by the name of this module.

mod credo;
mod provider;
