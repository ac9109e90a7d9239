//! Aligns the library to pages of 16 KiB. Android devices with such pages refuse to load other libraries.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let target = std::env::var("TARGET").unwrap_or_default();
    // Linux on x86-64 does not need it, but the tests can see the effect there.
    if target.contains("-android") || target.starts_with("x86_64-unknown-linux") {
        println!("cargo::rustc-link-arg-cdylib=-Wl,-z,max-page-size=16384");
    }
}
