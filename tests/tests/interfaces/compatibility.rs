//! Everything that users' programs rely on still exists: commands and flags, HTTP operations and fields, gRPC methods
//! and messages, settings, metrics.
//!
//! `tests/surface/` lists them, one per line. A test fails if a line is missing in the program: keep the old name as
//! an alias. New names have to be listed: `HOLDFAST_BLESS=1 cargo test -p holdfast-tests --test clusters interfaces::` adds lines and
//! never removes one.

use prost::Message;
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FileDescriptorSet, field_descriptor_proto::Label,
};
use serde_json::Value;
use std::{collections::BTreeSet, fs, path::Path, process::Command};
use tests::{TestCluster, binary, http};

/// Compares the present names with the list in this file.
fn compare(list: &str, found: &BTreeSet<String>) {
    assert!(!found.is_empty(), "nothing was found for {list}");
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("surface").join(list);
    let text = fs::read_to_string(&file).unwrap_or_default();
    let listed: BTreeSet<String> = text.lines().map(str::to_owned).collect();
    let missing: Vec<&String> = listed.difference(found).collect();
    assert!(missing.is_empty(), "{list}: programs rely on these names: {missing:#?}");
    if std::env::var_os("HOLDFAST_BLESS").is_some() {
        let all: Vec<&str> = listed.union(found).map(String::as_str).collect();
        fs::write(file, all.join("\n") + "\n").unwrap();
    } else {
        let new: Vec<&String> = found.difference(&listed).collect();
        assert!(new.is_empty(), "{list}: add these with HOLDFAST_BLESS=1: {new:#?}");
    }
}

/// Former names of the client crate.
const _: client::Place = client::Place::Memory;
const _: Option<client::ApprovalRequest> = None::<client::PairingRequest>;

#[test]
fn all_commands_and_flags_exist() {
    let mut found = BTreeSet::new();
    list_command(&[], &mut found);
    compare("commands.txt", &found);
}

/// Lists a command's arguments and flags, and those of the commands below it, also under their aliases.
fn list_command(path: &[&str], found: &mut BTreeSet<String>) {
    let mut help = Command::new(binary());
    let output = help.args(path).arg("-h").env("COLUMNS", "200").output().unwrap();
    let help = String::from_utf8(output.stdout).unwrap().replace("[alias:\n", "[alias:");
    let command = [&["holdfast"][..], path].concat().join(" ");
    found.insert(command.clone());
    let mut section = "";
    let mut lists_commands = false;
    let mut value = "";
    for line in help.lines() {
        let Some(entry) = line.strip_prefix("  ") else {
            section = line;
            lists_commands = false;
            continue;
        };
        let name = entry.trim_start().split("  ").next().unwrap();
        let is_argument = section == "Arguments:" && entry.starts_with(['<', '[']);
        // A wrapped description is indented further, and may begin with the name of a flag.
        let is_flag = name.starts_with('-') && !entry.starts_with("     ");
        // Commands stand under several headings.
        lists_commands |= section.ends_with(':') && entry.starts_with(char::is_lowercase);
        if lists_commands && !entry.starts_with(' ') && name != "help" {
            list_command(&[path, &[name]].concat(), found);
        } else if is_argument || !lists_commands && is_flag {
            found.insert(format!("{command} {name}"));
            value = name.find(" <").map_or("", |at| &name[at..]);
        }
        let alias = entry.split_once("[alias:").and_then(|(_, rest)| rest.trim().split(']').next());
        match alias {
            Some(alias) if lists_commands => list_command(&[path, &[alias]].concat(), found),
            Some(alias) => drop(found.insert(format!("{command} {alias}{value}"))),
            None => {}
        }
    }
}

#[test]
fn all_methods_and_messages_of_grpc_exist() {
    let mut found = BTreeSet::new();
    for descriptors in [proto::PUBLIC_DESCRIPTORS, proto::ADMIN_DESCRIPTORS] {
        for file in FileDescriptorSet::decode(descriptors).unwrap().file {
            let package = file.package();
            for service in &file.service {
                for method in &service.method {
                    let stream = |streams| if streams { "stream " } else { "" };
                    found.insert(format!(
                        "{package}.{}/{} {}{} -> {}{}",
                        service.name(),
                        method.name(),
                        stream(method.client_streaming()),
                        method.input_type(),
                        stream(method.server_streaming()),
                        method.output_type(),
                    ));
                }
            }
            file.message_type.iter().for_each(|message| list_message(package, message, &mut found));
            list_enums(package, &file.enum_type, &mut found);
        }
    }
    compare("grpc.txt", &found);
}

fn list_message(parent: &str, message: &DescriptorProto, found: &mut BTreeSet<String>) {
    let name = format!("{parent}.{}", message.name());
    for field in &message.field {
        let repeated = if field.label() == Label::Repeated { "repeated " } else { "" };
        let kind = match field.type_name() {
            "" => field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase(),
            named => named.to_owned(),
        };
        found.insert(format!("{name}.{} = {} {repeated}{kind}", field.name(), field.number()));
    }
    message.nested_type.iter().for_each(|inner| list_message(&name, inner, found));
    list_enums(&name, &message.enum_type, found);
}

fn list_enums(parent: &str, enums: &[EnumDescriptorProto], found: &mut BTreeSet<String>) {
    for one in enums {
        for value in &one.value {
            found.insert(format!("{parent}.{}.{} = {}", one.name(), value.name(), value.number()));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_operations_and_fields_of_http_exist() {
    let cluster = TestCluster::start(1).await;
    let described = http::send(&cluster, http::get("/openapi.json")).await.json();
    compare("http.txt", &list_operations(&described));
}

fn list_operations(described: &Value) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (path, operations) in described["paths"].as_object().unwrap() {
        for (verb, operation) in operations.as_object().unwrap() {
            list_leaves(&format!("{} {path}", verb.to_uppercase()), operation, &mut found);
        }
    }
    for (name, schema) in described["components"]["schemas"].as_object().unwrap() {
        list_leaves(name, schema, &mut found);
    }
    found
}

/// Lists parameters and properties with their types, and the possible answers, without texts for people.
fn list_leaves(name: &str, value: &Value, found: &mut BTreeSet<String>) {
    let texts = ["description", "summary", "title", "example", "examples"];
    match value {
        Value::Object(members) => {
            for (key, inner) in members {
                if inner.is_object() || !texts.contains(&key.as_str()) {
                    list_leaves(&format!("{name} {key}"), inner, found);
                }
            }
        }
        Value::Array(items) => {
            for item in items {
                let named = item["name"].as_str().map(|item| format!("{name} {item}"));
                list_leaves(named.as_deref().unwrap_or(name), item, found);
            }
        }
        leaf => drop(found.insert(format!("{name} {leaf}"))),
    }
}

#[test]
fn all_settings_exist() {
    let settings = toml::Table::try_from(node::settings::Settings::default()).unwrap();
    let mut found = BTreeSet::new();
    list_settings("", &settings, &mut found);
    let former: node::settings::Settings = toml::from_str("audit.witnesses = ['a']").unwrap();
    assert_eq!(former.audit.cosigners, ["a"]);
    found.insert("audit.witnesses (array)".to_owned());
    compare("settings.txt", &found);
}

fn list_settings(parent: &str, table: &toml::Table, found: &mut BTreeSet<String>) {
    for (key, value) in table {
        match value {
            toml::Value::Table(inner) => list_settings(&format!("{parent}{key}."), inner, found),
            value => drop(found.insert(format!("{parent}{key} ({})", value.type_str()))),
        }
    }
}

#[test]
fn all_metrics_exist() {
    let (node, verifier) =
        (node::metrics::all(), verifier::Verifier::new(Default::default()).unwrap());
    let row = |metric: &net::metrics::Known| {
        format!("{} {} {{{}}}", metric.kind, metric.name(), metric.about.labels.join(","))
    };
    compare(
        "metrics.txt",
        &node.known().iter().chain(verifier.metrics().known()).map(row).collect(),
    );
}

#[test]
fn all_operations_and_settings_of_the_verifier_exist() {
    let described = include_str!("../../../credentials/verifier/src/openapi.json");
    let mut found = list_operations(&serde_json::from_str(described).unwrap());
    let without_default = "
        public_url = ''
        metrics_listen = '127.0.0.1:0'
        tls = { cert = '', key = '' }
        identity = { cert = '', key = '' }
        callers.NAME = ''
        peers = { urls.NAME = '', ca = '' }
        cache.ca = ''
        anchors = [{ file = '', types = [], roles = [] }]
        trusted_lists = [{ url = '', signer = '', types = [], roles = [] }]
        origins = [{ url = '', notice_token = '', lists = [] }]";
    let settings = verifier::Settings::parse(without_default, Path::new("")).unwrap();
    list_settings("setting ", &toml::Table::try_from(settings).unwrap(), &mut found);
    compare("verifier.txt", &found);
}

/// Fails to compile if an alias is missing.
const _: fn() = || {
    use crypto::{DataKey, EpochKey, WalletKey};
    let _ = (WalletKey::seal_record, WalletKey::seal_to, WalletKey::open_seal);
    let _ = (DataKey::seal, DataKey::seal_hashed, DataKey::seal_activity);
    let _ = (EpochKey::to_sealed_file, EpochKey::from_sealed_file, EpochKey::is_sealed_file);
    let _ = (crypto::DeviceKeys::seal, crypto::LocalKey::seal, crypto::FileSeal::seal);
    let _ = (crypto::approval::Pairing::seal, crypto::approval::Pairing::seal_grant);
    let _ = (crypto::ServerKeyring::seal_register, types::limits::SEAL_MEMBERS_MAX);
    let _ = (types::Member::seal, types::Membership::seal_members);
    let _: Option<(crypto::SealError, types::Sealed, types::WrappedSeal)> = None;
};
