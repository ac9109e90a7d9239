//! A node that starts on a damaged directory stops, names the file and says what to do.

use std::{
    fs,
    path::{Path, PathBuf},
};
use store::Column;
use testkit::{copy_directory, files_below, flip_bit, truncate};
use tests::{
    ClusterPlan, TestCluster, Writers,
    damage::{table_files, write_ahead_log},
};

/// A stopped node, and an intact copy of its directory for repeated damage.
struct StoppedNode {
    cluster: TestCluster,
    node: usize,
    intact: PathBuf,
}

impl StoppedNode {
    /// `cleanly`: applied data is in table files. Otherwise it is in the write-ahead log and in memory.
    async fn new(plan: ClusterPlan, cleanly: bool) -> StoppedNode {
        let mut cluster = plan.start().await;
        let writers = Writers::start(&cluster, 2, 600).await;
        writers.await_pushes(60).await;
        let node = (cluster.leader().await + 1) % 3;
        writers.stop().await;
        cluster.await_equal_state().await;
        if cleanly {
            cluster.stop_node(node).await
        } else {
            cluster.kill(node)
        }
        let intact = cluster.scratch().join("intact");
        copy_directory(&cluster.data(node), &intact);
        StoppedNode { cluster, node, intact }
    }

    /// Resets the directory. Returns its path.
    fn reset(&self) -> PathBuf {
        let data = self.cluster.data(self.node);
        fs::remove_dir_all(&data).unwrap();
        copy_directory(&self.intact, &data);
        data
    }

    /// Resets the directory, damages it, and starts the node. It must stop, name the damaged file, and say what to
    /// do. Returns its output.
    async fn refuses(&mut self, case: &str, damage: impl FnOnce(&Path) -> PathBuf) -> String {
        let file = damage(&self.reset());
        let (code, log) = self.cluster.run_node(self.node).await;
        assert_eq!(code, 4, "{case}: {log}");
        let name = file.file_name().unwrap().to_str().unwrap();
        for part in [name, "Start it again", "docs/operating/failures.md"] {
            assert!(log.contains(part), "{case}: no {part:?} in {log}");
        }
        log
    }
}

#[derive(Clone, Copy, Debug)]
enum Damage {
    Flip(usize),
    Truncate(usize),
    Remove,
}

impl Damage {
    fn apply(self, file: PathBuf) -> PathBuf {
        match self {
            Damage::Flip(thousandths) => flip_bit(&file, thousandths),
            Damage::Truncate(thousandths) => truncate(&file, thousandths),
            Damage::Remove => fs::remove_file(&file).unwrap(),
        }
        file
    }
}

/// Each kind of file that decides whether the node may vote and acknowledge.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn damage_of_log_and_identity_stops_the_node() {
    let mut node = StoppedNode::new(ClusterPlan::of(3), false).await;
    let manifest = |database: &Path| {
        let mut files = files_below(database).unwrap();
        files.retain(|file| file.to_str().unwrap().contains("MANIFEST"));
        files.pop().unwrap()
    };
    for (name, damage) in [
        ("write-ahead log", Damage::Flip(300)),
        ("manifest", Damage::Flip(500)),
        ("manifest", Damage::Remove),
        ("db/CURRENT", Damage::Remove),
        ("log-marks", Damage::Flip(400)),
        ("log-marks", Damage::Truncate(700)),
        ("log-marks", Damage::Remove),
        ("node", Damage::Flip(500)),
        ("node", Damage::Truncate(500)),
        ("node", Damage::Remove),
    ] {
        let apply = |data: &Path| {
            damage.apply(match name {
                "write-ahead log" => write_ahead_log(&data.join("db")),
                "manifest" => manifest(&data.join("db")),
                name => data.join(name),
            })
        };
        node.refuses(&format!("{name}, {damage:?}"), apply).await;
    }
}

/// The same for table files, which hold log and state after a regular stop. A flipped bit is found when its block is
/// read, at the latest by the next scrub, and reported with its position.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn damage_of_table_files_stops_the_node() {
    let plan = ClusterPlan::of(3).setting("repair.scrub_s", 1);
    let mut node = StoppedNode::new(plan, true).await;
    let largest = |data: &Path, column| table_files(&data.join("db"), column).remove(0);
    for (column, damage) in [
        (Column::State, Damage::Remove),
        (Column::State, Damage::Truncate(700)),
        (Column::Log, Damage::Remove),
        (Column::State, Damage::Flip(200)),
        (Column::Log, Damage::Flip(200)),
    ] {
        let case = format!("{column}, {damage:?}");
        let log = node.refuses(&case, |data| damage.apply(largest(data, column))).await;
        assert!(!matches!(damage, Damage::Flip(_)) || log.contains("offset"), "{case}: {log}");
    }
    let swap = |data: &Path| {
        let (state, log) = (largest(data, Column::State), largest(data, Column::Log));
        let aside = data.join("aside");
        for (from, to) in [(&state, &aside), (&log, &state), (&aside, &log)] {
            fs::rename(from, to).unwrap();
        }
        log
    };
    node.refuses("two table files in each other's place", swap).await;

    // The database's informational files are not needed.
    let mut files = files_below(&node.reset().join("db")).unwrap();
    files.retain(|file| file.to_str().unwrap().contains("OPTIONS"));
    flip_bit(&files[0], 500);
    files[1..].iter().for_each(|file| fs::remove_file(file).unwrap());
    node.cluster.start_node(node.node).await;
    node.cluster.await_equal_state().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_names_its_damaged_certificate() {
    let mut cluster = TestCluster::start(3).await;
    cluster.kill(2);
    let home = cluster.nodes()[2].dir.clone();
    for file in ["node.pem", "node.key", "ca.pem"] {
        let path = home.join(file);
        let path = if path.exists() { path } else { cluster.dir().join(file) };
        let intact = fs::read(&path).unwrap();
        let mut cases = [300, 500, 700].map(Damage::Flip).to_vec();
        cases.push(Damage::Truncate(600));
        for damage in cases {
            damage.apply(path.clone());
            let (code, log) = cluster.run_node(2).await;
            assert_eq!(code, 2, "{file}, {damage:?}: {log}");
            assert!(log.contains(file) || log.contains("node.pem"), "{file}, {damage:?}: {log}");
            fs::write(&path, &intact).unwrap();
        }
        // A certificate ends with its signature.
        if file != "node.key" {
            flip_bit(&path, 1_000 - 100_000 / intact.len());
            let (code, log) = cluster.run_node(2).await;
            assert!(code == 2 && log.contains(file), "{file}, signature: {code}, {log}");
            fs::write(&path, &intact).unwrap();
        }
    }
    cluster.start_node(2).await;
}
