//! Real S3 servers: MinIO, and for the differences of the Sovereign Cloud Stack also Ceph and Swift.

use crate::{Finished, PATIENCE, TestCluster, eventually, free_port, run, tools};
use ops::cluster::ports::ReservedPort;
use std::{fs, path::Path, process::Command, process::Stdio};
use tokio::{io::AsyncReadExt, process::Child};

pub struct S3 {
    pub port: ReservedPort,
    _process: Child,
}

impl S3 {
    /// Starts `ceph`, `swift` or `minio` in a new directory.
    pub async fn start(kind: &str, scratch: &Path) -> Option<S3> {
        let (dir, port) = (scratch.join(kind), free_port());
        let log = scratch.join(format!("{kind}.log"));
        fs::create_dir(&dir).unwrap();
        if kind == "minio" {
            let mut minio = tools::tool("minio")?;
            minio.args(["server", "--address", &port.address().to_string()]).arg(&dir);
            minio
                .env("MINIO_ROOT_USER", "test:tester")
                .env("MINIO_ROOT_PASSWORD", "testing-secret");
            minio.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off"), ("MINIO_CI_CD", "on")]);
            minio.env("HOME", &dir);
            let server = S3 { port, _process: tools::serve(minio, &log) };
            eventually("MinIO is ready", async || server.ask("s3.list_buckets()").await.code == 0)
                .await;
            return Some(server);
        }
        testkit::available(tools::buckets().ok_or("Ceph and Swift are not installed"))?;
        let mut script = tokio::process::Command::from(tools::interop("buckets.py")?);
        script.args([kind, &port.address().port().to_string()]).current_dir(dir);
        script.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(fs::File::create(&log).unwrap());
        let mut process = script.kill_on_drop(true).spawn().unwrap();
        let ready =
            tokio::time::timeout(3 * PATIENCE, process.stdout.as_mut().unwrap().read_u8()).await;
        assert!(matches!(ready, Ok(Ok(_))), "{}", fs::read_to_string(log).unwrap());
        Some(S3 { port, _process: process })
    }

    pub fn variables(&self) -> [(&'static str, String); 5] {
        [
            ("AWS_ENDPOINT", format!("http://{}", self.port.address())),
            ("AWS_ALLOW_HTTP", "true".into()),
            ("AWS_ACCESS_KEY_ID", "test:tester".into()),
            ("AWS_SECRET_ACCESS_KEY", "testing-secret".into()),
            ("AWS_REGION", "us-east-1".into()),
        ]
    }

    /// Runs Python in which `s3` is a client of boto3.
    pub async fn ask(&self, code: &str) -> Finished {
        let client = "import boto3, os; s3 = boto3.client('s3', endpoint_url=os.environ['AWS_ENDPOINT'], region_name='us-east-1')";
        let mut python = tools::tool("python3").unwrap();
        python.args(["-c", &format!("{client}\n{code}")]);
        self.run(python).await
    }

    pub async fn run(&self, mut command: Command) -> Finished {
        command.envs(self.variables());
        run(command).await
    }

    pub async fn admin(&self, cluster: &TestCluster, arguments: &str) -> Finished {
        self.run(cluster.operator_command(&Vec::from_iter(arguments.split(' ')))).await
    }

    /// The text before a node's command that lets it use this server.
    pub fn shell_prefix(&self) -> String {
        self.variables().map(|(name, value)| format!("{name}={value} ")).concat() + "exec"
    }
}
