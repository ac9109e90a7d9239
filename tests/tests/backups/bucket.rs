//! Backups to a bucket with lost answers, conflicts and outages.
//!
//! The faulty bucket is a server in this file, because real ones do not fail on demand.

use base64::{Engine, prelude::BASE64_STANDARD};
use rustix::net::sockopt::set_socket_linger;
use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    process::{Command, Stdio},
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};
use tests::{TestCluster, push_record, run, until};

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// Stored, and the connection closes before the answer.
    Closed,
    /// Stored, and the connection is reset before the answer.
    Reset,
    /// Stored, and the answer has this status.
    StoredBut(u16),
    /// Not stored, and the answer has this status.
    Refused(u16),
    /// Another writer created the object before.
    Overtaken,
}

#[derive(Default)]
struct Contents {
    objects: BTreeMap<String, Vec<u8>>,
    /// Fault for the next new object whose name has this ending.
    fault: Option<(&'static str, Fault)>,
    /// The object that the last fault affected.
    failed: Option<String>,
}

/// A server with as much S3 as backups need. It refuses uploads without a checksum, like buckets with Object Lock.
#[derive(Clone)]
struct FaultyBucket {
    address: SocketAddr,
    contents: Arc<Mutex<Contents>>,
}

impl FaultyBucket {
    fn start() -> FaultyBucket {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, contents) = (listener.local_addr().unwrap(), Arc::default());
        let bucket = FaultyBucket { address, contents };
        let server = bucket.clone();
        thread::spawn(move || {
            for connection in listener.incoming().map_while(Result::ok) {
                let bucket = server.clone();
                thread::spawn(move || bucket.serve(connection));
            }
        });
        bucket
    }

    /// Injects a fault into the next new object whose name has this ending.
    fn fail(&self, end: &'static str, fault: Fault) {
        let mut contents = self.contents.lock().unwrap();
        (contents.fault, contents.failed) = (Some((end, fault)), None);
    }

    /// Whether the fault has happened, and the object exists all the same.
    fn has_survived(&self) -> bool {
        let contents = self.contents.lock().unwrap();
        contents.failed.as_ref().is_some_and(|name| contents.objects.contains_key(name))
    }

    fn count(&self, end: &str) -> usize {
        self.contents.lock().unwrap().objects.keys().filter(|name| name.ends_with(end)).count()
    }

    /// `holdfast admin` with an archive in this bucket. The library gets all values that it would ask a cloud for.
    fn admin_command(&self, cluster: &TestCluster, arguments: &[&str]) -> Command {
        let mut command = cluster.operator_command(arguments);
        command
            .env("AWS_ENDPOINT", format!("http://{}", self.address))
            .env("AWS_ALLOW_HTTP", "true");
        command.env("AWS_ACCESS_KEY_ID", "test").env("AWS_SECRET_ACCESS_KEY", "test");
        command.env("AWS_REGION", "us-east-1").env("NO_PROXY", "127.0.0.1");
        command
    }

    fn serve(&self, connection: TcpStream) -> Option<()> {
        let mut reader = BufReader::new(connection);
        let mut lines = reader.by_ref().lines().map_while(Result::ok);
        let request = lines.next()?;
        let headers = lines.take_while(|line| !line.is_empty());
        let header = |line: String| {
            let (name, value) = line.split_once(':')?;
            Some((name.to_lowercase(), value.trim().to_owned()))
        };
        let headers: BTreeMap<String, String> = headers.filter_map(header).collect();
        let length = headers.get("content-length").map_or(0, |length| length.parse().unwrap());
        let mut body = vec![0; length];
        reader.read_exact(&mut body).ok()?;
        let (method, target) = request.strip_suffix(" HTTP/1.1")?.split_once(' ')?;
        let (status, body) = match method {
            "PUT" => match self.put(target, &headers, body) {
                Ok(status) => (status, Vec::new()),
                Err(fault) => {
                    if matches!(fault, Fault::Reset) {
                        set_socket_linger(reader.get_ref(), Some(Duration::ZERO)).unwrap();
                    }
                    return None;
                }
            },
            _ => self.get(target),
        };
        let head = format!(
            "HTTP/1.1 {status} -\r\nContent-Length: {}\r\nConnection: close\r\nETag: \"1\"\r\n\
             Last-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n\r\n",
            body.len()
        );
        reader.get_mut().write_all(&[head.into_bytes(), body].concat()).ok()
    }

    /// Status of the answer, or the fault if there is no answer.
    fn put(
        &self,
        name: &str,
        headers: &BTreeMap<String, String>,
        body: Vec<u8>,
    ) -> Result<u16, Fault> {
        let checksum = headers.get("x-amz-checksum-sha256").map(|sum| BASE64_STANDARD.decode(sum));
        if !checksum.is_some_and(|sum| sum.is_ok_and(|sum| sum.len() == 32)) {
            return Ok(400);
        }
        let mut contents = self.contents.lock().unwrap();
        let is_new = headers.get("if-none-match").is_some_and(|tag| tag == "*");
        if is_new && contents.objects.contains_key(name) {
            return Ok(412);
        }
        let fault = contents.fault.take_if(|(end, _)| is_new && name.ends_with(*end));
        contents.failed = fault.map(|_| name.to_owned()).or(contents.failed.take());
        let (stored, answer) = match fault.map(|(_, fault)| fault) {
            None => (Some(body), Ok(200)),
            Some(fault @ (Fault::Closed | Fault::Reset)) => (Some(body), Err(fault)),
            Some(Fault::StoredBut(status)) => (Some(body), Ok(status)),
            Some(Fault::Refused(status)) => (None, Ok(status)),
            Some(Fault::Overtaken) => (Some(b"another's".to_vec()), Ok(412)),
        };
        contents.objects.extend(stored.map(|body| (name.to_owned(), body)));
        answer
    }

    /// Returns an object, or lists the names below a folder.
    fn get(&self, target: &str) -> (u16, Vec<u8>) {
        let contents = self.contents.lock().unwrap();
        let Some((bucket, query)) = target.split_once('?') else {
            let found = contents.objects.get(target);
            return found.map_or((404, Vec::new()), |body| (200, body.clone()));
        };
        let prefix = query.split('&').find_map(|pair| pair.strip_prefix("prefix=")).unwrap_or("");
        let prefix = prefix.replace("%2F", "/");
        let folder = format!("{}/{prefix}", bucket.trim_end_matches('/'));
        let names = contents.objects.iter().filter_map(|(name, body)| {
            let file = name.strip_prefix(&folder).filter(|file| !file.contains('/'))?;
            Some(format!(
                "<Contents><Key>{prefix}{file}</Key><Size>{}</Size>\
                 <LastModified>2026-01-01T00:00:00.000Z</LastModified></Contents>",
                body.len()
            ))
        });
        let names: String = names.collect();
        let list =
            format!("<ListBucketResult><IsTruncated>false</IsTruncated>{names}</ListBucketResult>");
        (200, list.into_bytes())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_written_once_although_answers_are_lost() {
    let cluster = TestCluster::start(1).await;
    let bucket = FaultyBucket::start();
    let backup = || bucket.admin_command(&cluster, &["backup", "--to", "s3://holdfast/some/where"]);
    let faults = [
        Fault::Closed,
        Fault::Reset,
        Fault::StoredBut(500),
        Fault::StoredBut(503),
        Fault::Refused(500),
        Fault::Refused(409),
    ];
    for (number, fault) in (1..).zip(faults) {
        bucket.fail(".manifest", fault);
        run(backup()).await.succeeded();
        assert!(bucket.has_survived(), "{fault:?}");
        assert_eq!(bucket.count(".manifest"), number, "{fault:?}");
    }
    bucket.fail(".manifest", Fault::Overtaken);
    run(backup()).await.failed(4, "");

    let mut plain = backup();
    plain.env_remove("AWS_ALLOW_HTTP");
    run(plain).await.failed(2, "AWS_ALLOW_HTTP=true");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_continues_although_answers_are_lost() {
    let cluster = TestCluster::start(1).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    push_record(&mut phone, "licence", "of both devices").await;
    let bucket = FaultyBucket::start();
    let journal = ["journal", "--to", "s3://holdfast/kept"];
    let mut journaling = bucket.admin_command(&cluster, &journal);
    journaling.args(["--follow", "--every", "1"]).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut journaling = tokio::process::Command::from(journaling);
    let mut journaling = journaling.kill_on_drop(true).spawn().unwrap();
    for fault in [Fault::Closed, Fault::Reset, Fault::Refused(409)] {
        let lost = cluster.add_device(&code, "tablet").await.device();
        phone.pull().await.unwrap();
        bucket.fail(".facts", fault);
        phone.members_mut().revoke(lost).await.unwrap();
        until("the segment is there", async || {
            assert_eq!(journaling.try_wait().unwrap(), None, "the journal ended: {fault:?}");
            bucket.has_survived().then_some(())
        })
        .await;
    }
    journaling.start_kill().unwrap();
    let ended = journaling.wait_with_output().await.unwrap();
    let output = String::from_utf8_lossy(&ended.stderr);
    assert!(!output.contains("another"), "{output}");
    // The journal is intact: the next process that continues it can read its end.
    run(bucket.admin_command(&cluster, &journal)).await.succeeded();
}
