//! Build script: exports to JavaScript all that the crate `ffi` exports through UniFFI, so that no feature can be missing.
//!
//! It reads the sources of that crate, and writes `facade.rs` for this crate and `facade.ts` for the package.
//! wasm-bindgen's attributes alone would convert arguments of a wrong type silently, and cannot express callbacks.

#![allow(clippy::print_stdout, reason = "cargo reads it")]

mod facade;
mod rust;
mod typescript;

use std::{env, error::Error, fs, path::Path};

const SOURCES: &str = "../native/src";
/// The default of 1 MiB is too small for the futures of a build without optimisation.
const STACK_BYTES: u32 = 8 << 20;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={SOURCES}");
    if env::var("CARGO_CFG_TARGET_FAMILY")? == "wasm" {
        println!("cargo::rustc-link-arg-cdylib=-zstack-size={STACK_BYTES}");
    }

    // Other targets get the files too, so that check-types.sh needs no WebAssembly.
    let facade = facade::Facade::read(Path::new(SOURCES))?;
    let out = env::var("OUT_DIR")?;
    fs::write(Path::new(&out).join("facade.rs"), rust::generate(&facade))?;
    Ok(fs::write(Path::new(&out).join("facade.ts"), typescript::generate(&facade))?)
}
