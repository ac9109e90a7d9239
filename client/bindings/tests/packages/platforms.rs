//! The packages for phones, as far as a Linux machine without the NDK and Xcode can build and run them.

use std::fs;
use std::os::unix::fs::symlink;

use tests::push_record;
use tokio::process::Command;

use super::Scene;

/// The output of the key-value calls in the examples.
const TICKET: &str = "tickets/1 paid\nversion_mismatch\n";

/// The AAR gets the library for Linux, so that the JVM can run its content.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-platforms"]
async fn kotlin_syncs_from_the_jar_and_from_the_content_of_the_aar() {
    let packages = testkit::server().with_file_name("packages");
    let libraries = packages.join("jni");
    let _ = fs::remove_dir_all(&libraries);
    fs::create_dir_all(libraries.join("x86_64")).unwrap();
    symlink("../../kotlin/libholdfast_ffi.so", libraries.join("x86_64/libholdfast_ffi.so"))
        .unwrap();
    let arguments = ["publish", &format!("-PjniLibs={}", libraries.display())];
    let mut scene = Scene::with_arguments("kotlin", &arguments).await;
    if !scene.package.join("holdfast.jar").exists() {
        return testkit::skip("the compiler of Kotlin or Gradle is missing");
    }

    let classpath = "-Djna.library.path=$PACKAGE -cp $PACKAGE/holdfast.jar:$PACKAGE/jna.jar";
    scene.check_example("Kotlin", &format!("java {classpath} ExampleKt")).await;

    let version = env!("CARGO_PKG_VERSION");
    let published = format!("$PACKAGE/maven/holdfast/holdfast/{version}/holdfast-{version}");
    let inspect = format!(
        "unzip -q {published}.aar; cat {published}.pom AndroidManifest.xml proguard.txt; \
         readelf --wide --segments jni/x86_64/*.so; unzip -Z1 classes.jar; true"
    );
    let content = scene.run(&inspect).await;
    for part in [
        "<packaging>aar</packaging>",
        "<artifactId>jna</artifactId>",
        "<artifactId>kotlinx-coroutines-core</artifactId>",
        "minSdkVersion=\"26\"",
        "-keep class uniffi.holdfast.",
        "uniffi/holdfast/SharedWallet.class",
    ] {
        assert!(content.contains(part), "the AAR or its POM lacks {part}");
    }
    let mut classes = content.lines().filter(|line| line.ends_with(".class"));
    assert_eq!(classes.find(|name| !name.starts_with("uniffi/holdfast/")), None);
    let segments = content.lines().filter(|line| line.contains(" LOAD "));
    let mut alignments = Vec::from_iter(segments.flat_map(|line| line.rsplit(' ').next()));
    alignments.dedup();
    assert_eq!(alignments, ["0x4000"]);

    // holdfast.jar comes second, and only adds the example and the libraries that the POM names.
    push_record(&mut scene.rust, "visits", "41").await;
    let classpath = "-Djna.library.path=jni/x86_64 -cp \"classes.jar:$PACKAGE/*\"";
    let example = format!("timeout 120 java {classpath} AsyncExampleKt 2>&1");
    assert_eq!(scene.run(&example).await, format!("{TICKET}visits 42\n"));
    assert_eq!(*scene.rust.get("visits").unwrap().body, b"42");
}

/// Debian 12 and conda-forge have no compiler for Swift. Debian 13 has `swiftlang`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-platforms"]
async fn swift_is_generated_as_a_package_and_syncs_where_it_compiles() {
    let mut scene = Scene::new("swift").await;
    let read = |path| fs::read_to_string(scene.package.join(path)).unwrap();
    assert!(read("Package.swift").contains("systemLibrary(name: \"holdfastFFI\")"));
    assert!(read("Sources/holdfastFFI/module.modulemap").contains("module holdfastFFI "));
    assert!(read("Sources/Holdfast/holdfast.swift").contains("class Wallet"));
    if scene.package.join("example").exists() {
        scene.check_example("Swift", "$PACKAGE/example").await;
        assert_eq!(scene.run("$PACKAGE/async-example").await, TICKET);
    }
}

/// Only these features have code for one system. The Makefile checks the whole library.
#[tokio::test]
#[ignore = "make test-platforms"]
async fn the_client_passes_cargo_check_for_android_and_ios() {
    let toolchain = std::env::var("HOLDFAST_TOOLS").unwrap_or_default() + "/phones";
    if !fs::exists(format!("{toolchain}/complete")).unwrap() {
        return testkit::skip("Rust's standard library for Android and iOS is missing");
    }
    let mut check = Command::new("bash");
    check.args(["native/check-phones.sh", &toolchain]);
    check.args(["holdfast-client", "--no-default-features", "--features=directory"]);
    assert!(check.status().await.unwrap().success());
}
