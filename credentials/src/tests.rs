use crate::*;
use testkit::forge::MdocForge;

#[test]
fn other_files_are_opaque_and_large_ones_are_refused() {
    let letter = "Dear Sir,\nplease find attached ~ as agreed. Yours".repeat(10);
    // An archive that contains an mdoc is not an mdoc.
    let archive = [&[0; 512][..], &MdocForge::default().issue()].concat();
    for file in [
        b"".as_slice(),
        b" \n",
        b"\x89PNG\r\n\x1a\n",
        letter.as_bytes(),
        b"foo.bar~",
        br#"{"hello": "world"}"#,
        // A JWT of another type.
        b"eyJhbGciOiJFUzI1NiJ9.eyJ2Y3QiOiJ4In0.AAAA",
        // CBOR: {"name": 1}
        b"\xa1\x64name\x01",
        &archive,
        &[b'x'; BODY_MAX],
    ] {
        assert_eq!(
            Format::detect(file),
            Format::Opaque,
            "{}",
            file[..file.len().min(80)].escape_ascii()
        );
        assert!(matches!(Credential::read(file).unwrap(), Credential::Opaque));
    }
    let refused = Credential::read_as(Format::Opaque, &[b'x'; BODY_MAX + 1]).unwrap_err();
    assert_eq!(refused.problem, Problem::TooLarge(BODY_MAX));
}

#[test]
fn moments_are_shown_as_rfc_3339() {
    for (seconds, text) in [
        (0, "1970-01-01T00:00:00Z"),
        (951_782_400, "2000-02-29T00:00:00Z"),
        (253_402_300_799, "9999-12-31T23:59:59Z"),
        (-62_135_596_800, "0001-01-01T00:00:00Z"),
    ] {
        let moment = Moment::from_unix_s(seconds).unwrap();
        assert_eq!(moment.to_string(), text);
        assert_eq!(Moment::parse(text), Some(moment));
    }
    assert_eq!([253_402_300_800, -62_135_596_801].map(Moment::from_unix_s), [None; 2]);
    assert_eq!(Moment::parse("2020-10-01T15:30:02.9+02:00").unwrap().unix_s(), 1_601_559_002);
    assert_eq!(Moment::parse("2020-10-01"), None);
}
