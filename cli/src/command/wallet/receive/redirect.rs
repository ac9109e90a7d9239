//! Takes the redirect that ends a login: from the browser on a loopback port (RFC 8252), or pasted.

use crate::failure::Failure;
use ops::login::{PATIENCE, redirected_query};
use std::{io, thread};
use tokio::{net::TcpListener, sync::oneshot, time::sleep};
use tonic::transport::Uri;

/// A redirect URI, with its listener if it is on this machine.
pub(super) struct Redirect {
    pub(super) uri: String,
    listener: Option<TcpListener>,
}

impl Redirect {
    /// Listens for the given URI if it has a loopback address. Without one, listens on a free port.
    pub(super) async fn listen(given: Option<&str>) -> Result<Redirect, Failure> {
        let Some(given) = given else {
            let listener = TcpListener::bind("127.0.0.1:0").await?;
            let uri = format!("http://{}/callback", listener.local_addr()?);
            return Ok(Redirect { uri, listener: Some(listener) });
        };
        let uri = given.parse::<Uri>().unwrap_or_default();
        let host = match (uri.scheme_str(), uri.host()) {
            (Some("http"), Some("127.0.0.1" | "localhost")) => "127.0.0.1",
            (Some("http"), Some("[::1]")) => "::1",
            _ => return Ok(Redirect { uri: given.to_owned(), listener: None }),
        };
        let listener = TcpListener::bind((host, uri.port_u16().unwrap_or(80))).await;
        let listener = listener.map_err(|error| {
            Failure::usage(format!("the port of --redirect-uri cannot be used: {error}"))
        })?;
        Ok(Redirect { uri: given.to_owned(), listener: Some(listener) })
    }

    /// Returns the whole address to which the issuer has sent the browser. The SDK checks its `state`.
    pub(super) async fn receive(self) -> Result<String, Failure> {
        let (typed, pasted) = oneshot::channel();
        // The runtime would wait for a blocking task at its end.
        thread::spawn(move || {
            let mut lines = io::stdin().lines().map_while(Result::ok);
            typed.send(lines.find(|line| !line.trim().is_empty()))
        });
        let has_listener = self.listener.is_some();
        let pasted = async {
            match pasted.await.ok().flatten() {
                Some(line) => Some(Ok(line.trim().to_owned())),
                None if has_listener => None,
                None => Some(Err(Failure::usage("the input ended before an address was pasted"))),
            }
        };
        let returned = async {
            let query = redirected_query(self.listener?, |query| query.contains_key("state")).await;
            Some(format!("{}?{query}", self.uri.split('?').next()?))
        };
        tokio::select! {
            Some(pasted) = pasted => pasted,
            Some(returned) = returned => Ok(returned),
            () = sleep(PATIENCE) => Err(Failure::refused("the login was not completed within ten minutes")),
        }
    }
}
