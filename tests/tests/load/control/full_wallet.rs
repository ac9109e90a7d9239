//! The remedies after a device has used up the wallet's links and bytes, while it keeps writing.

use client::{Client, ExportedSession, Keep, Recovery, Storage};
use jepsen::workload::RogueDevice;
use ops::cluster::admin::channel;
use proto::convert::detail_of;
use proto::v1::{LinksRequest, devices_client::DevicesClient};
use tests::link::SlowLink;
use tests::{TestCluster, http, recover_options, set_passphrase};
use tokio::time::sleep;

use super::{PAUSE, Remedy, WORDS, report, start};

/// 50 Mbit/s.
const BYTES_PER_S: u32 = 6_250_000;
/// The largest chain of links, once.
const DOWNLOAD_MAX: usize = 3 << 20;

/// Returns once the node refuses the session.
async fn locked_out(cluster: &TestCluster, session: &ExportedSession) {
    let node = channel(&cluster.endpoints()[0], http::tls(cluster, &["h2"])).await.unwrap();
    loop {
        let wallet = session.wallet.as_bytes().to_vec().into();
        let mut request = tonic::Request::new(LinksRequest { wallet, from: u32::MAX });
        let proof = session.proof("POST", "/holdfast.v1.Devices/Links").unwrap();
        for (name, value) in [("authorization", format!("DPoP {}", session.token)), ("dpop", proof)]
        {
            request.metadata_mut().insert(name, value.parse().unwrap());
        }
        if let Err(status) = DevicesClient::new(node.clone()).links(request).await {
            let code = detail_of(&status).unwrap().code;
            return assert!(code == "member_inactive" || code == "erased", "{code}");
        }
        sleep(PAUSE).await;
    }
}

/// The writer stays a member, so that one wallet serves all remedies. Each of them locks another device out.
#[tokio::test(flavor = "multi_thread")]
async fn remedies_in_a_full_wallet_download_its_links_once_and_no_records() {
    use Remedy::*;
    let _alone = crate::run_alone().await;
    let cluster = start().await;
    let (mut first, code) = cluster.create_wallet("first").await;
    let handle = set_passphrase(&mut first, &code, WORDS).await;
    let (mut cases, mut kept) = (Vec::new(), Vec::new());
    for remedy in [Revoke, Recover, RecoverByPassphrase, Erase] {
        let stolen = cluster.add_device(&code, "stolen").await.into_shared();
        let phone = cluster.add_device(&code, "phone").await.into_shared();
        kept.extend([stolen.device(), phone.device()]);
        cases.push((remedy, stolen, phone));
    }
    let mut writer = RogueDevice::fill(cluster.settings(), &code).await.unwrap();
    kept.push(writer.id());

    for (remedy, stolen, phone) in cases {
        let link = SlowLink::to(&cluster).await;
        link.limit(BYTES_PER_S);
        phone.reconnect(link.settings.clone()).unwrap();
        let client = Client::from_settings(&link.settings).unwrap();
        kept.retain(|device| *device != stolen.device());
        let options = recover_options("new", Keep::Devices(kept.clone()));
        let owner = Box::pin(async {
            match remedy {
                Revoke => {
                    phone.revocable_devices().await.unwrap();
                    phone.revoke(stolen.device()).await.unwrap();
                }
                Erase => phone.erase(&code).await.unwrap(),
                Recover => {
                    drop(client.recovery(Storage::Memory, &code).run(options).await.unwrap())
                }
                _ => {
                    let access = client.passphrase_access(&handle, WORDS).await.unwrap();
                    let recovery = Recovery::by_passphrase(Storage::Memory, &access).unwrap();
                    recovery.run(options).await.unwrap();
                }
            }
        });
        let (session, writes) = (stolen.session().await.unwrap(), writer.race().await.unwrap());

        let measured = tokio::select! {
            biased;
            measured = link.measure(locked_out(&cluster, &session)) => measured,
            _ = futures::future::join(owner, writes) => unreachable!("the writes have no end"),
        };

        let bytes = link.downloaded();
        report(&format!("{remedy:?} after {bytes} bytes"), measured);
        assert!((DOWNLOAD_MAX / 2..DOWNLOAD_MAX).contains(&bytes));
    }
}
