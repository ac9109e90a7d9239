//! An edge whose wall clock jumps. The test runs itself again under libfaketime.

use std::process::Command;
use std::{env, fs};

use super::support::*;
use super::versions::{FAR, trusted_list, trusting};

const OFFSET_FILE: &str = "FAKETIME_TIMESTAMP_FILE";

#[tokio::test]
#[ignore = "make test-faults"]
async fn a_clock_that_jumps_back_makes_no_stale_list_fresh() {
    let Some(file) = env::var_os(OFFSET_FILE) else {
        let Some(library) = testkit::libfaketime() else { return };
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "+0").unwrap();
        let output = Command::new(env::current_exe().unwrap())
            .args(["--ignored", "a_clock_that_jumps_back"])
            .envs([("LD_PRELOAD", &*library), (OFFSET_FILE, file.path())])
            .envs([("FAKETIME_NO_CACHE", "1"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")])
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        return assert!(text.contains("ok. 1 passed"), "{text}");
    };
    for reason in ["status_list_stale", "trusted_list_stale"] {
        let origin = Origin::start().await;
        origin.publish("1", &[0], now_s() - 100);
        origin.set("trusted", trusted_list(&origin.signer, 1, &origin.authority, FAR));
        let site = match reason {
            "status_list_stale" => origin.site("cache.offline_s = 3600"),
            _ => trusting(&origin, &origin.signer, "cache.offline_s = 3600"),
        };
        let (edge, credential) = (site.start().await, origin.credential("1"));
        assert_eq!(edge.reason(&credential).await, "ok");

        for offset in ["+7200", "+0", "-30"] {
            fs::write(&file, offset).unwrap();
            assert_eq!(edge.reason(&credential).await, reason, "{offset}");
        }
    }
}
