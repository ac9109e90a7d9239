//! Runs the fuzz targets on frozen files and on damaged copies of them: cut, lengthened, flipped, spliced.
//!
//! `corpus/TARGET/` contains inputs that once exposed a defect. Each is run unchanged.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::fs;
use std::path::{Path, PathBuf};

// Defines the coverage counters of builds for libFuzzer.
#[cfg(fuzzing)]
use libfuzzer_sys as _;
use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};
use serde_json::{Value, json};

/// Damaged copies for each frozen input: some seconds for all targets.
const DAMAGED: usize = 2_000;
/// The same for targets that check signatures.
const DAMAGED_SIGNED: usize = 200;

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn files(directory: &str) -> Vec<PathBuf> {
    let Ok(listing) = fs::read_dir(workspace().join(directory)) else { return Vec::new() };
    let mut files: Vec<_> = listing.map(|entry| entry.unwrap().path()).collect();
    files.retain(|path| path.is_file());
    files.sort();
    files
}

/// Decodes the last word of each line from hex.
fn lines_of_hex(file: &str) -> Vec<Vec<u8>> {
    let text = fs::read_to_string(workspace().join(file)).unwrap();
    text.lines().filter_map(|line| hex::decode(line.rsplit(' ').next()?).ok()).collect()
}

/// All hex strings in the test vectors of `crypto`.
fn vectors() -> Vec<Vec<u8>> {
    fn texts(value: &Value, found: &mut Vec<Vec<u8>>) {
        match value {
            Value::String(text) => found.extend(hex::decode(text)),
            Value::Array(items) => items.iter().for_each(|item| texts(item, found)),
            Value::Object(fields) => fields.values().for_each(|field| texts(field, found)),
            _ => {}
        }
    }
    let mut found = Vec::new();
    for path in
        files("common/crypto/vectors").iter().filter(|path| path.extension().unwrap() == "json")
    {
        texts(&serde_json::from_slice(&fs::read(path).unwrap()).unwrap(), &mut found);
    }
    found
}

fn damaged(seeds: &[Vec<u8>], random: &mut StdRng) -> Vec<u8> {
    let mut bytes = seeds[random.random_range(0..seeds.len())].clone();
    for _ in 0..random.random_range(1..4) {
        let at = random.random_range(0..=bytes.len());
        match random.random_range(0..5) {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, random.next_u32() as u8),
            2 if at < bytes.len() => bytes[at] ^= 1 << random.random_range(0..8),
            3 if at < bytes.len() => bytes[at] = [0, 0x7f, 0x80, 0xff][random.random_range(0..4)],
            _ => {
                let other = &seeds[random.random_range(0..seeds.len())];
                bytes.splice(at.., other[at.min(other.len())..].iter().copied());
            }
        }
    }
    bytes
}

fn run(target: &str, seeds: &[Vec<u8>], parse: fn(&[u8])) {
    run_with(DAMAGED, target, seeds, parse);
}

fn run_with(copies: usize, target: &str, seeds: &[Vec<u8>], parse: fn(&[u8])) {
    assert!(!seeds.is_empty(), "{target} has nothing to begin with");
    files(&format!("tests/fuzz/corpus/{target}"))
        .iter()
        .for_each(|path| parse(&fs::read(path).unwrap()));
    seeds.iter().for_each(|seed| parse(seed));
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..copies * seeds.len().min(200) {
        parse(&damaged(seeds, &mut random));
    }
    if let Some(into) = std::env::var_os("HOLDFAST_FUZZ_SEEDS") {
        let into = PathBuf::from(into).join(target);
        fs::create_dir_all(&into).unwrap();
        for (number, seed) in seeds.iter().enumerate() {
            fs::write(into.join(format!("seed-{number:04}")), seed).unwrap();
        }
    }
}

#[test]
fn signed() {
    run("signed", &vectors(), fuzz::signed);
}

/// The frozen activity in hex, and the frozen index and receipt.
fn audit_texts() -> (String, String) {
    let file = fs::read_to_string(workspace().join("common/audit/v006_texts.txt")).unwrap();
    file.split_once('\n').map(|(activity, notes)| (activity.into(), notes.into())).unwrap()
}

/// The texts of the audit log with and without their signatures, an access token, a share and a login file.
fn custody_texts() -> Vec<String> {
    let (_, notes) = audit_texts();
    let (index, receipt) = notes.split_at(notes.find("holdfast receipt").unwrap());
    let unsigned = |note: &str| note[..=note.rfind("\n\n").unwrap()].to_owned();
    let proof = unsigned(&receipt[receipt.find("c2sp.org").unwrap()..]);
    let checkpoint = unsigned(proof.split_once("\n\n").unwrap().1);
    let key = index.lines().nth(1).unwrap().trim_start_matches("key: ");
    let others = [
        "tile/1/x001/x234/067.p/8",
        "eyJhbGciOiJFUzI1NiIsInR5cCI6ImF0K2p3dCJ9.eyJzdWIiOiJhIn0.AAAA",
        "hfshare1-BwcHBwcHBwcCAQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJeShKXw",
        "holdfast login 1\ntoken\nAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE\n",
    ];
    let signed = [index, receipt, key].into_iter().chain(others).map(String::from);
    signed.chain([unsigned(index), unsigned(receipt), proof, checkpoint]).collect()
}

/// A wrapped key, a list of one epoch, and an activity.
fn custody_values() -> Vec<Vec<u8>> {
    let key = types::WrappedKey { epoch: 2, parts: vec![b"one", b""] }.encode();
    let epoch = [&b"\0\0\0\x02\x01a"[..], &[0; 73], b"\0\0\0\x01r\x01\x03hsm\0\0\0\x01k"].concat();
    let epochs = [b"\0\0\0\0HFep\x01\0\0\0\x01", &epoch[..]].concat();
    kms::Epochs::parse(&epochs).unwrap();
    vec![key.as_bytes().to_vec(), epochs, hex::decode(audit_texts().0).unwrap()]
}

#[test]
fn texts() {
    let mut seeds = lines_of_hex("common/crypto/vectors/v001_clear.hex");
    seeds.push(b"AAAA-AAAA-AAAA-AAAA-AAAA-AAAA-AAAA".to_vec());
    seeds.extend(custody_texts().into_iter().map(String::into_bytes));
    run("texts", &seeds, fuzz::texts);
}

#[test]
fn commands() {
    let formats = [
        "v001_commands.hex",
        "v001_replies.hex",
        "v001_rows.hex",
        "v001_audit.hex",
        "v006_custody.hex",
    ];
    let seeds = formats.map(|file| lines_of_hex(&format!("store/tests/formats/{file}")));
    run("commands", &[seeds.concat(), custody_values()].concat(), fuzz::commands);
}

#[test]
fn snapshots() {
    let frames = lines_of_hex("store/tests/formats/v001_snapshot.hex");
    let with_length =
        |frame: &Vec<u8>| [&(frame.len() as u32).to_be_bytes()[1..], frame.as_slice()].concat();
    let seeds = [0, 2].map(|first| frames.iter().skip(first).flat_map(with_length).collect());
    run("snapshots", &seeds, fuzz::snapshots);
}

#[test]
fn backups() {
    let seeds = lines_of_hex("store/tests/formats/v001_backup.hex");
    run("backups", &seeds, fuzz::backups);
}

#[test]
fn requests() {
    run("requests", &for_each_choice(&vectors()[..60], 7), fuzz::requests);
}

#[test]
fn credentials() {
    let seeds: Vec<_> = ["credentials/tests/vectors/sd_jwt", "credentials/tests/vectors/mdoc"]
        .iter()
        .flat_map(|directory| files(directory))
        .map(|path| {
            let bytes = fs::read(path).unwrap();
            let text = std::str::from_utf8(&bytes).ok().map(str::trim);
            text.and_then(|text| hex::decode(text).ok()).unwrap_or(bytes)
        })
        .collect();
    run("credentials", &seeds, fuzz::credentials);
}

fn credo(name: &str) -> String {
    let path = workspace().join(format!("credentials/tests/vectors/credo/credo_{name}"));
    fs::read_to_string(path).unwrap().trim().to_owned()
}

/// The header or the payload of the frozen request object.
fn credo_request(segment: usize) -> Value {
    let object = credo("request.jwt");
    crypto::jws::json(object.split('.').nth(segment).unwrap().as_bytes()).unwrap().unwrap()
}

#[test]
fn presentations() {
    let mdoc = crypto::jws::decode(credo("mdoc_valid.b64u")).unwrap();
    let seeds = [credo("sd_jwt_valid.txt").into_bytes(), mdoc];
    run_with(DAMAGED_SIGNED, "presentations", &seeds, fuzz::presentations);
}

fn query() -> Value {
    let claims = json!([
        {"id": "x", "path": ["a", null, "b"], "values": [1, "c", true]},
        {"id": "y", "path": ["a", 1]},
    ]);
    json!({
        "credentials": [{
            "id": "q", "format": "dc+sd-jwt", "meta": {"vct_values": ["t"]}, "claims": claims,
            "claim_sets": [["x"], ["y"]], "require_cryptographic_holder_binding": false,
        }],
        "credential_sets": [{"options": [["q"]], "required": false}],
    })
}

#[test]
fn selections() {
    let credential = r##"{"vct":"t","_sd":["#3","decoy"]}
        ["s","a",[{"...":"#2"},{"b":2}]]
        ["s",{"_sd":["#1"],"c":[]}]
        ["s","b",1]"##;
    let seed = format!("{}\n{credential}", query()).into_bytes();
    run("selections", &[seed], fuzz::selections);
}

#[test]
fn messages() {
    let mut unsigned = credo_request(1);
    let client_id = format!("redirect_uri:{}", unsigned["response_uri"].as_str().unwrap());
    unsigned["client_id"] = client_id.into();
    let seeds = [
        query().to_string(),
        unsigned.to_string(),
        credo("request.jwt"),
        format!("response={}", credo("response.jwe")),
        "haip://?client_id=x509_hash:a&request_uri=http://[::1]:1/&request_uri_method=post".into(),
        r#"vp_token={"q":["a~"]}&state=%C3%A4&wallet_nonce=n"#.into(),
    ];
    run_with(DAMAGED_SIGNED, "messages", &seeds.map(String::into_bytes), fuzz::messages);
}

#[test]
fn issuance() {
    let jws = |value: Value| crypto::jws::encode(value.to_string());
    let (header, claims) =
        (json!({"alg": "ES256", "typ": "dc+sd-jwt"}), json!({"iss": "https://a", "vct": "t"}));
    let credential = format!("{}.{}.{}~", jws(header), jws(claims), crypto::jws::encode([1; 64]));
    let token =
        json!({"access_token": "a", "token_type": "DPoP", "expires_in": 60, "refresh_token": "r"});
    let reuse = json!({"options": [{"details": ["once_only"], "reissue_trigger_unused": 1}]});
    let lines = [
        json!({
            "credential_issuer": "https://a", "credential_configuration_ids": ["c"],
            "grants": {"urn:ietf:params:oauth:grant-type:pre-authorized_code": {"pre-authorized_code": "p", "tx_code": {"length": 1}}},
        }),
        json!({
            "credential_issuer": "https://a", "credential_endpoint": "https://a/c", "deferred_credential_endpoint": "https://a/d",
            "credential_configurations_supported": {"c": {"format": "dc+sd-jwt", "vct": "t", "credential_metadata": {"credential_reuse_policy": reuse}}},
        }),
        json!({"issuer": "https://a", "token_endpoint": "https://a/t", "dpop_signing_alg_values_supported": ["ES256"]}),
        token.clone(),
        token,
        json!({"transaction_id": "t", "interval": 1}),
        json!({"credentials": [{"credential": credential}]}),
    ];
    let script = lines.map(|line| line.to_string()).join("\n").into_bytes();
    assert_eq!(fuzz::receive(&script).unwrap(), 1);
    let batch = fs::read(workspace().join("tests/tests/lifecycle/batch-1.json")).unwrap();
    run_with(DAMAGED_SIGNED, "issuance", &[script, batch], fuzz::issuance);
}

#[test]
fn lists() {
    use base64::prelude::{BASE64_STANDARD, Engine};
    let certificate = &credo_request(0)["x5c"][0];
    let status = json!({
        "sub": "https://a/1", "iat": 1, "exp": 2, "ttl": 3,
        "status_list": {"bits": 1, "lst": "eNrbuRgAAhcBXQ"},
    });
    let trusted = json!({"LoTE": {
        "ListAndSchemeInformation": {
            "LoTEVersionIdentifier": 1, "LoTESequenceNumber": 1,
            "ListIssueDateTime": "2026-01-01T00:00:00Z", "NextUpdate": "2027-01-01T00:00:00Z",
        },
        "TrustedEntitiesList": [{"TrustedEntityServices": [{"ServiceInformation": {
            "ServiceTypeIdentifier": "http://uri.etsi.org/19602/SvcType/PID/Issuance",
            "ServiceDigitalIdentity": {"X509Certificates": [{"val": certificate}]},
        }}]}],
    }});
    let mut seeds = [status, trusted].map(|json| json.to_string().into_bytes()).to_vec();
    assert!(credentials::trust::TrustedList::parse_unverified(&seeds[1]).is_ok());
    seeds.push(BASE64_STANDARD.decode(certificate.as_str().unwrap()).unwrap());
    seeds.push(credo("request.jwt").into_bytes());
    run_with(DAMAGED_SIGNED, "lists", &seeds, fuzz::lists);
}

#[test]
fn settings() {
    let example = fs::read(workspace().join("deploy/config.example.toml")).unwrap();
    run("settings", &[example], fuzz::settings);
}

/// Prepares seeds for parsers that only libFuzzer builds can reach. Those builds run the seeds and the
/// corpus.
fn seeds_alone(target: &str, seeds: &[Vec<u8>]) {
    run(target, seeds, |_| ());
}

/// Prefixes every body with each of the bytes that select a parser.
fn for_each_choice(bodies: &[Vec<u8>], choices: u8) -> Vec<Vec<u8>> {
    let chosen = |choice: u8| bodies.iter().map(move |body| [&[choice][..], body].concat());
    (0..choices).flat_map(chosen).collect()
}

#[test]
fn peers() {
    let bodies = lines_of_hex("raft/tests/formats/v001_peer.hex");
    seeds_alone("peers", &for_each_choice(&bodies, 11));
}

#[test]
fn logs() {
    let mut bodies = lines_of_hex("raft/tests/formats/v001_stored.hex");
    // Without checksums, because the target computes them.
    let mandates = lines_of_hex("raft/tests/formats/v001_recovery.hex");
    bodies.extend(mandates.into_iter().map(|bytes| bytes[..bytes.len() - 4].to_vec()));
    seeds_alone("logs", &[for_each_choice(&bodies, 7), bodies].concat());
}

#[test]
fn json() {
    let wallet = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE";
    let bodies = [
        format!("{wallet}\nseq=7&head={wallet}&links=2&at_least=true\n\n"),
        format!("{wallet}\n\nlast-event-id:3.{wallet}.2\nprefer:wait=5\n\n"),
        format!(
            "{wallet}\n\nif-match:\"{wallet}\"\n\n{{\"commit\": {{\"head\": {{\"head\": \"{wallet}\"}}}}}}"
        ),
        format!(
            "\n\ncontent-type:application/json\n\n{{\"challenge\": \"{wallet}\", \"signature\": \"AA\"}}"
        ),
        "n0\n\nidempotency-key:k\n\n{}".to_owned(),
        "2\n\n\n{\"to\": \"n1\"}".to_owned(),
        "\n\n\n{\"peers\": [\"a:1\"], \"wallet_groups\": 4, \"region\": 1}".to_owned(),
    ];
    seeds_alone("json", &for_each_choice(&bodies.map(String::into_bytes), 22));
}
