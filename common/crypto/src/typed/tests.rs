use rand::{SeedableRng, rngs::StdRng};
use types::Argon2Cost;

use super::*;
use crate::shamir::{self, Share};
use crate::{CodeError, DeviceKeys, MemberKeys, RecoveryCode, RevokerCode, Secret32};

/// A line as editors save it.
fn saved(text: &str) -> Vec<Vec<u8>> {
    let encodings = |text: String| {
        let [little, big] = [u16::to_le_bytes, u16::to_be_bytes]
            .map(|bytes| text.encode_utf16().flat_map(bytes).collect());
        [little, big, text.into_bytes()]
    };
    [format!("{text}\r\n"), format!("{BOM}{text}\r\n")].into_iter().flat_map(encodings).collect()
}

#[test]
fn text_is_decoded_and_other_bytes_are_not() {
    for text in ["six plain words", "Grüße aus Köln", "บัตร ประชาชน"] {
        for file in saved(text) {
            assert_eq!(decode(&file).unwrap().trim_end(), text, "{}", file.escape_ascii());
        }
    }
    for file in [&b"Gr\xfc\xdfe"[..], b"\0\0\0\0", b"\xff\xfe\x00\xd8", b"\xff\xfea\0b"] {
        assert!(decode(file).is_none(), "{}", file.escape_ascii());
    }
}

#[test]
fn device_keys_open_with_every_spelling_of_their_passphrase() {
    let rng = &mut StdRng::seed_from_u64(1);
    let keys = DeviceKeys::generate(rng);
    let opens = |given: &[u8], file: &[u8]| {
        DeviceKeys::open(&Secret::new(given.to_vec()), &keys.member.id(), file).is_ok()
    };
    let file = keys.encrypt(rng, &Secret::new("\u{feff}scho\u{308}n".into()), Argon2Cost::FLOOR);

    assert!(opens("\u{feff}scho\u{308}n".as_bytes(), &file));
    assert!(opens(&saved("schön")[0], &file));
    assert!(!opens(b"schon", &file));
}

#[test]
fn a_code_is_read_with_its_label_and_any_dashes() {
    let rng = &mut StdRng::seed_from_u64(1);
    let (recovery, revoker) = (RecoveryCode::generate(rng), RevokerCode::generate(rng));
    let (recovery, revoker) = (recovery.reveal(), revoker.reveal());
    let (recovery, revoker) = (recovery.as_str(), revoker.as_str());
    let outputs = [
        format!("recovery code: {recovery}\r\nrevoker code:  {revoker}\r\nWrite this down."),
        format!(r#"{{"recovery_code":"{recovery}","revoker_code":"{revoker}"}}"#),
    ];
    let typed = [
        recovery.replace('-', "\u{2013}").to_lowercase(),
        format!("{BOM}“{recovery}”\u{200b}"),
        format!("Recovery Code:\n{recovery}"),
        format!("Mein Code: {recovery}\nnicht verlieren"),
        recovery.chars().flat_map(|letter| [letter, '\0']).collect(),
    ];

    for text in outputs.iter().chain(&typed) {
        assert_eq!(RecoveryCode::parse(text).unwrap().reveal().as_str(), recovery, "{text}");
    }
    for text in &outputs {
        assert_eq!(RevokerCode::parse(text).unwrap().reveal().as_str(), revoker, "{text}");
    }
    let cut = RecoveryCode::parse(&format!("recovery code: {}", &recovery[1..]));
    assert_eq!(cut.err(), Some(CodeError::Length { found: 27 }));
}

#[test]
fn a_share_is_read_as_editors_and_mails_save_it() {
    let rng = &mut StdRng::seed_from_u64(1);
    let secret = Secret32::random(rng);
    let share = shamir::split(rng, &secret, [7; 8], 2, 2)[0].to_text();
    let text = str::from_utf8(share.expose()).unwrap();

    for text in [
        text.replace('-', "\u{2011}"),
        text.replacen('h', "H", 1),
        format!("Share: “{}\r\n  {}”", &text[..40], &text[40..]),
    ] {
        for file in saved(&text) {
            assert_eq!(Share::parse(&file).unwrap().to_text().expose(), share.expose(), "{text}");
        }
    }
}
