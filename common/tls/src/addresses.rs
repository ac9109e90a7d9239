//! Connects to a host with several addresses, of which any one may work (RFC 8305).

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::SetupError;

/// The time by which an address precedes the next one, unless it fails sooner.
const HEAD_START: Duration = Duration::from_millis(250);

type Failure = Box<dyn Error + Send + Sync>;

/// Returns the first connection to `host` on which `greet` succeeds. The greeting is part of the race, because a broken
/// route may let only the small packets of TCP's handshake through.
///
/// `limit` applies to the lookup, to each address, and to each greeting.
pub async fn connect_any<T: Send + 'static, F>(
    (host, port): (&str, u16),
    limit: Duration,
    greet: impl FnOnce(TcpStream) -> F + Clone + Send + 'static,
) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Failure>> + Send,
{
    let found = timeout(limit, lookup_host((host.trim_matches(['[', ']']), port))).await??;
    let (mut addresses, mut attempts) = (alternate_families(found), JoinSet::new());
    let mut failure = Failure::from("the name has no address");
    loop {
        if let Some(address) = addresses.next() {
            let greet = greet.clone();
            attempts.spawn(async move {
                let stream = timeout(limit, TcpStream::connect(address)).await??;
                timeout(limit, greet(stream)).await?
            });
        }
        let Ok(ended) = timeout(HEAD_START, attempts.join_next()).await else { continue };
        match ended.transpose()? {
            Some(Ok(connection)) => return Ok(connection),
            // A wrong certificate tells the user more than a dead address.
            Some(Err(_)) if failure.is::<SetupError>() => {}
            Some(Err(error)) => failure = error,
            None => return Err(failure),
        }
    }
}

fn alternate_families(found: impl Iterator<Item = SocketAddr>) -> impl Iterator<Item = SocketAddr> {
    let (mut ranked, mut counts) = (Vec::new(), [0; 2]);
    for address in found {
        let count = &mut counts[usize::from(address.is_ipv6())];
        *count += 1;
        ranked.push((*count, address));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, address)| address)
}
