//! The code generators for build.sh, in the versions of the libraries: `bindings wasm FILE DIR`, or UniFFI's commands.

fn main() -> anyhow::Result<()> {
    if let [_, command, file, directory] = &std::env::args().collect::<Vec<_>>()[..]
        && command == "wasm"
    {
        return wasm_bindgen_cli_support::Bindgen::new()
            .input_path(file)
            .web(true)?
            .typescript(true)
            .omit_default_module_path(true)
            .remove_name_section(true)
            .generate(directory);
    }
    uniffi::uniffi_bindgen_main();
    Ok(())
}
