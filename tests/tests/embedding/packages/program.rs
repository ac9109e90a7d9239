//! The program of the outside project: adds a device to a wallet, and copies its record `licence`.

use holdfast_client::{
    Client, ClientError, Keep, Protection, Record, RecoverOptions, RecoveryCode, Storage,
};

#[derive(Debug, thiserror::Error)]
#[error("copy the licence")]
struct CopyError(#[from] ClientError);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [endpoint, ca, code] = arguments.try_into().map_err(|_| "give ENDPOINT, CA and CODE")?;
    let cluster =
        Client::builder().endpoints([endpoint]).ca_pem(std::fs::read_to_string(ca)?).build()?;
    let recovery = cluster.recovery(Storage::Memory, &RecoveryCode::parse(&code)?);
    let name = env!("CARGO_PKG_NAME");
    let options = RecoverOptions {
        device_name: name.to_owned(),
        protection: Protection::FileMode,
        keep: Keep::All,
        wallet: None,
    };
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let wallet = recovery.run(options).await?.0.into_shared();
        let licence = wallet.get("licence")?;
        wallet.put(Record::new("opaque", name, licence.body.to_vec())).await?;
        wallet.push().await.map_err(CopyError)?;
        Ok(())
    })
}
