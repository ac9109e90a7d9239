//! The path of a back end: creates a wallet with a registration token, pairs a second device, and handles errors by
//! their class. The cluster's operator issues the token; `holdfast dev` takes an empty one.
//!
//! ```text
//! cargo run --release -p holdfast-client --example back_end -- https://127.0.0.1:PORT CA.pem TOKEN
//! ```

use std::io::{Write, stdout};
use std::time::Duration;

use holdfast_client::{
    AccessError, Class, Client, ClientError, CreateOptions, JoinOptions, Protection, Record, Scope,
    SharedWallet, Storage,
};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [endpoint, ca, token] =
        arguments.try_into().map_err(|_| "give ENDPOINT, CA.pem and TOKEN")?;
    let cluster = Client::builder().endpoint(endpoint).ca_file(ca)?.build()?;

    let mut options = CreateOptions::new("phone", Protection::FileMode);
    options.registration_token = token;
    // A real app shows the recovery code between these two calls.
    let phone = cluster.new_wallet(Storage::Memory, options).await?.create().await?;
    phone.put_edited(Record::new("opaque", "licence", *b"class B"), None).await?;
    push_with_retries(&phone).await?;

    let tablet = pair(&phone, &cluster).await?;
    writeln!(stdout(), "the tablet has {} record", tablet.list()?.len())?;

    phone.revoke(tablet.device()).await?;
    if let Err(error) = tablet.pull().await {
        let reaction = match error.class() {
            Class::Refused => "tell the user; a retry is refused again",
            Class::Usage => "correct the call or the settings",
            Class::Unavailable => "try again later",
            Class::Integrity => "raise an alarm; the data was not stored",
        };
        writeln!(stdout(), "the revoked tablet gets: {error}\nreaction: {reaction}")?;
    }
    Ok(())
}

/// Repeating a push is safe: if only the response was lost, the change is not applied twice.
async fn push_with_retries(wallet: &SharedWallet) -> Result<(), ClientError> {
    for pause_s in [1, 5] {
        match wallet.push().await {
            Err(error) if error.class() == Class::Unavailable => {
                tokio::time::sleep(Duration::from_secs(pause_s)).await
            }
            result => return result.map(drop),
        }
    }
    wallet.push().await.map(drop)
}

/// Runs both sides of a pairing. In an app, the new device shows the invitation as a QR code.
async fn pair(existing: &SharedWallet, cluster: &Client) -> Result<SharedWallet, AccessError> {
    let options = JoinOptions {
        device_name: "tablet".to_owned(),
        protection: Protection::FileMode,
        scope: Scope::Synced,
        by_digits: false,
    };
    let mut joining = cluster.join(Storage::Memory, options)?;
    let invitation = joining.invitation().to_owned();
    let on_new = async {
        joining.connect().await?;
        joining.open().await
    };
    let on_existing = async {
        let request = existing.pairing_request(&invitation).await?;
        // Here the user compares `request.name` and `request.fingerprint` with the screen of the new device.
        existing.pair(request).await
    };
    Ok(tokio::try_join!(on_new, on_existing)?.0)
}
