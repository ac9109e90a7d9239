//! Recovers a wallet on a second device and keeps the first one. Run it with the recovery code that `put_and_get`
//! printed:
//!
//! ```text
//! cargo run --release -p holdfast-client --example second_device -- https://127.0.0.1:PORT CA.pem CODE
//! ```

use std::io::Write;

use holdfast_client::{Client, Keep, Protection, RecoverOptions, RecoveryCode, Storage};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [endpoint, ca, code] =
        arguments.try_into().map_err(|_| "give ENDPOINT, CA.pem and CODE")?;
    let cluster = Client::builder().endpoint(endpoint).ca_file(ca)?.build()?;
    let options = RecoverOptions {
        device_name: "second".to_owned(),
        protection: Protection::FileMode,
        keep: Keep::All,
        wallet: None,
    };
    let code = RecoveryCode::parse(&code)?;
    let (wallet, report) = cluster.recovery(Storage::Memory, &code).open(options).await?;

    writeln!(
        std::io::stdout(),
        "wallet {}, {} changes, freshness unproven",
        report.wallet,
        report.changes
    )?;
    for info in wallet.list()? {
        let name = info.record.map_or_else(|| info.id.to_string(), |record| record.name);
        writeln!(std::io::stdout(), "{name}, version {}", info.version)?;
    }
    Ok(())
}
