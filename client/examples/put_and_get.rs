//! Creates a wallet in memory, stores a value in the cluster and reads it. Run it against `holdfast dev --json`:
//!
//! ```text
//! cargo run --release -p holdfast-client --example put_and_get -- https://127.0.0.1:PORT CA.pem
//! ```

use std::io::Write;

use holdfast_client::{Client, CreateOptions, Protection, Storage};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [endpoint, ca] = std::env::args()
        .skip(1)
        .collect::<Vec<_>>()
        .try_into()
        .map_err(|_| "give ENDPOINT and CA.pem")?;
    let cluster = Client::builder().endpoint(endpoint).ca_file(ca)?.build()?;
    let options = CreateOptions::new("laptop", Protection::FileMode);
    let new = cluster.new_wallet(Storage::Memory, options).await?;
    let code = new.codes().and_then(|codes| codes.recovery.as_ref());
    let code = code.ok_or("a wallet without a recovery code")?.reveal();
    writeln!(std::io::stdout(), "wallet {}\nrecovery code {}", new.id(), code.as_str())?;

    let records = new.create().await?.key_value();
    records.put("licence", "encrypted on this device").await?;
    let entry = records.get("licence").await?.ok_or("the licence is missing")?;
    assert_eq!(*entry.value, b"encrypted on this device");
    Ok(())
}
