//! Actions of staff on single wallets. Each one is in the wallet's history before its result is returned.

use proto::admin::{WalletFacts, WalletRequest};
use rand::RngExt;
use types::WalletId;

use super::AdminService;
use crate::auth::operator::Operator;
use crate::error::{Code, Result, ServiceError};

const REASON_MAX: usize = 200;

impl AdminService {
    /// Returns the state of a wallet, and with `is_detailed` its members, size and times.
    pub async fn inspect_wallet(
        &self,
        operator: &Operator,
        request: &WalletRequest,
        is_detailed: bool,
    ) -> Result<WalletFacts> {
        let (wallet, action) =
            parse(request, if is_detailed { "inspect the wallet" } else { "check the wallet" })?;
        match self.history.note(wallet, &operator.actor(), kms::rng().random(), &action).await {
            Err(error) if error.code() != Code::Erased => return Err(error),
            _ => {}
        }
        let facts = self.history.inspect(wallet).await?;
        Ok(if is_detailed {
            facts
        } else {
            WalletFacts { state: facts.state, ..WalletFacts::default() }
        })
    }

    /// Erases a wallet.
    pub async fn erase_wallet(
        &self,
        operator: &Operator,
        request: &WalletRequest,
    ) -> Result<WalletFacts> {
        let (wallet, action) = parse(request, "erase the wallet")?;
        self.keys.erase(wallet, &operator.actor(), &action).await?;
        Ok(WalletFacts { state: "erased".into(), ..WalletFacts::default() })
    }
}

/// The wallet, and the action with its reason.
fn parse(request: &WalletRequest, action: &str) -> Result<(WalletId, String)> {
    let action = with_reason(action, &request.reason)?;
    Ok((WalletId::parse(&request.wallet)?, action))
}

/// An action as the wallet's history shows it.
pub(super) fn with_reason(action: &str, reason: &str) -> Result<String> {
    if reason.len() > REASON_MAX || reason.contains(char::is_control) {
        return Err(ServiceError::malformed("a reason is one line of at most 200 bytes"));
    }
    Ok(if reason.is_empty() { action.to_owned() } else { format!("{action} ({reason})") })
}
