//! Generates the code of the feature `services`. Without that feature, the crate needs no generator.

#[cfg(feature = "services")]
mod generator;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    #[cfg(feature = "services")]
    generator::compile()?;
    Ok(())
}
