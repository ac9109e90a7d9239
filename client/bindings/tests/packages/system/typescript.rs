//! The npm archive in Node.js and in Chromium. One test has all parts, so that they share the build of the package.

use client::{Client, JoinOptions, Protection, Storage};
use tests::{ClusterPlan, TestCluster, free_port, push_record, tools};

use crate::Scene;

const INSTALL: &str = "npm install --silent --offline --prefix . $PACKAGE/*.tgz; cp $PACKAGE/example.mjs $TESTS/typescript/* .";
const NODE: &str = "CLIENT=$TESTS/../.. NODE_EXTRA_CA_CERTS=$CA node";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn node_and_chromium_sync_with_a_rust_device() {
    let mut scene = Scene::new("typescript").await;
    scene.check_example("Node.js", &format!("{INSTALL}; {NODE} example.mjs")).await;
    scene.prepare_unreadable().await;
    for script in ["back_end.mjs", "features.mjs", "released.cjs"] {
        scene.run(&format!("{NODE} {script} >&2")).await;
    }
    scene.check_holder(&format!("{NODE} --expose-gc holder.mjs >&2")).await;
    scene.check_holder(&format!("{NODE} light.mjs >&2")).await;
    scene.check_script(&format!("{NODE} devices.mjs")).await;
    check_restored_cluster(&mut scene).await;
    if tools::tool("chromium").is_some() {
        check_pages(&mut scene).await;
        check_browser(scene).await;
    }
}

/// These scripts start their own clusters. With HOLDFAST_BLESS, the web example replaces the picture of README.
async fn check_pages(scene: &mut Scene) {
    let [(_, path), (_, modules)] = tools::environment();
    let picture = match std::env::var_os("HOLDFAST_BLESS") {
        Some(_) => tools::repository("client/examples/web/picture.png"),
        None => scene.package.join("picture.png"),
    };
    let variables = format!("export PATH={path:?} NODE_PATH={modules:?} PICTURE={picture:?}");
    for commands in [
        "npm install --silent --prefix . vue@3.5 react@19 react-dom@19
         npx --yes esbuild@0.28.2 accidents_page.mjs --bundle --format=iife --outfile=page.js
         node accidents.mjs",
        "node first_app.mjs",
        "bash $TESTS/../../examples/web/build.sh $PACKAGE web; node web_example.mjs",
    ] {
        scene.run(&format!("{variables}; {commands} >&2")).await;
    }
}

/// The journal has a further device of one wallet, and all that is known of another.
async fn check_restored_cluster(scene: &mut Scene) {
    let lost = TestCluster::start(1).await;
    let [archive, ca] =
        [lost.scratch().join("archive"), lost.ca()].map(|path| path.display().to_string());
    let (_, old) = lost.create_wallet("old").await;
    lost.run_admin(&["backup", "--to", &archive]).await.succeeded();
    lost.add_device(&old, "later").await;
    let (_, young) = lost.create_wallet("young").await;
    lost.run_admin(&["journal", "--to", &archive]).await.succeeded();
    let target = TestCluster::start_for_restore(&lost, 1).await;
    let restore = ["restore", "--from", &archive, "--journal", &archive, "--backup-ca", &ca];
    target.run_admin(&restore).await.succeeded();
    for code in [old, young] {
        std::fs::write(scene.cluster.scratch().join("code"), code.reveal().as_str()).unwrap();
        let (ca, endpoint) = (target.ca(), &target.endpoints()[0]);
        let example = format!("NODE_EXTRA_CA_CERTS={} node example.mjs {endpoint}", ca.display());
        assert!(scene.run(&example).await.starts_with("greeting "));
    }
}

/// The page admits a Rust device, which answers with a record. After a reload, the page appends to that record.
async fn check_browser(Scene { package, .. }: Scene) {
    let port = free_port();
    let origins = vec![format!("http://{}", port.address())];
    let cluster = ClusterPlan::of(1).setting("listen.allowed_origins", origins).start().await;
    let (mut rust, code) = cluster.create_wallet("Rust").await;
    push_record(&mut rust, "licence", "B").await;
    std::fs::write(cluster.scratch().join("code"), code.reveal().as_str()).unwrap();
    let options = JoinOptions {
        device_name: "tablet".into(),
        protection: Protection::FileMode,
        scope: client::Scope::Synced,
        by_digits: false,
    };
    let client = Client::from_settings(&cluster.settings()).unwrap();
    let mut joining = client.join(Storage::Memory, options).unwrap();
    let [_, (_, modules)] = tools::environment();
    let browser = format!(
        "PORT={} INVITATION='{}' NODE_PATH={} node browser.cjs",
        port.address().port(),
        joining.invitation(),
        modules.display()
    );
    let mut scene = Scene { cluster, rust, package };
    // The types must fit ES modules and CommonJS. The format `iife` allows neither top-level await nor `import.meta`.
    let bundle = "cp page.ts page.mts; cp page.ts page.cts
        npx --yes --package typescript@5.9.3 tsc --strict --noEmit --target es2022 --module nodenext page.?ts >&2
        npx --yes esbuild@0.28.2 page.ts --bundle --format=iife --outfile=page.js; true";
    scene.run(&format!("{INSTALL}; {bundle}")).await;

    let tablet = async {
        joining.connect().await.unwrap();
        let mut tablet = joining.finish().await.unwrap();
        push_record(&mut tablet, "reply", "from the tablet").await;
        tablet
    };
    let (_, mut tablet) = tokio::join!(scene.run(&browser), tablet);

    tablet.pull().await.unwrap();
    assert_eq!(*tablet.get("reply").unwrap().body, b"from the tablet and the browser");
    assert_eq!(*tablet.get("draft").unwrap().body, b"unsent text");
}
