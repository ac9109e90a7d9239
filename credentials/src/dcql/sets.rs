//! The combinations of credentials that satisfy a query (OpenID4VP 1.0, 6.4.2).

use std::collections::BTreeMap;

use super::{CredentialQuery, Query};
use crate::claim::excerpt;

/// The presentations of a response, by the id of their credential query.
pub type VpToken = BTreeMap<String, Vec<String>>;

/// Why credentials do not satisfy a query. Each variant has the id of a credential query.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
#[non_exhaustive]
pub enum Unsatisfied {
    #[error("the requested credential \"{0}\" is missing")]
    Missing(String),
    #[error("the credential \"{0}\" was not requested")]
    NotRequested(String),
    #[error("the query allows only one presentation for \"{0}\"")]
    TooMany(String),
}

impl Query {
    /// Chooses the credential queries that a wallet answers: the first possible option of each required set. Optional
    /// sets stay unanswered. If all sets are optional, the first possible option is chosen.
    pub fn choose(
        &self,
        is_available: impl Fn(&CredentialQuery) -> bool,
    ) -> Result<Vec<&CredentialQuery>, Unsatisfied> {
        self.choose_with(is_available, |_| false)
    }

    /// As [`choose`](Self::choose), and prefers options with a credential that the user wants to send. It also answers
    /// an optional set, if the user wants all credentials that one of its options would add.
    pub fn choose_with(
        &self,
        is_available: impl Fn(&CredentialQuery) -> bool,
        is_wanted: impl Fn(&CredentialQuery) -> bool,
    ) -> Result<Vec<&CredentialQuery>, Unsatisfied> {
        let all = self.credentials().iter();
        let missing: Vec<_> = all.clone().filter(|query| !is_available(query)).collect();
        let lacks = |id: &&String| missing.iter().any(|query| query.id == **id);
        let whole = [all.clone().map(|query| query.id.clone()).collect::<Vec<_>>()];
        let sets = self.0.credential_sets.iter().flatten();
        let required = sets.clone().filter(|set| set.required.unwrap_or(true));
        let mut demands: Vec<Vec<_>> = required.map(|set| set.options.iter().collect()).collect();
        if self.0.credential_sets.is_none() {
            demands.push(whole.iter().collect());
        } else if demands.is_empty() {
            demands.push(sets.clone().flat_map(|set| &set.options).collect());
        }
        let mut chosen: Vec<&String> = Vec::new();
        let wants = |id: &String| !lacks(&id) && self.credential(id).is_some_and(&is_wanted);
        for mut options in demands {
            options.sort_by_key(|ids| !ids.iter().any(wants));
            let Some(option) = options.iter().find(|ids| !ids.iter().any(|id| lacks(&id))) else {
                let first = options.into_iter().flatten().find(lacks);
                return Err(Unsatisfied::Missing(first.cloned().unwrap_or_default()));
            };
            chosen.extend(option.iter());
        }
        for set in sets.filter(|set| set.required == Some(false)) {
            let added = |ids: &[String]| ids.iter().filter(|id| !chosen.contains(id)).count();
            let fits = |ids: &&Vec<String>| ids.iter().all(|id| wants(id) || chosen.contains(&id));
            let option = set.options.iter().filter(fits).min_by_key(|ids| added(ids));
            chosen.extend(option.into_iter().flatten());
        }
        Ok(all.filter(|query| chosen.contains(&&query.id)).collect())
    }

    /// Checks the ids and numbers of the presentations in a response. The verifier must still verify each
    /// presentation, and match it against its credential query.
    pub fn check_response(&self, token: &VpToken) -> Result<(), Unsatisfied> {
        for (id, presentations) in token {
            let query =
                self.credential(id).ok_or_else(|| Unsatisfied::NotRequested(excerpt(id)))?;
            if presentations.len() > 1 && !query.allows_multiple() {
                return Err(Unsatisfied::TooMany(id.clone()));
            }
        }
        self.choose(|query| token.get(&query.id).is_some_and(|found| !found.is_empty())).map(drop)
    }
}
