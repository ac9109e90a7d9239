//! The example back end on a cluster of `jepsen serve`: the history of its HTTP requests is linearizable, and no
//! acknowledged write is lost. The steps are those for any service in jepsen/README.md.

use client::Settings;
use jepsen::{
    faults::faults,
    history::{Client, History, Operation, Recorder},
    net::Net,
};
use ops::cluster::{Description, Scratch, authority::Authority};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};
use tests::{
    Finished,
    backend::{Answer, Backend, Caller},
    binary, eventually, free_port, run,
};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Child,
    task::JoinSet,
    time::sleep,
};
use tokio_util::sync::CancellationToken;

const SERVE: &str =
    "serve --nemesis partition --client-faults cut,delay,half-close --seed 7 --seconds 15";
const USERS: [&str; 2] = ["ada", "bob"];
const CLIENTS: u64 = 6;
/// On a busy machine, clients go on after the faults until this many requests are acknowledged.
const ACKNOWLEDGED_MIN: usize = 250;
/// Longest pause of a client between two requests.
const THINK_MS: u64 = 80;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn the_back_end_is_linearizable_and_loses_no_write_under_faults() {
    if testkit::available(Net::start(1, false).can_harm()).is_none() {
        return;
    }
    // The database starts before the faults do. Until the cluster exists, the replicas get an unused port.
    let (unused, authority) = (free_port(), Authority::new("unused").unwrap());
    let endpoints = vec![format!("https://{}", unused.address())];
    let no_cluster = Settings { endpoints, ca_pem: authority.certificate().to_owned() };
    let Some(mut backend) = Backend::start(no_cluster, 2, 1).await else { return };
    let scratch = Scratch::new("holdfast-test").unwrap();
    let mut served = Served::start(scratch.path()).await;
    backend.cluster = served.settings.clone();
    backend.restart_all().await;
    let replicas = [backend.caller(0), backend.caller(1)];
    for user in USERS {
        let exists = |answer: Answer| matches!(answer.status, 200..300 | 409);
        eventually("a wallet", async || replicas[0].create(user).await.is_ok_and(exists)).await;
    }
    let file = scratch.path().join("history.jsonl");
    let (recorder, end) = (Recorder::create(&file).unwrap(), CancellationToken::new());

    let clients =
        (0..CLIENTS).map(|n| work(n, recorder.client("kv"), replicas.clone(), end.clone()));
    let clients: JoinSet<()> = clients.collect();
    // Requests are slow then, so the replica dies in the middle of some.
    served.await_event(r#""client-delay","value":{"phase":"start""#).await;
    backend.kill(0).await;
    served.await_event("client-half-close").await;
    backend.restart(0).await;
    served.await_event("healed").await;
    let count = |kind: &str| fs::read_to_string(&file).unwrap().matches(kind).count();
    eventually("enough requests", async || count(r#""type":"ok""#) >= ACKNOWLEDGED_MIN).await;
    end.cancel();
    clients.join_all().await;
    recorder.finish().unwrap();
    let mut client = recorder.client("kv");
    for key in History::read(&file).unwrap().wallets("kv").keys() {
        for replica in &replicas {
            eventually("a final read", async || send(&mut client, replica, "final", key, "").await)
                .await;
        }
    }
    recorder.finish().unwrap();
    let faults = faults(&served.stop().await);

    let checked = check(&file).await;
    let [failed, unknown] = [r#""type":"fail""#, r#""type":"info""#].map(count);
    println!("{}{failed} failed, {unknown} unknown", checked.out);
    assert_eq!(checked.code, 0, "{}{}in {:?}", checked.out, checked.err, scratch.keep());
    for name in ["cut-isolated", "client-cut", "client-delay", "client-half-close"] {
        assert!(faults.iter().any(|fault| fault.name == name && fault.felt > 0), "{faults:?}");
    }
    assert!(unknown > 0, "no write had an unknown outcome");
    assert_forgeries_fail(&file).await;
}

/// Sends random requests to random replicas. Two records of each user are contended, and the others written once.
async fn work(number: u64, mut client: Client, replicas: [Caller; 2], end: CancellationToken) {
    let mut random = StdRng::seed_from_u64(number);
    for turn in (0..).take_while(|_| !end.is_cancelled()) {
        let value = format!("{number}-{turn}");
        let (op, name) = match random.random_range(0..12) {
            0..4 => ("get", "kept"),
            4..7 => ("put", "kept"),
            7..9 => ("get", "deleted"),
            9 => ("put", "deleted"),
            10 => ("delete", "deleted"),
            _ => ("put", value.as_str()),
        };
        let key = format!("{}/{name}", USERS[random.random_range(0..USERS.len())]);
        send(&mut client, &replicas[random.random_range(0..2)], op, &key, &value).await;
        sleep(Duration::from_millis(random.random_range(0..THINK_MS))).await;
    }
}

/// Sends one request, and records it by the table in jepsen/history.md. Returns whether it was acknowledged.
async fn send(client: &mut Client, replica: &Caller, op: &str, key: &str, value: &str) -> bool {
    let (user, name) = key.split_once('/').unwrap();
    let open = client.invoke(op, key, (op == "put").then_some(value));
    let (is_read, answer) = match op {
        "put" => (false, replica.put(user, name, value).await),
        "delete" => (false, replica.delete(user, name).await),
        _ => (true, replica.get(user, name).await),
    };
    let (status, body) = answer.map_or_else(|error| (None, error), |it| (Some(it.status), it.body));
    match status {
        Some(200) if is_read => open.ok(body),
        Some(200..300) => open.done(),
        Some(404) if op != "put" => open.done(),
        Some(504) | None if !is_read => open.info(body),
        Some(503 | 504) | None => open.fail(body),
        Some(status) => panic!("{op} {key}: {status}: {body}"),
    }
    matches!(status, Some(200..300 | 404))
}

/// Changes one answer of a real history at a time: to a stale read, and to a lost write.
async fn assert_forgeries_fail(file: &Path) {
    let history = History::read(file).unwrap();
    let keys = history.wallets("kv");
    // The first acknowledged operation of this kind that begins after a line.
    let next = |key: &str, op: &str, after: Option<usize>| {
        let fits = |it: &&Operation<'_>| it.invoke.op == op && Some(it.begun) > after;
        keys[key].iter().filter(fits).find(|it| it.ok().is_some()).copied()
    };
    let stale = ["ada/kept", "bob/kept"].into_iter().find_map(|key| {
        let old = next(key, "put", None)?;
        Some((next(key, "get", next(key, "put", old.ended)?.ended)?, old.invoke.value.clone()))
    });
    let mut written_once = keys.keys().filter(|key| key.contains('-'));
    let lost = written_once.find_map(|key| next(key, "final", next(key, "put", None)?.ended));

    for (rule, (read, value)) in [("stale", stale.unwrap()), ("lost", (lost.unwrap(), Value::Null))]
    {
        let mut events: Vec<_> = history.events().map(|(_, event)| event.clone()).collect();
        events[read.ended.unwrap() - 1].value = value;
        let lines = events.iter().map(|event| serde_json::to_string(event).unwrap() + "\n");
        let forged = file.with_file_name(rule);
        fs::write(&forged, lines.collect::<String>()).unwrap();

        let Finished { code, out, .. } = check(&forged).await;

        let finding = format!("{rule}: `{}` of {}", read.invoke.op, read.lines());
        assert!(code == 1 && out.contains(&finding), "{finding}: {out}");
    }
}

fn jepsen() -> Command {
    Command::new(binary().with_file_name("jepsen"))
}

async fn check(history: &Path) -> Finished {
    let mut command = jepsen();
    command.arg("check").arg(history);
    run(command).await
}

/// A running `jepsen serve`.
struct Served {
    process: Child,
    settings: Settings,
    /// Its standard error.
    events: PathBuf,
}

impl Served {
    async fn start(dir: &Path) -> Served {
        let (mut command, events) = (tokio::process::Command::from(jepsen()), dir.join("faults"));
        command.args(SERVE.split(' ')).env("TMPDIR", dir).kill_on_drop(true);
        command.stdout(Stdio::piped()).stderr(File::create(&events).unwrap());
        let mut process = command.spawn().unwrap();
        let line =
            BufReader::new(process.stdout.take().unwrap()).lines().next_line().await.unwrap();
        let line = line.unwrap_or_else(|| panic!("{}", fs::read_to_string(&events).unwrap()));
        let Description { endpoints, ca, .. } = serde_json::from_str(&line).unwrap();
        let settings = Settings { endpoints, ca_pem: fs::read_to_string(ca).unwrap() };
        Served { process, settings, events }
    }

    async fn await_event(&self, text: &str) {
        eventually(text, async || fs::read_to_string(&self.events).unwrap().contains(text)).await;
    }

    /// Interrupts it, and returns its events.
    async fn stop(&mut self) -> History {
        let pid = Pid::from_raw(self.process.id().unwrap().cast_signed()).unwrap();
        kill_process(pid, Signal::INT).unwrap();
        let status = self.process.wait().await.unwrap();
        assert!(status.success(), "{}", fs::read_to_string(&self.events).unwrap());
        History::read(&self.events).unwrap()
    }
}
