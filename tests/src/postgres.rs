//! Debian's PostgreSQL on a free port of loopback, with a new database.

use crate::{PATIENCE, free_port, run, text, tools, until};
use ops::cluster::ports::ReservedPort;
use rustix::process::{Pid, Signal, geteuid, kill_process};
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

pub struct Postgres {
    /// The unpacked packages.
    root: PathBuf,
    dir: PathBuf,
    port: ReservedPort,
    server: Option<Child>,
}

impl Postgres {
    /// Creates a database in `dir`, and starts its server. Calls [`testkit::skip`] if PostgreSQL is missing.
    pub async fn start(dir: &Path) -> Option<Postgres> {
        let root = testkit::available(tools::postgres().ok_or("PostgreSQL is missing"))?;
        let mut postgres = Postgres { root, dir: dir.to_owned(), port: free_port(), server: None };
        let mut init = postgres.command("initdb");
        init.args([
            "--no-sync",
            "--no-locale",
            "--encoding=UTF8",
            "--auth=trust",
            "-U",
            "postgres",
        ]);
        run(init).await.succeeded();
        postgres.restart().await;
        Some(postgres)
    }

    pub fn url(&self) -> String {
        format!("postgres://postgres@{}/postgres", self.port.address())
    }

    /// Starts the server again, after a crash if it still runs.
    pub async fn restart(&mut self) {
        self.kill();
        let mut server = self.command("postgres");
        server.args(["-h", "127.0.0.1", "-p", &self.port.address().port().to_string()]);
        server.args(["-k", "", "--fsync=off", "--dynamic_shared_memory_type=mmap"]);
        let log = fs::File::create(self.dir.join("postgres.log")).unwrap();
        self.server = Some(server.stdin(Stdio::null()).stderr(log).spawn().unwrap());
        until("PostgreSQL answers", async || self.try_sql("SELECT 1").await.ok()).await;
    }

    /// Ends the server at once. After SIGKILL, its shared memory would stay behind.
    pub fn kill(&mut self) {
        if let Some(mut server) = self.server.take() {
            let _ = kill_process(Pid::from_child(&server), Signal::QUIT);
            let _ = server.wait();
        }
    }

    /// Runs statements. Returns a line for each row, with `|` between the columns.
    pub async fn sql(&self, statements: &str) -> String {
        self.try_sql(statements).await.unwrap()
    }

    async fn try_sql(&self, statements: &str) -> Result<String, String> {
        let mut psql = self.command("psql");
        psql.env("PGCONNECT_TIMEOUT", PATIENCE.as_secs().to_string());
        psql.args(["-XqAt", "-c", statements, &self.url()]);
        let finished = run(psql).await;
        if finished.code == 0 { Ok(finished.out.trim().to_owned()) } else { Err(finished.err) }
    }

    fn command(&self, name: &str) -> Command {
        let version = fs::read_dir(self.root.join("usr/lib/postgresql")).unwrap().next().unwrap();
        let program = version.unwrap().path().join("bin").join(name);
        let mut command = Command::new(&program);
        if geteuid().is_root() {
            // PostgreSQL refuses to run as root. The user of a namespace still reaches root's cache and directories.
            command = Command::new("unshare");
            command.args(["--user", "--map-user=65534", "--map-group=65534", text(&program)]);
        }
        let libraries = self.root.join(format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH));
        command.env("LD_LIBRARY_PATH", libraries).env("PGDATA", self.dir.join("postgres"));
        command
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.kill();
    }
}
