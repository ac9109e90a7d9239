//! The released device. It answers each line `[CALL, NAME, VALUE]` with one line of JSON.

extern crate holdfast_client as client;

mod calls;

use calls::{Device, READS, WRITES};
use client::{Client, RecoveryCode, Storage};

#[tokio::main]
async fn main() {
    let [endpoint, ca, profile, code] =
        Vec::from_iter(std::env::args().skip(1)).try_into().unwrap();
    let client = Client::builder().endpoints([endpoint]).ca_file(ca).unwrap().build().unwrap();
    let storage = Storage::Directory(profile.into());
    let device = Device::add(client, storage, &RecoveryCode::parse(&code).unwrap()).await;
    for line in std::io::stdin().lines() {
        let (call, name, mut value): (String, String, Option<String>) =
            serde_json::from_str(&line.unwrap()).unwrap();
        if call == "stale" || WRITES.contains(&call.as_str()) {
            device.write(&call, &name, value.as_deref()).await;
        } else {
            assert!(READS.contains(&call.as_str()));
            value = device.read(&call, &name).await;
        }
        println!("{}", serde_json::json!(value));
    }
}
