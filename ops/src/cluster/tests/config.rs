//! The configuration written by `cluster new` is valid, and changes to it are refused with the line.

use super::*;
use node::{config::Config, settings::EpochKeySource};

/// A node's directory as written by `cluster new`.
struct Written {
    _scratch: Scratch,
    home: PathBuf,
}

fn written() -> Written {
    let scratch = Scratch::new("holdfast-config").unwrap();
    let dir = scratch.path().join("cluster");
    prepare(&dir, &hosts(&[node("a,north,127.0.0.1")])).unwrap();
    Written { _scratch: scratch, home: dir.join("a") }
}

impl Written {
    /// Checks the configuration after `change` has edited its text. Errors have the directory's name removed.
    fn check(&self, change: impl Fn(String) -> String) -> Result<Config, String> {
        let file = self.home.join("config.toml");
        let text = change(fs::read_to_string(&file).unwrap());
        Config::parse(file, &text)
            .map_err(|error| error.to_string().replace(self.home.to_str().unwrap(), "HOME"))
    }
}

#[test]
fn a_written_configuration_is_accepted_with_absolute_paths() {
    let written = written();
    let config = written.check(|text| text).unwrap();
    let (identity, settings) = (&config.identity, &config.settings);
    assert_eq!([&identity.cluster, &identity.name, &identity.dc], ["test.example", "a", "north"]);
    assert_eq!(settings.data_dir, written.home.join("data"));
    assert_eq!(settings.advertise.public, "https://127.0.0.1:7600");
    assert_eq!(settings.advertise.peer, "127.0.0.1:7601");
    assert_eq!(settings.epoch_key.source, EpochKeySource::File);
    assert_eq!(settings.epoch_key.file, written.home.join("epoch.key"));
    assert_eq!(settings.registration.token_file, written.home.join("registration.token"));
}

#[test]
fn invalid_values_are_refused_with_their_line_and_the_allowed_values() {
    let written = written();
    let replace = |old: &str, new: &str| written.check(|text| text.replace(old, new));
    let append = |table: &str| written.check(|text| format!("{text}\n{table}\n"));
    let changes = [
        replace("127.0.0.1:7601", "127.0.0.1:7600"),
        replace("public = \"127.0.0.1:7600\"", "public = \"localhost\""),
        replace("public = \"127.0.0.1:7600\"", "public = \"127.0.0.1:0\""),
        replace("https://127.0.0.1:7600", "http://127.0.0.1:7600"),
        written.check(|text| {
            text.replace("https://127.0.0.1:7600", "").replace("127.0.0.1:7600", "0.0.0.0:7600")
        }),
        replace("\"ca.pem\"", "\"cb.pem\""),
        replace("\"ca.pem\"", "\".\""),
        replace("\"node.pem\"", "\"node.key\""),
        replace("\"node.pem\"", "\"ca.pem\""),
        replace("\"epoch.key\"", "\"ca.pem\""),
        append("[raft]\nheartbeat_ms = 5"),
        append("[raft]\nheartbeat_ms = 150"),
        append("[raft]\nelection_max_ms = 300"),
        append("[raft]\nelection_max_ms = 9223372036854775808"),
        append("[raft]\nelection_max_ms = 9223372036854775807"),
        append("[raft]\nelection_max_ms = 600001"),
        append("[raft]\nsnapshot_entries = 1"),
        append("[memory]\nblock_cache_mib = 1"),
        replace("seeds = []", "seeds = [\"a:1\", \"b\"]"),
        append("[log]\nfilter = \"a=b=c\""),
        append("[telemetry]\nendpoint = \"127.0.0.1:4317\""),
        append("[telemetry]\nendpoint = \"https://127.0.0.1:4317\""),
        append("[telemetry]\nendpoint = \"https://o:4317\"\nca = \"no.pem\""),
        append("[telemetry]\nsample_ratio = 2.0"),
        replace("[epoch_key]", "[epoch_key]\nsource = \"pkcs11\""),
        replace("[epoch_key]", "[epoch_key]\nsource = \"transit\"\nurl = \"http://vault.example\""),
        append("[second_key]\nfile = \"epoch.key\""),
        append("[second_key]\nfile = \"epoch.key\"\nsessions = 0"),
        append("[rotation]\nkeep_s = 1000000"),
        append("[oidc]\nissuer = \"http://id.example\""),
        append("[oidc]\nissuer = \"https://id.example\""),
        append("[oidc]\nalgorithms = [\"none\"]"),
        replace("\"token\"", "\"oidc\""),
        append("[audit]\nwitnesses = [\"https://witness.example\"]"),
    ];
    let refusals: String = changes.into_iter().map(|checked| checked.unwrap_err() + "\n").collect();
    let golden = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src/cluster/tests/refusals.txt");
    if std::env::var_os("HOLDFAST_BLESS").is_some() {
        fs::write(&golden, &refusals).unwrap();
    }
    let expected = fs::read_to_string(golden).unwrap();
    assert_eq!(refusals, expected, "run with HOLDFAST_BLESS=1, then read the diff");
}

#[test]
fn the_memory_for_requests_has_room_for_the_largest_one() {
    let written = written();
    let with = |mib: u64| written.check(|text| format!("{text}\n[limits]\nrequest_mib = {mib}\n"));
    assert_eq!(with(48).unwrap().request_limits().request_bytes, 48 << 20);
    let refusal = with(47).unwrap_err();
    let expected = "limits.request_mib is 47; allowed: a whole number from 48";
    assert!(refusal.contains(expected), "{refusal}");
}

#[test]
fn a_secret_that_others_can_read_is_refused() {
    let written = written();
    for file in ["node.key", "epoch.key", "registration.token"] {
        let path = written.home.join(file);
        for mode in [0o640, 0o604, 0o620, 0o601] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            let refusal = written.check(|text| text).unwrap_err();
            assert!(refusal.contains(&format!("HOME/{file}: mode {mode:04o}")), "{refusal}");
            assert!(refusal.contains("chmod 0600"), "{refusal}");
        }
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    }
    written.check(|text| text).unwrap();
}

#[test]
fn a_further_node_gets_the_settings_of_keys_and_access() {
    let written = written();
    let file = written.home.join("config.toml");
    let text = fs::read_to_string(&file).unwrap().replace("\"token\"", "\"oidc\"");
    let text = text.replace("[epoch_key]", "[epoch_key]\nsource = \"shamir\"");
    fs::write(
        &file,
        text + "\n[oidc]\nowner_issuer = \"https://id.example\"\naudience = \"wallets\"\n",
    )
    .unwrap();
    let added = add(written.home.parent().unwrap(), &[node("b,south,127.0.0.2")]).unwrap();
    let [old, new] = [&file, &added[0].config].map(|file| Config::load(file).unwrap().settings);
    assert_eq!(
        (new.oidc, new.registration.mode, new.epoch_key.source),
        (old.oidc, old.registration.mode, EpochKeySource::Shamir)
    );
    assert_eq!(new.epoch_key.file, added[0].dir.join("epoch.key"));
}
