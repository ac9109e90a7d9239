//! Residency: the choice of a region, and the data centres that hold a wallet.

use crate::lifecycle::processes::{Background, Profile, private_file};
use proto::admin::{Group, StatusReply};
use serde_json::{Value, json};
use std::{collections::BTreeSet, iter, net::TcpListener};
use tests::{ClusterPlan, GROUP, eventually, run};

#[tokio::test(flavor = "multi_thread")]
async fn commands_without_a_wallet_ask_only_the_chosen_region() {
    let mut plan = ClusterPlan::of(1);
    plan.options.region = 2;
    let cluster = plan.start().await;
    let north = TcpListener::bind("127.0.0.1:0").unwrap();
    north.set_nonblocking(true).unwrap();
    let connections_to_north = || iter::from_fn(|| north.accept().ok()).count();
    let file = |name, content: &str| private_file(cluster.scratch(), name, content);
    let entry = |name: &str, id: u8, url: &str| {
        format!("[[region]]\nname = {name:?}\nid = {id}\nendpoints = [{url:?}]\nca = \"ca.pem\"\n")
    };
    // North is first in the file, and has the default id.
    let regions = entry("North", 0, &format!("https://{}", north.local_addr().unwrap()))
        + &entry("South", 2, &cluster.endpoints()[0]);
    let regions = file("regions.toml", &regions);
    file("ca.pem", &cluster.settings().ca_pem);
    let wallet = |profile: &str, arguments: &str| {
        let arguments = Vec::from_iter(arguments.split(' '));
        let mut command = Profile(cluster.scratch().join(profile)).command(&arguments);
        command.current_dir(cluster.scratch()).env("HOLDFAST_REGIONS", &regions);
        command
    };
    let ask = async |profile, arguments: &str| run(wallet(profile, arguments)).await;

    for command in ["create", "recover", "add-device", "join", "account login"] {
        ask("phone", command).await.failed(2, "North (0), South (2) with --region");
    }
    ask("phone", "create --region west").await.failed(2, "no such region");

    let created = ask("phone", "create --region south --no-passphrase --revoker").await;
    assert!(created.out.contains("\nregion:        South (2)\nWrite this down"), "{created:?}");
    file("code", &created.out);
    let set = ask("phone", "set-passphrase --code-file code").await;
    assert!(set.out.contains("region:     South (2)"), "{set:?}");
    file("words", &set.out);
    let handle = set.out.lines().nth(1).unwrap().rsplit(' ').next().unwrap();

    let mut join = Background::start(wallet("tablet", "--json join --region 2 --no-passphrase"));
    file("invitation", join.line_with("code")["code"].as_str().unwrap());
    ask("phone", "pair --yes --code-file invitation").await.succeeded();
    let tablet = join.line_with("wallet");
    let revoke = format!("revoke {} --by-code", tablet["device"].as_str().unwrap());
    ask("none", &format!("{revoke} --code-file code --region south")).await.succeeded();
    let by_words = format!("recover --handle {handle} --recovery-passphrase-file words");
    for (profile, command) in [
        ("added", "add-device --code-file code"),
        ("by words", &by_words),
        ("by code", "recover --code-file code --new-code"),
    ] {
        ask(profile, &format!("{command} --region south --no-passphrase")).await.succeeded();
    }
    // A code that the region does not know is tried nowhere else.
    let unknown = ask("late", "recover --code-file code --region south --no-passphrase").await;
    unknown.failed(1, "only region South was asked");
    let info = ask("by code", "--json info").await.succeeded();
    assert_eq!((&info["region"], &info["region_name"]), (&json!(2), &json!("South")));
    assert_eq!(info["wallet"], tablet["wallet"]);
    assert_eq!(connections_to_north(), 0);

    let _join = Background::start(wallet("other", "--json join --region north --no-passphrase"));
    eventually("the listener sees its own region's users", async || connections_to_north() > 0)
        .await;
}

fn data_centres(group: &Group) -> BTreeSet<&str> {
    group.replicas.iter().map(|replica| replica.dc.as_str()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn info_shows_the_data_centres_of_the_wallet_after_a_move_and_offline() {
    let plan = ClusterPlan::in_dcs(&["a", "b", "c", "d", "e", "f"]).fixed_groups(2);
    let mut cluster = plan.start().await;
    let are_apart = |status: &StatusReply| {
        let [one, other] = [GROUP, GROUP + 1].map(|id| data_centres(&status.groups[id as usize]));
        one.len() == 3 && other.len() == 3 && one.is_disjoint(&other)
    };
    cluster.await_status(0, "the wallet groups have no node in common", are_apart).await;
    let status = cluster.status(0).await.unwrap();
    let (phone, _) = Profile::create(&cluster, "phone").await;
    let info = async |args: &[&str]| phone.run(&[&["info"], args].concat()).await.succeeded();
    let id = info(&["--offline"]).await["wallet"].as_str().unwrap().parse().unwrap();
    let expected = async || json!(data_centres(&status.groups[cluster.owner(id).await as usize]));

    // Any session tells the device.
    phone.run(&["pull"]).await.succeeded();
    let before = expected().await;
    assert_eq!(info(&["--offline"]).await["data_centres"], before);

    cluster.move_wallet(id).await;
    let after = expected().await;
    assert_ne!(after, before);
    // Half of the nodes have no replica of the wallet.
    for endpoint in cluster.endpoints() {
        let shown = info(&["--endpoints", &endpoint]).await;
        assert_eq!((&shown["data_centres"], &shown["current"]), (&after, &Value::Bool(true)));
    }

    cluster.kill_all();
    let offline = run(phone.command(&["info"])).await;
    let names = Vec::from_iter(after.as_array().unwrap().iter().filter_map(Value::as_str));
    let lines = format!("region:       0\ndata centres: {} (as of 20", names.join(", "));
    assert!(offline.out.contains(&lines), "{offline:?}");
    offline.failed(0, "this is what the device knows");
}
