//! The register of an account, which lists its wallets: `wallet 32 ‖ length u8 ‖ revoker code` each.

use crypto::RevokerCode;
use types::layout::{Reader, Writer};
use types::{Secret, WalletId};

/// `None` for a register of another kind.
pub(crate) fn parse(value: &Secret) -> Option<Vec<(WalletId, RevokerCode)>> {
    let (mut reader, mut bindings) = (Reader::new("account", value.expose()), Vec::new());
    while reader.remaining() > 0 {
        let wallet = WalletId::from_bytes(reader.fixed("wallet").ok()?);
        bindings.push((wallet, RevokerCode::parse(&reader.text("code").ok()?).ok()?));
    }
    Some(bindings)
}

pub(crate) fn encode<'a>(bindings: impl Iterator<Item = (WalletId, &'a RevokerCode)>) -> Secret {
    let writer = bindings.fold(Writer::default(), |writer, (wallet, code)| {
        writer.bytes(wallet).text(code.reveal().as_str())
    });
    Secret::new(writer.finish())
}
