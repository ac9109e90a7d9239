//! Saved states, with which the replicas of a back end open one device.

use crate::error::{Result, SdkError, invalid};
use crate::keys::Protection;
use crate::platform::run;
use crate::wallet::SharedWallet;

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// A state that `load_for` opens only with the same context, such as the user's id. Later ones stay bound to it.
    pub fn save_for(&self, context: Vec<u8>) -> Result<Vec<u8>, SdkError> {
        Ok(self.0.save_for(&context)?.as_bytes().to_vec())
    }

    /// The state with which `load` opens this device elsewhere. Newer states are bytewise greater.
    pub fn save(&self) -> Result<Vec<u8>, SdkError> {
        Ok(self.0.save()?.as_bytes().to_vec())
    }

    /// Makes sure that this wallet has reached a saved state.
    pub async fn require(&self, state: Vec<u8>) -> Result<(), SdkError> {
        let (shared, state) = (self.0.clone(), parse_state(&state)?);
        run(async move { Ok(shared.require(&state).await?) }).await
    }
}

/// The public part of a saved state.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct StateInfo {
    pub wallet: String,
    pub device: String,
    pub seq: u64,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn state_info(state: Vec<u8>) -> Result<StateInfo, SdkError> {
    let state = parse_state(&state)?;
    let (wallet, device) = (state.wallet().to_string(), state.device().to_string());
    Ok(StateInfo { wallet, device, seq: state.seq() })
}

/// Why `load_for` refuses a state: `wrong_key`, `damaged_state`, `foreign_state` or `unbound_state`. Works offline.
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn state_problem(state: Vec<u8>, protection: &Protection, context: Vec<u8>) -> Option<String> {
    let is_bound = client::SavedState::parse(&state)
        .and_then(|state| state.bind(&protection.0, &context).map(|_| state.is_bound()));
    let problem = match is_bound {
        Ok(is_bound) => (!is_bound).then_some(client::StateProblem::Unbound),
        Err(error) => error.state_problem(),
    };
    problem.map(|problem| problem.code().to_owned())
}

/// Whether a state needs `load_for`.
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn state_is_bound(state: Vec<u8>) -> Result<bool, SdkError> {
    Ok(parse_state(&state)?.is_bound())
}

/// Binds a state to a context, offline. Migrate each state once, and never because `load_for` has refused it.
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn state_bind(
    state: Vec<u8>,
    protection: &Protection,
    context: Vec<u8>,
) -> Result<Vec<u8>, SdkError> {
    Ok(parse_state(&state)?.bind(&protection.0, &context)?.as_bytes().to_vec())
}

/// A state that accepts any head, for a cluster that was restored from a backup.
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn state_forget_head(state: Vec<u8>, protection: &Protection) -> Result<Vec<u8>, SdkError> {
    Ok(parse_state(&state)?.forget_head(&protection.0)?.as_bytes().to_vec())
}

/// Like `state_forget_head`, for a state that is not bound.
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn state_without_head(state: Vec<u8>) -> Result<Vec<u8>, SdkError> {
    let state = parse_state(&state)?;
    if state.is_bound() {
        return Err(invalid("a bound state needs its protection: use `state_forget_head`"));
    }
    Ok(state.without_head().as_bytes().to_vec())
}

/// A greater state whose keys have another protection. Works offline.
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn state_with_protection(
    state: Vec<u8>,
    before: &Protection,
    after: &Protection,
) -> Result<Vec<u8>, SdkError> {
    Ok(parse_state(&state)?.with_protection(&before.0, &after.0)?.as_bytes().to_vec())
}

pub(crate) fn parse_state(state: &[u8]) -> Result<client::SavedState> {
    Ok(client::SavedState::parse(state)?)
}
