//! Random histories of a few devices: renewals, presentations, new devices, crashes, offline periods, and an issuer
//! that fails.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use client::store::{MemoryStore, RowChange, Store, StoreError};
use client::{
    Access, Client, CopyUse, Deadlines, Holder, HolderOptions, Keep, Outcome, Protection,
    ReceiveOptions, RecoveryCode, SharedWallet, Storage, Update,
};
use futures::future::{BoxFuture, join_all};
use issuer::{Format, Settings};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use serde_json::json;

use crate::lifecycle::support::{ERIKA, PASSING_FAULTS, World, answer, http, query};

const DEVICES: usize = 3;
const COPIES: usize = 8;
const NAME: &str = "pid";

type Answer = (u16, &'static str);

/// Answers after which a renewal may need a login. The wallet must keep its copies.
const LASTING_FAULTS: [Answer; 3] = [
    (400, r#"{"error":"credential_request_denied"}"#),
    (400, r#"{"error":"invalid_grant"}"#),
    (202, r#"{"transaction_id":"forgotten"}"#),
];

#[derive(Clone, Debug)]
enum Step {
    Present(usize),
    Update(usize),
    /// All devices at the same moment.
    Renew,
    /// The device dies in a renewal, after so many writes and messages, and starts again.
    Crash(usize, i64),
    /// In a renewal of the device, the issuer gives this answer after so many others.
    Fault(usize, usize, Answer),
    Offline(usize),
    Online(usize),
    ChangeClaim,
    /// A new device replaces this one in the later steps. The old one stays a member.
    Join(usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let answers = prop::sample::select([&PASSING_FAULTS[..], &LASTING_FAULTS].concat());
    let step = prop_oneof![
        4 => (0..DEVICES, 0..7_usize, answers).prop_map(|(device, after, answer)| Step::Fault(device, after, answer)),
        9 => (0..DEVICES).prop_map(Step::Present),
        3 => (0..DEVICES).prop_map(Step::Update),
        2 => Just(Step::Renew),
        1 => (0..DEVICES, 0..28_i64).prop_map(|(device, events)| Step::Crash(device, events)),
        1 => (0..DEVICES).prop_map(Step::Offline),
        2 => (0..DEVICES).prop_map(Step::Online),
        1 => Just(Step::ChangeClaim),
        1 => (0..DEVICES).prop_map(Step::Join),
    ];
    prop::collection::vec(step, 20..28)
}

/// The disk and the network of one run of an app. Both fail for good after `events` uses.
struct Run {
    disk: Arc<MemoryStore>,
    events: Arc<AtomicI64>,
    /// The largest value for which the disk has room.
    room: AtomicUsize,
    /// The next answers, the last one first. `None` stands for that of the issuer.
    answers: Mutex<Vec<Option<Answer>>>,
    http: reqwest::Client,
}

fn survives(events: &AtomicI64) -> Result<(), String> {
    (events.fetch_sub(1, Ordering::SeqCst) > 0).then_some(()).ok_or("the device is dead".into())
}

impl Store for Run {
    fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.disk.get(table, key)
    }

    fn scan(
        &self,
        table: &str,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StoreError> {
        self.disk.scan(table, prefix, visit)
    }

    fn write(&self, changes: Vec<RowChange>, is_durable: bool) -> Result<(), StoreError> {
        survives(&self.events)?;
        if changes
            .iter()
            .flat_map(|it| &it.value)
            .any(|it| it.len() > self.room.load(Ordering::SeqCst))
        {
            return Err("the disk is full".into());
        }
        self.disk.write(changes, is_durable)
    }
}

impl client::Http for Run {
    fn send(
        &self,
        request: http::Request<Bytes>,
        _: usize,
    ) -> BoxFuture<'static, Result<http::Response<Bytes>, String>> {
        if let Some(Some((status, body))) = self.answers.lock().unwrap().pop() {
            return Box::pin(async move { Ok(answer(status, body)) });
        }
        let (events, http) = (self.events.clone(), self.http.clone());
        Box::pin(async move {
            survives(&events)?;
            let (head, body) =
                http::Response::from(http.execute(request.try_into().unwrap()).await.unwrap())
                    .into_parts();
            let body = axum::body::to_bytes(axum::body::Body::new(body), usize::MAX).await.unwrap();
            survives(&events).map(|()| http::Response::from_parts(head, body))
        })
    }
}

struct Device {
    disk: Arc<MemoryStore>,
    events: Arc<AtomicI64>,
    run: Arc<Run>,
    wallet: SharedWallet,
    holder: Holder,
}

impl Device {
    async fn start(cluster: &Client, disk: Arc<MemoryStore>) -> Device {
        let events = Arc::new(AtomicI64::new(i64::MAX));
        let run = Arc::new(Run {
            disk: disk.clone(),
            events: events.clone(),
            room: usize::MAX.into(),
            answers: Mutex::default(),
            http: http(),
        });
        let wallet =
            cluster.open(Storage::Custom(run.clone()), &Protection::FileMode).await.unwrap();
        let holder = wallet
            .holder(HolderOptions { http: Some(run.clone()), ..HolderOptions::default() })
            .unwrap();
        Device { disk, events, run, wallet, holder }
    }

    async fn restart(&mut self, cluster: &Client) {
        *self = Device::start(cluster, self.disk.clone()).await;
    }
}

struct Scene {
    world: World,
    online: Client,
    offline: Client,
    _unreachable: ops::cluster::ports::ReservedPort,
}

impl Scene {
    async fn new() -> Scene {
        let world = World::with(1, Settings { batch_size: COPIES, ..Settings::default() }).await;
        let online = Client::from_settings(&world.cluster.settings()).unwrap();
        let port = tests::free_port();
        let deadlines = Deadlines { overall: Duration::from_millis(10), ..Deadlines::default() };
        let nowhere = world.cluster.settings_for(&[format!("https://{}", port.address())]);
        let offline = Client::builder().settings(&nowhere).deadlines(deadlines).build().unwrap();
        Scene { world, online, offline, _unreachable: port }
    }

    async fn join(&self, code: &RecoveryCode, keep: Keep) -> Device {
        let disk = Arc::new(MemoryStore::default());
        let options = tests::recover_options("device", keep);
        self.online.recovery(Storage::Custom(disk.clone()), code).run(options).await.unwrap();
        Device::start(&self.online, disk).await
    }

    /// A new wallet whose devices have the credential.
    async fn devices(&self, count: usize) -> (Vec<Device>, RecoveryCode) {
        let (_, code) = self.world.cluster.create_wallet("first").await;
        let mut devices = vec![self.join(&code, Keep::None).await];
        for _ in 1..count {
            devices.push(self.join(&code, Keep::All).await);
        }
        let Device { wallet, holder, .. } = &devices[0];
        wallet.pull().await.unwrap();
        let offer = holder.offer(&self.world.offer()).await.unwrap();
        let options = ReceiveOptions { name: Some(NAME.into()), ..ReceiveOptions::default() };
        holder
            .receive(&offer, Access::PreAuthorized { transaction_code: None }, &options)
            .await
            .unwrap();
        for device in &devices {
            device.wallet.pull().await.unwrap();
        }
        (devices, code)
    }

    /// Returns the copy's entry in the issuer's list and how the device calls it. `None` if the copies are outdated, or the
    /// device has used its share and may not borrow.
    async fn present(&self, device: &Device, may_borrow: bool) -> Option<(String, CopyUse)> {
        let verification = self.world.verifier.ask(&query(Format::SdJwt, &["family_name"])).await;
        let mut presentation = match device.holder.request(&verification.link).await {
            Err(error) if error.to_string().contains("needs a renewal") => return None,
            presentation => presentation.unwrap(),
        };
        let shown = presentation.credentials[0].clone();
        if may_borrow {
            presentation.allow_borrowed();
        }
        match device.holder.present(presentation).await {
            Err(error) if error.code() == "share_used" => return None,
            sent => sent.unwrap(),
        };
        let (_, entry) = shown.claims.iter().find(|(path, _)| path == "status").unwrap().clone();
        let reason = self.world.verifier.result(&verification).await["reason"].take();
        assert!(reason == "ok" || reason == "outdated", "{reason}");
        Some((entry, shown.copy))
    }

    async fn play(&self, steps: &[Step]) {
        let (mut devices, code) = self.devices(DEVICES).await;
        let (mut shown, mut may_need_login) = (Vec::new(), false);
        for (number, step) in steps.iter().enumerate() {
            match *step {
                Step::Present(device) => shown.extend(self.present(&devices[device], false).await),
                Step::Update(device) => drop(devices[device].holder.update().await),
                Step::Renew => {
                    drop(join_all(devices.iter().map(|device| device.holder.renew(NAME))).await)
                }
                Step::Crash(device, events) => {
                    may_need_login = true;
                    devices[device].events.store(events, Ordering::SeqCst);
                    let _ = devices[device].holder.renew(NAME).await;
                    devices[device].restart(&self.online).await;
                }
                Step::Fault(device, after, answer) => {
                    let Device { run, holder, wallet, .. } = &devices[device];
                    *run.answers.lock().unwrap() = [vec![Some(answer)], vec![None; after]].concat();
                    let _ = holder.renew(NAME).await;
                    run.answers.lock().unwrap().clear();
                    let is_online = holder.renew(NAME).await.is_ok();
                    may_need_login |= LASTING_FAULTS.contains(&answer);
                    let info = wallet.inspect(|it| it.batch_info(&it.get(NAME)?)).unwrap().unwrap();
                    assert!(
                        info.copies == COPIES && (info.needs_login.is_none() || may_need_login),
                        "{info:?}, online: {is_online}"
                    );
                }
                Step::Offline(device) => devices[device].restart(&self.offline).await,
                Step::Online(device) => devices[device].restart(&self.online).await,
                Step::Join(device) => {
                    let new = self.join(&code, Keep::All).await;
                    let old = std::mem::replace(&mut devices[device], new);
                    devices.push(old);
                }
                Step::ChangeClaim => self
                    .world
                    .issuer
                    .update(ERIKA, json!({ "family_name": format!("Muster {number}") }))
                    .await
                    .unwrap(),
            }
        }

        let mut seen = BTreeSet::new();
        for (entry, copy_use) in &shown {
            let is_exhausted = seen.len() >= COPIES && *copy_use != CopyUse::Unused;
            assert!(seen.insert(entry) || is_exhausted, "{shown:?}");
        }
        for device in &mut devices {
            device.restart(&self.online).await;
            device.holder.update().await.unwrap();
        }
        let mut states = Vec::new();
        for device in &devices {
            device.wallet.pull().await.unwrap();
            let log = device.wallet.transactions().unwrap();
            assert_eq!(
                log.iter().filter(|entry| entry.outcome == Outcome::Sent).count(),
                shown.len()
            );
            states.push((
                device.wallet.list().unwrap().len(),
                device.wallet.get(NAME).unwrap(),
                log,
            ));
        }
        assert!(
            states
                .iter()
                .all(|state| *state == states[0] && state.0 == 1 && state.1.conflicts.is_empty())
        );
        // The lease of a crashed attempt lasts for minutes.
        for device in &devices {
            assert!(self.present(device, true).await.is_some() || may_need_login);
        }
        let counters = self.world.issuer.counters();
        assert!(counters.refresh_uses.values().all(|uses| *uses == 1), "a token was used twice");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_credential_is_lost_no_token_is_used_twice_and_devices_converge() {
    let (scene, mut runner) = (Scene::new().await, TestRunner::deterministic());
    let cases = std::env::var("HOLDFAST_CASES").map_or(4, |cases| cases.parse().unwrap());
    for _ in 0..cases {
        let steps = steps().new_tree(&mut runner).unwrap().current();
        eprintln!("{steps:?}");
        scene.play(&steps).await;
    }
    assert!(scene.world.issuer.counters().refreshes >= cases);
}

/// The revocation ends the wait for the lease.
#[tokio::test(flavor = "multi_thread")]
async fn after_a_crash_at_any_point_of_a_renewal_another_device_has_a_valid_credential() {
    let scene = Scene::new().await;
    let mut logins = 0;
    for events in 0.. {
        let (mut devices, _) = scene.devices(2).await;
        devices[0].events.store(events, Ordering::SeqCst);
        let is_renewed = devices[0].holder.renew(NAME).await.is_ok();
        devices[0].restart(&scene.online).await;
        devices[0].holder.update().await.unwrap();
        let crashed = devices[0].wallet.device();

        devices[1].wallet.revoke(crashed).await.unwrap();
        let updates = devices[1].holder.update().await.unwrap();

        match updates.last() {
            Some(Update::Renewed { .. }) => {}
            Some(Update::NeedsLogin { .. }) => logins += 1,
            _ => panic!("after {events} events: {updates:?}"),
        }
        scene.present(&devices[1], false).await.unwrap();
        if is_renewed {
            break;
        }
    }
    // The token's successor was lost on its way, or before it reached the disk.
    assert_eq!(logins, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_crash_at_any_point_of_an_issuance_the_offer_or_its_record_gives_the_credential() {
    let (scene, mut lost) = (Scene::new().await, 0);
    for events in 0.. {
        let (_, code) = scene.world.cluster.create_wallet("first").await;
        let mut device = scene.join(&code, Keep::None).await;
        let offer = device.holder.offer(&scene.world.offer()).await.unwrap();
        let (access, options) =
            (Access::PreAuthorized { transaction_code: None }, ReceiveOptions::default());
        device.events.store(events, Ordering::SeqCst);
        let received = device.holder.receive(&offer, access, &options).await;
        device.restart(&scene.online).await;

        if device.wallet.list().unwrap().is_empty()
            && device.holder.receive(&offer, access, &options).await.is_err()
        {
            lost += 1;
            continue;
        }
        device.holder.update().await.unwrap();

        scene.present(&device, false).await.unwrap();
        if received.is_ok_and(|received| received[0].is_pushed) {
            break;
        }
    }
    // The token response was lost on its way, or before it reached the disk.
    assert_eq!(lost, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_spends_neither_an_offer_nor_a_token() {
    let scene = Scene::new().await;
    let Device { holder, run, .. } = scene.devices(1).await.0.remove(0);
    let offer = holder.offer(&scene.world.offer()).await.unwrap();
    let (access, options) =
        (Access::PreAuthorized { transaction_code: None }, ReceiveOptions::default());
    run.room.store(8 << 10, Ordering::SeqCst);

    let received = holder.receive(&offer, access, &options).await;
    let renewed = holder.renew(NAME).await;

    assert_eq!([received.unwrap_err().code(), renewed.unwrap_err().code()], ["storage_failed"; 2]);
    run.room.store(usize::MAX, Ordering::SeqCst);
    holder.receive(&offer, access, &options).await.unwrap();
    assert!(matches!(holder.renew(NAME).await, Ok(Update::Renewed { .. })));
}
