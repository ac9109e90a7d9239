//! Decrypts an extract, and proves that it is a complete earlier state of this wallet.
//!
//! Its head must be in the history that this device has verified, and its envelopes must give that head's root. So
//! neither operators nor nodes can add, change or withhold a record.

use crypto::CryptoError;
use crypto::extract::Part;
use sync::keyring::Keyring;
use sync::record::Record;
use sync::verify::Received;
use types::layout::Reader;
use types::{Entries, Entry, FormatError, Head, Membership, RecordHeader, SignedHead, limits};

use crate::error::{ClientError, Result, Usage, Violation};
use crate::wallet::exchange::Exchange;

/// A full wallet, and room for lengths and key grants.
pub(crate) const BYTES_MAX: usize = limits::WALLET_BYTES as usize + (16 << 20);
/// Each part costs a key agreement. A full wallet has at most 33.
const PARTS_MAX: usize = 256;

const DAMAGED: Usage =
    Usage::Invalid("the file is no extract, or is damaged: get it again from the operator");
const NOT_FOR_DEVICE: Usage = Usage::Invalid(
    "the extract is of another wallet, or was made before this device joined: ask the operator for a new one",
);
const OTHER_HISTORY: Violation =
    Violation::Malformed("the head of the extract is not in this wallet's history");
const OTHER_RECORDS: Violation =
    Violation::Malformed("the extract has not exactly the records that its head covers");

/// The verified content of an extract.
pub(super) struct EarlierState {
    pub(super) head: Head,
    pub(super) records: Vec<(Entry, Record)>,
    /// Number of records that do not decrypt.
    pub(super) unreadable: u64,
}

/// Pulls, and opens an extract.
pub(super) async fn open_extract(exchange: &mut Exchange, file: &[u8]) -> Result<EarlierState> {
    exchange.pull().await?;
    let received = decrypt_parts(exchange, file).await?;
    exchange.resume().await?;
    check_earlier_head(exchange, &received.head).await?;
    let headers = received.envelopes.iter().map(|envelope| RecordHeader::parse(envelope));
    let headers = headers.collect::<Result<Vec<_>, _>>().map_err(|_| OTHER_RECORDS)?;
    let entries = Entries::from_sorted(headers.iter().map(|header| header.entry()).collect());
    let head = *received.head.head();
    if !entries.is_ok_and(|entries| entries.root() == head.root) {
        return Err(OTHER_RECORDS.into());
    }

    exchange.prepare_keys(&[]).await?;
    exchange.prepare_old_keys(&received).await?;
    exchange.resume().await?;
    let keyring =
        Keyring::readable(exchange.reader(), exchange.wallet(), &exchange.records.links()?, 1)?;
    let open = |(record, envelope): (&RecordHeader, Vec<u8>)| {
        let (entry, key) = (record.entry(), keyring.get(record.header.generation)?);
        let data = key.open_record(&entry.id, entry.version, &envelope).ok()?;
        Some((entry, Record::decode(data.expose()).ok()?))
    };
    let records = Vec::from_iter(headers.iter().zip(received.envelopes).filter_map(open));
    Ok(EarlierState { head, unreadable: (headers.len() - records.len()) as u64, records })
}

/// The head of the first part, and the envelopes of all parts.
async fn decrypt_parts(exchange: &Exchange, file: &[u8]) -> Result<Received> {
    let (mut reader, mut parts) = (Reader::new("extract", file), Vec::new());
    while reader.remaining() > 0 {
        if file.len() > BYTES_MAX || parts.len() == PARTS_MAX {
            return Err(DAMAGED.into());
        }
        parts.push(Part::read(&mut reader, exchange.device()).map_err(unparsable)?);
    }
    let mut received = None;
    for part in parts {
        let grant = part.grant.as_ref().ok_or(NOT_FOR_DEVICE)?;
        exchange.member.prepare(&grant.enc, exchange.client.deadline().left()).await?;
        let (head, envelopes) = match part.open(&exchange.member, &exchange.wallet()) {
            Err(error @ CryptoError::KeyUnavailable(_)) => return Err(error.into()),
            opened => opened.map_err(|_| DAMAGED)?,
        };
        received.get_or_insert_with(|| Received::new(head, false)).envelopes.extend(envelopes);
    }
    Ok(received.ok_or(DAMAGED)?)
}

async fn check_earlier_head(exchange: &mut Exchange, signed: &SignedHead) -> Result<()> {
    let Head { seq, links: count, .. } = *signed.head();
    if seq > exchange.known()?.head.head().seq || exchange.past_head(seq).await? != signed.hash() {
        return Err(OTHER_HISTORY.into());
    }
    let mut links = exchange.records.links()?;
    links.truncate(count as usize);
    let members = Membership::after(None, &links).map_err(|_| OTHER_HISTORY)?;
    Ok(crypto::verify_head(&members, signed)
        .map_err(|why| Violation::HeadSignature { seq, why })?)
}

/// The error for a later format names its version.
fn unparsable(error: FormatError) -> ClientError {
    if error.is_update() { Violation::from(error).into() } else { DAMAGED.into() }
}
