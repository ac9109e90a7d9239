use proptest::prelude::*;

use super::*;

fn origin(device: u8) -> ConflictOrigin {
    ConflictOrigin { device: MemberId::from_bytes([device; 16]), time_s: 1_700_000_000 }
}

fn value(body: u8) -> Record {
    Record::new("k", "n", vec![body])
}

fn any_record() -> impl Strategy<Value = Record> {
    let fields = prop::collection::btree_map(".{0,8}", ".{0,8}", 0..4);
    let body = prop::collection::vec(any::<u8>(), 0..64);
    let conflicts = prop::collection::vec(any::<u64>(), 0..2);
    (".{0,8}", ".{1,8}", ".{0,8}", fields, body, conflicts).prop_map(
        |(kind, name, policy, fields, body, bases)| {
            let conflict = |base| Conflict::of_record(base, &value(1), origin(1));
            let conflicts = bases.into_iter().map(conflict).collect();
            Record { policy, fields, conflicts, ..Record::new(kind, name, body) }
        },
    )
}

proptest! {
    #[test]
    fn a_record_decodes_to_itself_and_no_part_of_it_decodes(
        record in any_record(), cut in any::<prop::sample::Index>(),
    ) {
        let bytes = record.encode();
        let decoded = Record::decode(&bytes).unwrap();
        prop_assert_eq!(&decoded, &record);
        prop_assert_eq!(&decoded.encode(), &bytes);
        prop_assert!(Record::decode(&bytes[..cut.index(bytes.len())]).is_err());
    }
}

#[test]
fn the_encoding_is_deterministic() {
    let mut record = Record { policy: "p".to_owned(), ..Record::new("k", "n", vec![1, 2]) };
    record.fields = [("b", "2"), ("aa", "1")].map(|(key, value)| (key.into(), value.into())).into();
    // Keys are sorted by their encoding: shorter ones first, then bytewise.
    let expected = "a564626f6479420102646b696e64616b646e616d65616e666669656c6473\
                    a261626132626161613166706f6c6963796170";
    assert_eq!(hex::encode(&*record.encode()), expected);
}

#[test]
fn unknown_keys_are_kept() {
    let mut entries = value(1).entries(true);
    entries.push((text("later"), Value::Array(vec![Value::Integer(7.into())])));
    let bytes = cbor::encode(Value::Map(entries));
    let mut record = Record::decode(&bytes).unwrap();
    assert_eq!(record.encode(), bytes);
    record.policy = "portable".to_owned();
    assert_eq!(Record::decode(&record.encode()).unwrap().unknown.len(), 1);
}

#[test]
fn a_conflict_keeps_its_record_device_and_time() {
    let loser = Record { policy: "portable".to_owned(), ..value(1) };
    let conflicts = vec![Conflict::of_record(3, &loser, origin(7))];
    let winner = Record { conflicts, ..value(2) };
    let conflict = &Record::decode(&winner.encode()).unwrap().conflicts[0];
    assert_eq!((conflict.base, conflict.record().unwrap()), (3, loser));
    assert_eq!(conflict.device(), Some(MemberId::from_bytes([7; 16])));
    assert_eq!(conflict.time_s(), Some(1_700_000_000));
    // Earlier versions refuse a conflict with any other key.
    let encoded = conflict.to_value().into_map().unwrap();
    let keys: Vec<_> = encoded.iter().map(|(key, _)| key.as_text().unwrap()).collect();
    assert_eq!(keys, ["base", "path", "value"]);
}

#[test]
fn conflicts_with_equal_values_are_equal_for_any_device() {
    let conflict = Conflict::of_record(3, &value(1), origin(1));
    // Earlier versions wrote the value without device and time.
    let earlier =
        Conflict { value: cbor::sorted(Value::Map(value(1).entries(false))), ..conflict.clone() };
    assert_eq!((earlier.device(), earlier.time_s()), (None, None));
    assert!(conflict == Conflict::of_record(3, &value(1), origin(2)) && conflict == earlier);
    assert!(conflict != Conflict::of_record(3, &value(2), origin(1)));
    assert!(conflict != Conflict::of_record(4, &value(1), origin(1)));
}

#[test]
fn debug_shows_sizes_only() {
    let record = Record::new("hunter-kind", "hunter-name", *b"hunter2");
    assert_eq!(format!("{record:?}"), "Record(0 fields, 7 bytes, 0 conflicts)");
}

#[test]
fn duplicate_keys_deep_nesting_and_trailing_bytes_are_refused() {
    let duplicate = [0xa2, 0x61, b'a', 1, 0x61, b'a', 2];
    assert_eq!(Record::decode(&duplicate), Err(RecordError::Cbor("a key occurs twice")));
    assert!(Record::decode(&[0x81; 400]).is_err());
    let long = [&value(1).encode()[..], &[0]].concat();
    assert_eq!(Record::decode(&long), Err(RecordError::Cbor("bytes follow its end")));
}
