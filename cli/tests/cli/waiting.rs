//! `--wait` of the admin commands: a condition that is reached, and a deadline that is missed.

use crate::program::{Dev, signal};
use serde_json::json;

#[test]
fn a_wait_ends_when_its_condition_holds_and_with_3_at_its_deadline() {
    let dev = Dev::with_nodes(3);

    let reached = dev.admin("status --wait self_healing,zero_loss,repaired").done().json();
    assert_eq!(reached, json!({ "reached": ["self_healing", "zero_loss", "repaired"] }));

    dev.admin("keys rotate").done();
    dev.admin("status --wait rewrapped").done();
    assert_eq!(dev.admin("keys status").done().json()["epochs"][0]["state"], "unused");

    dev.admin("status --wait zero_loss,drilled --deadline 5s")
        .fails(3, &["waited 5 s in vain", "drilled is false: no backup has passed a drill"]);
    dev.admin("status --wait recoverable --deadline 1s").fails(3, &["in vain for recoverable"]);

    // No data centre is lost, so the nodes offer no plan.
    dev.admin("recover --surviving dc1").fails(1, &[]);
    dev.admin("force-quorum --surviving dc1 --wait 1s").fails(3, &["in vain for a plan"]);

    // The deadline also holds if the node accepts the connection and never answers.
    let endpoint = dev.described["nodes"][0]["endpoint"].as_str().unwrap();
    signal("STOP", dev.pid());
    let silent =
        dev.admin(&format!("status --wait zero_loss --deadline 1s --endpoints {endpoint}"));
    signal("CONT", dev.pid());
    silent.fails(3, &["no node has answered"]);
    dev.stop();
}
