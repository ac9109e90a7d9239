//! The target for OpenID4VCI: a wallet talks to an issuer whose answers are the input.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use client::HolderError;
use futures::future::{BoxFuture, ready};

/// The bodies of the remaining answers.
struct Script(Mutex<std::vec::IntoIter<String>>);

impl client::Http for Script {
    fn send(
        &self,
        _: http::Request<Bytes>,
        _: usize,
    ) -> BoxFuture<'static, Result<http::Response<Bytes>, String>> {
        let body = self.0.lock().expect("nothing panics").next().ok_or("no answer".to_owned());
        Box::pin(ready(body.map(|body| {
            let status = if body.contains("\"error\"") { 400 } else { 200 };
            http::Response::builder().status(status).body(body.into()).expect("it has no header")
        })))
    }
}

/// Returns the number of copies that the wallet gets. The first line is the offer, and each further one an answer.
pub fn receive(data: &[u8]) -> Result<usize, HolderError> {
    let mut lines =
        Vec::from_iter(String::from_utf8_lossy(data).lines().map(str::to_owned)).into_iter();
    let offer = lines.next().unwrap_or_default();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .expect("it needs no resource");
    runtime.block_on(client::replay_issuance(Arc::new(Script(lines.into())), &offer))
}

/// An offer and the issuer's answers, or a stored batch.
pub fn issuance(data: &[u8]) {
    let _ = receive(data);
    for item in client::credential::Item::read_all("batch", data).into_iter().flatten() {
        item.filing(|_| false);
    }
}
