//! The program with which README and the guide for back ends begin.
#![allow(clippy::print_stdout, reason = "a program")]

#[tokio::main]
async fn main() -> Result<(), client::ClientError> {
    let store = client::KeyValue::open("trial/secret.json").await?;
    store.put("licence", "class BE").await?; // Stored in the cluster when it returns.
    if let Some(entry) = store.get("licence").await? {
        println!("{}", String::from_utf8_lossy(&entry.value));
    }
    Ok(())
}
