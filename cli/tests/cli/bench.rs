//! `holdfast bench` against an existing cluster.

use crate::program::{Dev, holdfast};
use serde_json::{Value, json};

/// Runs a workload for a second, with its own flags.
fn bench(cluster: &Dev, workload: &str, flags: &str) -> Value {
    let token = cluster.file("token", "any, because registration is open\n");
    let mut arguments = vec!["bench", workload, "--json", "--seconds=1", "--size=100"];
    let reach = cluster.reach();
    arguments.extend(reach.iter().map(String::as_str));
    arguments.extend(["--registration-token-file", &token]);
    arguments.extend(flags.split_ascii_whitespace());
    let measured = holdfast(arguments).done().json();
    assert_eq!(measured["workload"], workload);
    for figure in ["operations", "per_second", "p50_ms", "p99_ms", "max_ms"] {
        assert!(measured[figure].as_f64().unwrap() > 0.0, "{figure} of {measured}");
    }
    measured
}

#[test]
fn a_benchmark_finds_and_measures_the_nodes_behind_its_endpoints() {
    let cluster = Dev::start();
    let pushes = bench(&cluster, "push", "--clients 2 --records 3 --stored 2 --wallets 3");
    assert_eq!(pushes["rate"], Value::Null, "a closed loop");
    assert_eq!([&pushes["records"], &pushes["stored"], &pushes["wallets"]], [3, 2, 3]);
    let operation = "a push of 3 changed records of 100 bytes, encrypted, signed and acknowledged";
    assert_eq!(pushes["operation"], operation);
    assert!(pushes["cpu_us_nodes"].as_f64().unwrap() > 0.0, "{pushes}");
    let memory = pushes["memory_mib_nodes"].as_array().unwrap();
    assert!(memory.len() == 1 && memory[0].as_f64().unwrap() > 1.0, "{pushes}");

    let pulls = bench(&cluster, "changes", "--clients 2 --records 3 --rate 10");
    let counts = ["operations", "missed"].map(|count| pulls[count].as_u64().unwrap());
    assert_eq!((&pulls["rate"], counts.iter().sum::<u64>()), (&json!(10), 10), "{pulls}");
    cluster.stop();
}
