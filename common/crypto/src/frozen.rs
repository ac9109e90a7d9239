//! Compatibility test of the formats outside of envelopes: key files in clear, session tokens, audit tokens and
//! extracts. The frozen files are never edited.

use std::sync::Arc;

use rand::{SeedableRng, rngs::StdRng};
use types::{LinkHash, RecordId, Secret, SignedHead, WalletId, layout::Reader};

use crate::extract::{Part, encrypt_part};
use crate::server::{DataKey, EpochKey, ServerKeyring};
use crate::session::{Session, SessionRefused};
use crate::{DeviceKeys, MemberKeys, SoftwareMember, WalletKey};

fn seeded(seed: u64) -> StdRng {
    StdRng::seed_from_u64(seed)
}

fn keyring(key: EpochKey) -> ServerKeyring {
    let keyring = ServerKeyring::locked();
    keyring.unlock(Arc::new(key));
    keyring
}

#[test]
fn formats_in_clear_are_written_and_read_as_frozen() {
    let (epoch, device) =
        (EpochKey::generate(&mut seeded(1), 258), DeviceKeys::generate(&mut seeded(2)));
    let session = Session {
        wallet: WalletId::from_bytes([7; 32]),
        member: device.member.id(),
        link: LinkHash::from_bytes([9; 32]),
        key: *SoftwareMember::generate_device(&mut seeded(3)).member().sign(),
        expires_s: 1_700_000_900,
    };
    let (epoch_file, device_file) = (epoch.to_file(), device.to_plain());
    let token = session.issue(&keyring(epoch)).unwrap();
    let audit = DataKey::generate(&mut seeded(4)).audit_token(1, &[5; 32]);
    let written = [
        ("epoch_key", epoch_file.expose()),
        ("device_keys", device_file.expose()),
        ("session_token", token.as_bytes()),
        ("audit_token", &audit[..]),
    ];
    let written = written.map(|(name, bytes)| format!("{name} {}\n", hex::encode(bytes))).concat();
    assert_eq!(written, include_str!("../vectors/v001_clear.hex"));

    assert_eq!(DeviceKeys::from_plain(&device_file).unwrap().member.id(), session.member);
    let keyring = keyring(EpochKey::from_file(&Secret::new(epoch_file.expose().to_vec())).unwrap());
    assert_eq!(Session::check(&keyring, &token, 1_700_000_899), Ok(session));
    let expired = Session::check(&keyring, &token, 1_700_000_900);
    assert_eq!(expired, Err(SessionRefused::Expired));
}

#[test]
fn an_extract_is_written_and_read_as_frozen() {
    let [phone, revoked] = [1, 2].map(|seed| SoftwareMember::generate_device(&mut seeded(seed)));
    let (wallet, id) = (WalletId::from_bytes([7; 32]), phone.id());
    let head = [b"HFhd\x01\x00\x01", &[7; 172][..], id.as_bytes(), &[0; 8]].concat();
    let head = SignedHead::parse(&head, &[&id.as_bytes()[..], &[1; 64]].concat()).unwrap();
    let key = WalletKey::generate(&mut seeded(3), wallet);
    let envelopes = vec![key.encrypt_record(&mut seeded(4), &RecordId::ZERO, 1, b"card").unwrap()];

    let file = encrypt_part(&mut seeded(5), &[phone.member()], &head, &envelopes).unwrap();

    assert_eq!(hex::encode(&file), include_str!("../vectors/v001_extract.hex").replace('\n', ""));
    let read = |bytes| Part::read(&mut Reader::new("extract", bytes), id);
    let part = read(&file).unwrap();
    assert_eq!(part.open(&phone, &wallet).unwrap(), (head, envelopes));
    assert!(part.open(&revoked, &wallet).is_err());
    assert!(part.open(&phone, &WalletId::from_bytes([8; 32])).is_err());
    assert!((0..file.len()).all(|len| read(&file[..len]).is_err()));
    assert!(read(b"HFwx\x02\x00\x01").is_err_and(|error| error.is_update()));
}
