//! The entry of the fuzz target for all that an issuer sends.

use std::sync::Arc;

use super::agent::Agent;
use super::error::Result;
use super::issuance::{Issued, Order};
use super::web::Http;

/// Redeems an offer, refreshes its token, and asks for its first credential. Returns the number of copies.
#[doc(hidden)]
pub async fn replay_issuance(http: Arc<dyn Http>, offer: &str) -> Result<usize> {
    let agent = Agent::new(Some(http), None)?;
    let offer = agent.offer(offer).await?;
    let (metadata, id) = (offer.metadata(), &offer.credentials[0].id);
    let _ = metadata.reuse_policy(id);
    let grant = agent.redeem_code(&offer, "fuzz", Some("1")).await?;
    let grant = agent.refresh(metadata, &grant).await?;
    let data_set = grant.identifier(id);
    let mut order = Order { configuration: id, data_set, copies_max: usize::MAX, uses_kid: false };
    let mut issued = agent.request(metadata, &grant, &mut order).await?;
    loop {
        issued = match issued {
            Issued::Copies(copies) => return Ok(copies.len()),
            Issued::Deferred(deferred) => {
                let offered = metadata.offered(id)?;
                agent
                    .collect(
                        metadata,
                        &grant,
                        (offered.format, &offered.credential_type),
                        &deferred,
                    )
                    .await?
            }
        };
    }
}
