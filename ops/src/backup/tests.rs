//! Changed archives are refused, and the error names the file.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use store::backup::{GroupBackup, GroupExport, Layer, Manifest};
use store::command::{Bootstrap, Command, NewNode, SystemCommand};
use store::engine::memory::MemoryEngine;
use store::{AdminRequest, AuditLeaf, Caller, Entry, Machine, Payload, Policy, Position};
use types::node::Role;
use types::{ClusterId, GroupId, Incarnation, RequestId};

use super::check::check;
use super::layer_writer::LayerWriter;
use super::take::write_manifest;
use super::*;
use crate::cluster::Scratch;
use crate::cluster::admin::OperatorFiles;
use crate::cluster::authority::{Authority, Credential};
use crate::cluster::files::write_credential;

mod attacks;
mod expiry;
mod journals;
mod layers;
mod marks;
mod sweeps;
mod unreadable;

/// An archive with the cluster's CA and one operator.
struct TestArchive {
    scratch: Scratch,
    authority: Authority,
    archive: Archive,
    trust: Trust,
    signer: Signer,
    groups: Vec<Machine>,
    requests: u64,
    /// The length of each group's log.
    entries: [u64; 3],
}

const CLUSTER: ClusterId = ClusterId::from_bytes([7; 16]);

impl TestArchive {
    fn new() -> TestArchive {
        let scratch = Scratch::new("holdfast-backup").unwrap();
        let authority = Authority::new("holdfast.local").unwrap();
        let ca = scratch.path().join("ca.pem");
        fs::write(&ca, authority.certificate()).unwrap();
        let trust = Trust::load(&ca).unwrap();
        let files = write(&scratch, "operator", &authority.operator("admin").unwrap());
        let signer = Signer::load(&files, &trust).unwrap();
        let archive = Archive::create(scratch.path().join("archive").to_str().unwrap()).unwrap();
        let groups = (0..3)
            .map(|group| Machine::open(Arc::new(MemoryEngine::new()), GroupId(group)).unwrap())
            .collect();
        let mut test = TestArchive {
            scratch,
            authority,
            archive,
            trust,
            signer,
            groups,
            requests: 0,
            entries: [0; 3],
        };
        let node = NewNode {
            name: "a".into(),
            dc: "dc1".into(),
            role: Role::Data,
            peer: "a.example:7001".into(),
            endpoint: "https://a.example:7000".into(),
            incarnation: Incarnation::from_bytes([1; 16]),
        };
        let bootstrap = Bootstrap {
            cluster: CLUSTER,
            nodes: vec![node],
            wallet_groups: 1,
            regions: vec![0],
            allow_single_dc: true,
            policy: Policy::default(),
        };
        test.apply(0..3, SystemCommand::Bootstrap(bootstrap));
        test
    }

    fn apply(&mut self, groups: std::ops::Range<usize>, command: SystemCommand) {
        let number = self.requests;
        self.requests += 1;
        let request = types::hash::tagged("holdfast/1 test", &[&number.to_be_bytes()]);
        let admin = AdminRequest {
            caller: Caller::named("spiffe://test/operator/olga"),
            request: RequestId::from_bytes(request),
            after: 0,
            time_ms: 1_000 + number,
            leaf: AuditLeaf { token: request },
        };
        let command = Command::System(admin, Box::new(command)).encode().unwrap();
        let payload = Payload::Command(command.into());
        for at in groups {
            let position = Position { term: 1, leader: 1, index: self.entries[at] };
            self.entries[at] += 1;
            self.groups[at].apply(&[Entry { position, payload: payload.clone() }]).unwrap();
        }
    }

    /// Applies admin requests, each of which adds about half a kilobyte of rows to the wallet group.
    fn grow(&mut self, requests: u64) {
        for _ in 0..requests {
            self.apply(2..3, SystemCommand::SetPolicy(Policy::default()));
        }
    }

    /// Takes a backup of the current state and returns its name.
    async fn take(&mut self) -> String {
        self.take_as(super::now_ms()).await.unwrap()
    }

    async fn take_as(&mut self, created_ms: u64) -> Result<String, BackupError> {
        self.take_above(&[], created_ms).await
    }

    /// Takes a backup that adds a layer to these groups.
    async fn take_above(&mut self, earlier: &[GroupBackup], created_ms: u64) -> Result<String> {
        // As the audit leaf of an export does.
        self.apply(0..1, SystemCommand::Record("export".into()));
        let mut groups = Vec::new();
        for (number, machine) in (0..).zip(&mut self.groups) {
            let mut source = machine.snapshot().unwrap();
            let mut export = GroupExport::of(GroupId(number));
            let earlier = earlier.get(number as usize).map_or(&[][..], |group| &group.layers);
            let mut writer = LayerWriter::above(&self.archive, earlier).await?;
            while let Some(frame) = source.next_frame().unwrap() {
                for (row, hash) in export.frame(&frame).unwrap() {
                    writer.push(row, &hash).await?;
                }
            }
            groups.push(export.finish(writer.finish().await?.0).unwrap().0);
        }
        let (cluster, release) = (CLUSTER, "0.1.0".to_owned());
        let newest = manifests::catalogue(&self.archive, &self.trust).await.unwrap().pop();
        let manifest = Manifest {
            cluster,
            created_ms,
            before: newest.map_or([0; 32], |newest| newest.hash),
            release,
            wallet_groups: 1,
            groups,
            epochs: Some(Default::default()),
        };
        let (archive, signer, trust) = (&self.archive, &self.signer, &self.trust);
        Ok(write_manifest(archive, None, signer, trust, &manifest).await?.0)
    }

    /// Runs all checks that a restore makes before its first write.
    async fn verify(&self, name: Option<&str>) -> Result<Backup, BackupError> {
        let found = find(&self.archive, &self.trust, name).await?;
        let groups = Vec::from_iter(restore::restored_groups(&found));
        check(&self.archive, &found.name, &found.manifest, &groups, &silent).await?;
        Ok(found)
    }

    /// Takes a backup that adds a layer to each group of the newest one.
    async fn take_layer(&mut self) -> Backup {
        self.grow(10);
        let earlier = self.verify(None).await.map(|newest| newest.manifest.groups);
        self.take_above(&earlier.unwrap_or_default(), now_ms()).await.unwrap();
        self.verify(None).await.unwrap()
    }

    fn path(&self, file: &str) -> PathBuf {
        self.scratch.path().join("archive").join(file)
    }

    /// Paths of all files in the archive.
    fn files(&self) -> Vec<String> {
        let root = self.path("");
        let name = |path: &PathBuf| path.strip_prefix(&root).unwrap().to_str().unwrap().to_owned();
        testkit::files_below(&root).unwrap().iter().map(name).collect()
    }
}

/// The first chunk of the wallet group's last layer.
fn own_chunk(backup: &Backup) -> String {
    let Some(Layer::Inline(chunks)) = backup.manifest.groups[2].layers.last() else { panic!() };
    chunks::chunk_file(&chunks[0].hash)
}

fn silent(_: Progress) {}

fn write(scratch: &Scratch, name: &str, credential: &Credential) -> OperatorFiles {
    write_credential(&scratch.path().join(name), credential).unwrap();
    OperatorFiles::of(scratch.path(), name)
}

/// The file that an error names, and the damage.
fn damaged(error: BackupError) -> (String, String) {
    let BackupError::Damaged { file, damage } = error else { panic!("not damage: {error:?}") };
    (file, damage.to_string())
}
