//! The machines of one procedure, and the operator's shell.
//!
//! * The pages' machines are 10.0.X.Y. Here they are 127.R.X.Y with a random R, all of them this machine, with the
//!   ports of the page.
//! * `ssh`, `scp`, `systemctl`, `systemd-sysusers` and `chown` are those of `tests/operating/bin`: a machine is a
//!   directory, and a node starts as its unit file says. All other programs are real.
//! * Buckets are directories, unless the test brings a server.
//! * Each block runs in its own `sh -eu`, in a directory that looks like a checkout. It inherits exported variables.

use crate::operating::page::{self, Block};
use std::{
    fs::{self, File},
    net::TcpListener,
    os::unix::fs::symlink,
    path::Path,
    process::{Child, Command, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tests::{
    binary,
    s3::S3,
    tools::{environment, repository},
};

/// Time limit of a block in seconds. It takes a few, and more on a busy machine.
const BLOCK_MAX_S: &str = "300";
/// How long a cluster may take to reach the state that a page shows.
const SETTLE_MAX: Duration = Duration::from_secs(60);

pub(crate) struct Site {
    net: u8,
    /// Reserves the addresses.
    _reserved: TcpListener,
    directory: TempDir,
    background: Vec<Child>,
    /// Texts of the pages about buckets, each with its replacement.
    buckets: Vec<(&'static str, String)>,
}

impl Site {
    pub(crate) fn new() -> Site {
        let directory = tempfile::tempdir().unwrap();
        let work = directory.path().join("work");
        fs::create_dir_all(work.join("target/dist")).unwrap();
        fs::create_dir(directory.path().join("machines")).unwrap();
        fs::write(directory.path().join("exports"), "").unwrap();
        for folder in ["deploy", "cli"] {
            symlink(repository(folder), work.join(folder)).unwrap();
        }
        symlink(binary(), work.join("target/dist/holdfast")).unwrap();
        let reserve = |net: u8| {
            TcpListener::bind(format!("127.{net}.0.1:7600")).ok()?;
            Some((net, TcpListener::bind(format!("127.{net}.0.1:7599")).ok()?))
        };
        let mut nets = std::iter::repeat_with(|| rand::random_range(16..250));
        let (net, reserved) = nets.find_map(reserve).unwrap();
        let buckets = vec![("s3://", format!("{}/buckets/", directory.path().display()))];
        Site { net, _reserved: reserved, directory, background: Vec::new(), buckets }
    }

    /// A site whose buckets are on this server. Nodes get its credentials only as the pages say.
    pub(crate) fn with_buckets(server: &S3) -> Site {
        let [endpoint, _, key_id, secret, region] = server.variables().map(|(_, value)| value);
        let mut site = Site::new();
        // Without credentials, a node would turn to Amazon and to the metadata service of this machine.
        site.run(&Block::new(format!(
            "export AWS_ALLOW_HTTP=true AWS_ENDPOINT={endpoint} AWS_METADATA_ENDPOINT={endpoint}"
        )));
        site.buckets = vec![
            ("https://s3.example.org", endpoint),
            ("YOUR_KEY_ID", key_id),
            ("YOUR_SECRET", secret),
            ("YOUR_REGION", region),
        ];
        site
    }

    /// Runs the blocks of these pages and sections.
    pub(crate) fn follow(&mut self, parts: &[&str]) {
        for part in parts {
            let blocks = page::blocks(part);
            assert!(!blocks.is_empty(), "{part} has no commands");
            for block in &blocks {
                self.run(block);
            }
        }
    }

    /// Runs a block, and returns its output. Panics if that differs from the page.
    pub(crate) fn run(&mut self, block: &Block) -> String {
        let file = self.directory.path().join(if block.is_background { "terminal" } else { "out" });
        if block.is_background {
            self.background.push(self.start(block, &file));
        }
        let began = Instant::now();
        loop {
            let status = (!block.is_background).then(|| self.start(block, &file).wait().unwrap());
            let output = fs::read_to_string(&file).unwrap();
            let output = output.replace(&format!("127.{}.", self.net), "10.0.");
            let problem = match (status, block.missing(&output)) {
                (Some(status), _) if !block.may_fail && status.code() != Some(block.exit_code) => {
                    status.to_string()
                }
                (_, Some(line)) => format!("no line {line:?}"),
                (_, None) => {
                    fs::write(self.directory.path().join("previous"), &output).unwrap();
                    return output;
                }
            };
            if !block.is_background && !block.only_reads() || began.elapsed() > SETTLE_MAX {
                panic!("{}: {problem}\n{output}", block.place);
            }
            sleep(Duration::from_millis(250));
        }
    }

    fn start(&self, block: &Block, output: &Path) -> Child {
        let directory = self.directory.path();
        let mut commands = block.commands.replace("10.0.", &format!("127.{}.", self.net));
        for (text, replacement) in &self.buckets {
            commands = commands.replace(text, replacement);
        }
        let script = match block.is_background {
            true => format!(". ../exports\nexec {commands}"),
            false => format!(". ../exports\n{commands}\nexport -p > ../exports"),
        };
        let [(_, tools), libraries @ ..] = environment();
        let programs =
            [repository("tests/operating/bin")].into_iter().chain(std::env::split_paths(&tools));
        let output = File::create(output).unwrap();
        let mut shell = Command::new("timeout");
        // Without `--foreground`, the signal that ends a background command would reach it twice.
        shell.args(block.is_background.then_some("--foreground"));
        shell.args([BLOCK_MAX_S, "sh", "-euc", &script]);
        shell.current_dir(directory.join("work")).env_clear().envs(libraries);
        shell.env("PATH", std::env::join_paths(programs).unwrap()).env("HOME", directory);
        shell.env("MACHINES", directory.join("machines")).stdin(Stdio::null());
        shell.stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap()
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for child in &mut self.background {
            signal("TERM", &child.id().to_string());
            let _ = child.wait();
        }
        let directory = self.directory.path();
        for pid in fs::read_to_string(directory.join("machines/pids")).unwrap_or_default().lines() {
            // Most have ended already. Another process may have the id now, so the command line is checked.
            let command = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            if command.contains(directory.to_str().unwrap()) {
                signal("KILL", pid);
            }
        }
    }
}

/// Uses the shell's `kill`, because the program is not in Debian's base system. The process may have ended already.
fn signal(name: &str, pid: &str) {
    let _ = Command::new("sh").args(["-c", &format!("kill -{name} {pid}")]).status();
}
