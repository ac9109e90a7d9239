//! The image of a node: it builds, contains only what it needs, and runs a node as an unprivileged user, which reaches
//! every kind of outside server.

use crate::processes::outside::{self, Outside};
use ops::cluster::files::write_secret;
use rustix::process::{Pid, Signal, kill_process};
use std::{fs, os::unix::fs::MetadataExt, path::Path, process::Command};
use tests::{ClusterPlan, binary, free_port, run, tools, write_script};

/// User id of the node, as in the Containerfile.
const USER: u32 = 65_532;

/// Images and containers separate from those of the machine. Nothing is downloaded, so no signature has to be checked.
const PREPARE: &str = r#"
mkdir -p .config/containers data
echo '{"default":[{"type":"insecureAcceptAnything"}]}' > .config/containers/policy.json
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s/images"\nrunroot = "%s/run"\n' $HOME $HOME > storage.conf
"#;
/// Prints user and entry point of the image, and its files other than the program and libraries.
const BUILD: &str = r"
$DEPLOY/container/build.sh >&2
chart=$(sed -n 's/^appVersion: *//p' $DEPLOY/helm/holdfast/Chart.yaml | tr -dc '0-9.')
buildah tag holdfast:$chart holdfast-test
buildah inspect --type image --format '{{.OCIv1.Config.User}} {{.OCIv1.Config.Entrypoint}}' holdfast-test
buildah from --pull-never --name node holdfast-test >&2
cd $(buildah mount node) && find . -type f ! -name '*.so*' ! -path ./usr/bin/holdfast
";
/// The configuration and the disk belong to the user of the image.
const RUN: &str = r"
chown -R 65532:65532 data cluster/n1
cp private.pem $(buildah mount node)/etc/ssl/certs/
exec buildah run --env HTTPS_PROXY=$(cat proxy) --env AWS_ENDPOINT=https://outside.test --env AWS_REGION=us-east-1 \
    --env AWS_ACCESS_KEY_ID=test --env AWS_SECRET_ACCESS_KEY=test --volume $HOME/cluster/n1:/etc/holdfast --volume $HOME/data:/var/lib/holdfast node -- \
    /usr/bin/holdfast node --config /etc/holdfast/config.toml --log json
";

/// The webhook runs in the image too, and has the cluster's files and a ticket system.
const WEBHOOK: &str = r#"
cp $DEPLOY/monitoring/ticket.toml cluster/
(umask 077 && echo secret > cluster/token)
cp -r cluster webhook && chown -R 65532:65532 webhook
exec buildah run --env HTTPS_PROXY=$(cat proxy) --env TICKET_URL=https://outside.test/tickets --env TICKET_TOKEN=test \
    --volume $HOME/webhook:/etc/holdfast --workingdir /etc/holdfast node -- /usr/bin/holdfast admin --endpoints "$1" \
    --ca ca.pem --cert operator.pem --key operator.key webhook --listen "$2" --template ticket.toml --token-file token
"#;

/// Ends the processes of the image, which buildah starts in sessions of their own.
struct Processes<'a>(&'a Path);

impl Processes<'_> {
    /// Sends a signal to the processes whose root is a container below this directory.
    fn signal(&self, signal: Signal) {
        for process in fs::read_dir("/proc").unwrap().flatten() {
            let mounts = fs::read_to_string(process.path().join("mountinfo")).unwrap_or_default();
            let command = fs::read(process.path().join("cmdline")).unwrap_or_default();
            let is_own = command.starts_with(b"/usr/bin/holdfast\0")
                && process.metadata().is_ok_and(|metadata| metadata.uid() == USER)
                && mounts.contains(self.0.to_str().unwrap());
            let pid = process.file_name().to_str().and_then(|id| Pid::from_raw(id.parse().ok()?));
            if let Some(pid) = pid.filter(|_| is_own) {
                let _ = kill_process(pid, signal);
            }
        }
    }
}

impl Drop for Processes<'_> {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn the_image_runs_a_node_as_an_unprivileged_user() {
    if Command::new("buildah").arg("--version").output().is_err() {
        return testkit::skip("buildah is missing (Debian: buildah)");
    }
    let plan = outside::name_servers(ClusterPlan::of(1).setting("data_dir", "/var/lib/holdfast"));
    let mut cluster = plan.create();
    let home = cluster.scratch().to_owned();
    let outside = Outside::start(&home).await;
    write_secret(&cluster.nodes()[0].dir.join("vault.token"), b"token").unwrap();
    let script = |name: &str, commands: &str| {
        let (file, home) = (home.join(name), home.display());
        let deploy = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy");
        let text = format!(
            "set -eu\ncd {home}\nexport HOME={home} BUILDAH_ISOLATION=chroot DEPLOY={} \
             CONTAINERS_STORAGE_CONF={home}/storage.conf HOLDFAST_PROGRAM={}\n{commands}",
            deploy.display(),
            binary().display()
        );
        write_script(&file, &text);
        file
    };
    let built = run(Command::new(script("build.sh", &[PREPARE, BUILD].concat()))).await;
    let expected =
        format!("{USER}:{USER} [/usr/bin/holdfast]./etc/ssl/certs/ca-certificates.crt\n");
    assert_eq!(built.out, expected, "{}", built.err);

    let processes = Processes(&home);
    cluster.install(0, script("run.sh", RUN));
    cluster.form(&[0], 1).await;
    assert!(home.join("data/db").is_dir(), "its data is on the mounted disk");
    outside.await_every_kind_of_request(&cluster).await;
    let port = free_port();
    let mut webhook = Command::new(script("webhook.sh", WEBHOOK));
    webhook.args([&cluster.endpoints()[0], &port.address().to_string()]);
    let _webhook = tools::serve(webhook, &home.join("webhook.log"));
    outside.await_ticket(port.address()).await;
    processes.signal(Signal::TERM);
    let (code, log) = cluster.await_exit(0).await;
    assert!(code == 0 && log.contains("\"message\":\"ended\""), "{code}: {log}");
}
