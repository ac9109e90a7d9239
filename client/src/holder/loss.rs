//! Revokes the refresh tokens that a revoked device has.
//!
//! A new token does not prove that the old one has ended: Keycloak keeps both valid. So the wallet revokes the old one
//! in any case. Many issuers end the whole grant with it, and the next renewal then needs a login.

use super::handle::{Holder, Result};
use crate::credential::access::Loss;
use crate::openid::Remedy;
use crate::wallet::{Held, KeptTokens};

const MAY_STILL_WORK: &str = "the refresh token of a revoked device may still work";

impl Holder {
    /// Does nothing unless [`Survey::must_revoke`](crate::wallet::Survey::must_revoke) says so.
    pub(super) async fn revoke_exposed(&self, access_id: &str, has_failed: bool) -> Result<()> {
        let survey = self.survey().await?;
        let held =
            survey.group(access_id).pop().filter(|held| survey.must_revoke(held, has_failed));
        let Some((held, loss)) = held.and_then(|held| Some((held, survey.loss(held)?))) else {
            return Ok(());
        };
        let is_revoked = self.revoke_tokens(held, &loss).await;
        let is_revoked = is_revoked.map_err(|error| error.with_outcome(MAY_STILL_WORK))?;
        let version = held.batch.access.version;
        self.edit(access_id, |_, _, group| {
            // After another change, the next update revokes the tokens again.
            for access in
                group.iter_mut().map(|it| &mut it.batch.access).filter(|it| it.version == version)
            {
                if is_revoked && loss.tokens.iter().any(|it| it.has_refresh_token_of(&access.grant))
                {
                    access.end(
                        "the wallet has revoked its refresh token, which a revoked device had"
                            .into(),
                    );
                }
                access
                    .retired
                    .retain(|old| !loss.tokens.iter().any(|it| it.has_refresh_token_of(old)));
                access.loss = Some(Loss { link: loss.link, tokens: Vec::new(), is_revoked });
                access.count_change();
            }
            Ok(())
        })
        .await
    }

    /// Tries all tokens, also if one issuer fails. After a failure, the next update revokes them again.
    pub(super) async fn revoke_kept(&self, tokens: &KeptTokens) -> Result<()> {
        let mut revoked = Ok(());
        for held in &tokens.held {
            let Some(loss) = &held.batch.access.loss else { continue };
            revoked = revoked.and(self.revoke_tokens(held, loss).await.map(drop));
        }
        revoked.map_err(|error| error.with_outcome(MAY_STILL_WORK))?;
        self.locally(|wallet| Ok(wallet.note_revoked(tokens)?)).await
    }

    /// Returns false if the issuer does not let this wallet revoke them.
    async fn revoke_tokens(&self, held: &Held, loss: &Loss) -> Result<bool> {
        let (metadata, mut is_revoked) = (self.agent.metadata(&held.batch.source).await?, true);
        for token in &loss.tokens {
            is_revoked &= match self.agent.revoke(&metadata, token).await {
                Err(error) if Remedy::of(&error) != Remedy::Retry => false,
                answer => answer?,
            };
        }
        Ok(is_revoked)
    }
}
