//! Judges the measurements of machines and the status of a cluster. Each problem has a remedy.

use crate::{
    backup::{schedule, time_text},
    clock::now_ms,
    cluster::nodes::{Nodes, RequestError, in_service},
};
use futures::future::join_all;
use node::{
    error::with_causes,
    expiry::{self, Holder},
    machine::{Disk, Machine, RouteProblem},
};
use proto::admin::{BackupNote, StatusReply};
use serde::Serialize;
use std::{
    collections::BTreeMap,
    fmt::{self, Display},
};

mod identity;

pub use identity::{of_answer, of_provider, of_token};

/// Nodes refuse proofs that are 10 s ahead.
const CLOCK_OFFSET_MAX_S: f64 = 2.0;
/// From here on, a leader hands over to peers with faster disks.
const SYNC_MAX_MS: f64 = 50.0;
/// The limits of the alerts in deploy/monitoring.
const BACKUP_AGE_MAX_H: u64 = 26;
const DRILL_AGE_MAX_H: u64 = 8 * 24;

/// The result of one check.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    /// A node's name, or `cluster`.
    pub subject: String,
    /// The name of the check.
    pub check: &'static str,
    /// The observation.
    pub found: String,
    /// `None` if there is no problem.
    pub remedy: Option<String>,
}

impl Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = if self.remedy.is_some() { "PROBLEM" } else { "ok" };
        write!(f, "{verdict:<8} {:<12} {:<13} {}", self.subject, self.check, self.found)?;
        self.remedy.iter().try_for_each(|remedy| write!(f, "\n{:<8} remedy: {remedy}", ""))
    }
}

/// The findings about one subject.
struct Findings<'a>(&'a str, Vec<Finding>);

impl Findings<'_> {
    fn add(&mut self, check: &'static str, found: impl Display, is_ok: bool, remedy: impl Display) {
        let remedy = (!is_ok).then(|| remedy.to_string());
        let (subject, found) = (self.0.to_owned(), found.to_string());
        self.1.push(Finding { subject, check, found, remedy });
    }

    fn problem(&mut self, check: &'static str, found: impl Display, remedy: &str) {
        self.add(check, found, false, remedy);
    }
}

/// Checks one machine.
pub fn of_machine(machine: &Machine) -> Vec<Finding> {
    let mut findings = Findings(&machine.name, Vec::new());
    findings.add("version", &machine.version, true, "");
    match machine.clock_offset_s {
        Some(offset_s) => findings.add(
            "clock",
            format_args!("{offset_s:+.1} s from the other nodes, ± 0.5 s"),
            offset_s.abs() <= CLOCK_OFFSET_MAX_S,
            "synchronise the clock of this machine, as with `timedatectl set-ntp true`",
        ),
        None => {
            let found = "no node answers, so it was not compared";
            findings.problem("clock", found, "start the nodes, and check again");
        }
    }
    match &machine.disk {
        Ok(disk) => check_disk(&mut findings, disk),
        Err(error) => {
            let remedy = "free space, let the node's user write to data_dir, or replace the disk";
            findings.problem("disk", error, remedy);
        }
    }
    let Machine { open_files, open_files_max, open_files_needed, .. } = machine;
    findings.add(
        "open_files",
        format_args!(
            "{open_files} of at most {open_files_max}; limits.connections needs {open_files_needed}"
        ),
        open_files_max >= open_files_needed && *open_files < open_files_max / 10 * 9,
        "raise the hard limit of the node's process, as with LimitNOFILE=1048576 in its unit",
    );
    for (holder, whose, ends_s) in [
        (Holder::Node(&machine.name), "the node's", Some(machine.certificate_ends_s)),
        (Holder::Authority, "the authority's", Some(machine.authority_ends_s)),
        (
            Holder::Cross(Some(&machine.name)),
            "the cross-certificate",
            machine.cross_certificate_ends_s,
        ),
        (Holder::Public(&machine.name), "the public one", machine.public_certificate_ends_s),
    ] {
        let Some(ends_s) = ends_s else { continue };
        let warning = expiry::warning(holder, ends_s, "DIR");
        let days = ends_s.saturating_sub(now_ms() / 1000) / 86_400;
        let found = format!("{whose} is valid for {days} more days");
        findings.add("certificate", found, warning.is_none(), warning.unwrap_or_default());
    }
    check_routes(&mut findings, &machine.routes);
    findings.1
}

fn check_disk(findings: &mut Findings<'_>, disk: &Disk) {
    findings.add(
        "fdatasync",
        format_args!("{:.1} ms", disk.sync_ms),
        disk.sync_ms <= SYNC_MAX_MS,
        "move data_dir to a local SSD, or stop the other programs that write to this disk",
    );
    let [free_mib, total_mib] = [disk.free_bytes >> 20, disk.total_bytes >> 20];
    findings.add(
        "disk",
        format_args!("{free_mib} of {total_mib} MiB are free"),
        disk.free_bytes >= disk.reserve_bytes.saturating_mul(2).max(disk.total_bytes / 10),
        format_args!(
            "enlarge the disk or add nodes; below {} MiB the node does not count for pushes",
            disk.reserve_bytes >> 20
        ),
    );
}

fn check_routes(findings: &mut Findings<'_>, routes: &[(String, Option<RouteProblem>)]) {
    if routes.iter().all(|(_, problem)| problem.is_none()) {
        findings.add("network", format_args!("reaches all {} addresses", routes.len()), true, "");
    }
    for (address, problem) in routes {
        let (check, error, remedy) = match problem {
            None => continue,
            Some(RouteProblem::Name(error)) => {
                ("name", error, "add the name to DNS, or correct `advertise` and `seeds`")
            }
            Some(RouteProblem::Port(error)) => (
                "port",
                error,
                "open the port in the firewalls between both, or start that node if it is down",
            ),
            Some(RouteProblem::Tls(error)) => (
                "tls",
                error,
                "give both nodes valid certificates of one authority, with their hosts: `holdfast cluster renew`",
            ),
        };
        findings.problem(check, format_args!("{address}: {error}"), remedy);
    }
}

/// The endpoints of all nodes in service, or those of `nodes` if there is no cluster.
pub(crate) fn endpoints(nodes: &Nodes, status: &StatusReply) -> Vec<String> {
    let known: Vec<_> = in_service(&status.nodes).map(|node| node.endpoint.clone()).collect();
    if known.is_empty() { nodes.endpoints().to_vec() } else { known }
}

/// Checks the cluster, and has each node measure its machine. Needs no quorum.
///
/// # Errors
/// No node answers.
pub async fn of_cluster(nodes: &Nodes) -> Result<Vec<Finding>, RequestError> {
    let status = nodes.status().await?;
    let endpoints = endpoints(nodes, &status);
    let machines = join_all(endpoints.iter().map(async |endpoint| {
        let file = nodes.get(endpoint, "/support/machine.json").await;
        let file = file.map_err(|error| with_causes(&error))?;
        serde_json::from_slice::<Machine>(&file).map_err(|error| format!("{endpoint}: {error}"))
    }));
    let machines = machines.await;
    let mut findings = Findings("cluster", Vec::new());
    if status.bootstrapped && !status.outage.is_empty() {
        findings.problem("outage", &status.outage, "see docs/runbooks.md#holdfastwritesfailing");
    }
    findings.1.extend(machines.iter().flatten().flat_map(of_machine));
    for error in machines.iter().filter_map(|machine| machine.as_ref().err()) {
        let remedy =
            "start or upgrade that node; on its machine, run `holdfast doctor --config FILE`";
        findings.problem("node", error, remedy);
    }
    check_versions(
        &mut findings,
        machines.iter().flatten().map(|machine| (&*machine.version, &*machine.name)),
    );
    check_status(&mut findings, &status);
    // A cluster without a provider refuses the question.
    findings.1.extend(nodes.provider().await.iter().flat_map(of_provider));
    Ok(findings.1)
}

fn check_versions<'a>(
    findings: &mut Findings<'_>,
    versions: impl Iterator<Item = (&'a str, &'a str)>,
) {
    let mut names = BTreeMap::<_, Vec<_>>::new();
    versions.for_each(|(version, name)| names.entry(version).or_default().push(name));
    let found: Vec<_> =
        names.iter().map(|(version, names)| format!("{version} on {}", names.join(", "))).collect();
    let remedy = "finish the upgrade, one node after the other";
    findings.add("versions", found.join("; "), names.len() <= 1, remedy);
}

fn check_room(findings: &mut Findings<'_>, status: &StatusReply) {
    for obstacle in &status.obstacles {
        findings.problem("obstacle", obstacle, "see docs/runbooks.md#holdfastnotselfhealing");
    }
    for node in in_service(&status.nodes) {
        let Some(room) = node.room_bytes else { continue };
        let mib =
            node.largest_group_bytes.saturating_add_signed(room.saturating_neg()).div_ceil(1 << 20);
        if mib > 0 {
            let found = format!(
                "node {} lacks {mib} MiB of room for a snapshot of the largest group",
                node.name
            );
            findings.problem("room", found, "see docs/runbooks.md#holdfastdisklow");
        }
    }
}

fn check_status(findings: &mut Findings<'_>, status: &StatusReply) {
    if !status.bootstrapped {
        let remedy = match status.outage.as_str() {
            "" => "if no other disk has the cluster's data, run `holdfast admin bootstrap`",
            advice => advice,
        };
        return findings.problem("bootstrap", "no node that answers is in a cluster", remedy);
    }
    for (check, promise, remedy) in [
        (
            "zero_loss",
            &status.zero_loss,
            "add a node in another data centre: `holdfast cluster add`, `holdfast admin join`",
        ),
        (
            "self_healing",
            &status.self_healing,
            "repair the nodes or links that are named; `holdfast admin status` shows the progress",
        ),
        ("recoverable", &status.recoverable, "see docs/runbooks.md#holdfastnotrecoverable"),
    ] {
        match promise {
            Some(promise) if promise.unknown => {
                let remedy = "bring a majority of the nodes back, and check again";
                findings.problem(check, format_args!("unknown: {}", promise.reason), remedy);
            }
            Some(promise) => findings.add(check, &promise.reason, promise.held, remedy),
            None => {}
        }
    }
    for repair in status.repairs.iter().chain([&status.repair]).filter(|text| !text.is_empty()) {
        findings.problem("repair", repair, "see docs/operating/failures.md");
    }
    check_room(findings, status);
    if status.background_paused {
        findings.problem("background", "paused", "run `holdfast admin background resume`");
    }
    if status.format_level_held {
        let remedy =
            "finish the upgrade or go back; then run `holdfast admin format-level release`";
        findings.problem("format_level", format_args!("held at {}", status.format_level), remedy);
    }
    for warning in &status.warnings {
        let remedy = "see docs/operating/nodes.md and keys.md";
        findings.problem("settings", warning, remedy);
    }
    let mut check_age = |check, note: Option<&BackupNote>, max_h: u64, command: &str| {
        let last_ms = note.map(|note| note.time_ms);
        let is_recent = last_ms.is_some_and(|ms| now_ms().saturating_sub(ms) <= max_h * 3_600_000);
        if status.stale && !is_recent {
            return findings.problem(check, "unknown without a majority", "look into the archive");
        }
        let found = last_ms.map_or("never".into(), |ms| format!("last at {}", time_text(ms)));
        let remedy = format!("run `holdfast admin backup schedule`, or `backup {command} ARCHIVE`");
        findings.add(check, found, is_recent, remedy);
    };
    check_age("backup", status.backup_taken.as_ref(), BACKUP_AGE_MAX_H, "--to");
    check_age("drill", status.backup_verified.as_ref(), DRILL_AGE_MAX_H, "verify --from");
    for problem in &status.archive_problems {
        findings.problem("archive", problem, "see docs/operating/backups.md");
    }
    if let Some(task) = schedule::describe_task(status) {
        let is_ok = status.backup_task.as_ref().is_none_or(|task| task.error.is_empty());
        let remedy =
            "correct the archive, its credentials, or the table `backup` in the node's settings";
        findings.add("schedule", task, is_ok, remedy);
    }
}

#[test]
fn two_versions_are_a_problem_and_the_nodes_of_each_are_named() {
    let mut findings = Findings("cluster", Vec::new());
    check_versions(&mut findings, [("1.0", "a"), ("1.1", "b"), ("1.0", "c")].into_iter());
    assert_eq!(findings.1[0].found, "1.0 on a, c; 1.1 on b");
    assert!(findings.1[0].remedy.is_some());
}
