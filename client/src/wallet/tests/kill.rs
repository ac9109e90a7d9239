//! A device that is killed at any point of a push resumes with the same commit, which has one effect.

use std::mem;
use std::sync::{Arc, Mutex};

use super::*;

/// Copy of the profile directory and the cluster at one moment.
pub(crate) struct Moment {
    pub(crate) what: String,
    home: TempDir,
    pub(crate) fake: Fake,
}

impl Moment {
    pub(crate) fn new(what: String, profile: &Path, fake: &Fake) -> Self {
        let home = tempfile::tempdir().unwrap();
        copy_profile(profile, &home.path().join("profile"), &[]);
        Self { what, home, fake: fake.copy() }
    }

    pub(super) fn copy(&self) -> Self {
        Self::new(self.what.clone(), &self.profile(), &self.fake)
    }

    pub(crate) fn profile(&self) -> PathBuf {
        self.home.path().join("profile")
    }

    pub(super) fn storage(&self) -> Storage {
        Storage::Directory(self.profile())
    }
}

/// Moments before and after every push.
pub(crate) struct Recording(Arc<Mutex<Vec<Moment>>>);

impl Recording {
    pub(crate) fn start(fake: &Fake, profile: &Path) -> Self {
        let moments = Arc::new(Mutex::new(Vec::new()));
        let (cluster, recorded, profile) = (fake.clone(), moments.clone(), profile.to_owned());
        fake.hook(move |when| {
            let mut moments = recorded.lock().unwrap();
            let what = format!("{when} call {}", moments.len());
            moments.push(Moment::new(what, &profile, &cluster));
        });
        Self(moments)
    }

    pub(crate) fn moments(&self) -> Vec<Moment> {
        mem::take(&mut *self.0.lock().unwrap())
    }
}

#[tokio::test]
async fn a_push_killed_at_any_call_has_one_effect() {
    let (fake, _home, profile, mut wallet) = create_on_disk().await;
    wallet.put(record("kept", "one")).unwrap();
    push(&mut wallet, "dropped", "one").await;

    wallet.put(record("kept", "two")).unwrap();
    wallet.delete("dropped").unwrap();
    let recording = Recording::start(&fake, &profile);
    fake.set_faults([Fault::LoseRequest, Fault::LoseResponse]);
    push(&mut wallet, "new", "one").await;
    let moments = recording.moments();
    assert_eq!(moments.len(), 5, "a lost request, a lost response and a complete call");

    for moment in &moments {
        let unchanged = moment.copy();
        let mut revived = open(&unchanged.fake, &unchanged.profile()).unwrap();
        let stored = revived.core.records().unconfirmed().unwrap().unwrap();
        push(&mut revived, "later", "").await;
        let heads = unchanged.fake.wallet(&revived.id()).heads;
        assert_eq!(
            (heads.len(), heads[2]),
            (4, stored.head),
            "{}: the same bytes go first",
            moment.what
        );

        let Moment { what, fake, .. } = moment;
        let mut revived = open(fake, &moment.profile()).unwrap();
        // Change records after the restart, before the outcome of the commit is known.
        revived.put(record("kept", "three")).unwrap();
        let pushed = push(&mut revived, "dropped", "again").await;
        assert_eq!(pushed.merged, MergeReport::default(), "{what}: own changes do not conflict");
        let heads = fake.wallet(&revived.id()).heads;
        assert_eq!(heads.len(), 4, "{what}");
        for (name, expected) in [("kept", "three"), ("new", "one"), ("dropped", "again")] {
            assert_eq!(body(&revived, name), expected, "{what}");
        }
        assert!(revived.list().unwrap().iter().all(|info| info.conflicts() == 0 && !info.changed));
    }
}

#[tokio::test]
async fn a_pull_settles_a_push_whose_response_was_lost() {
    let (fake, mut phone, mut tablet) = two_devices().await;
    phone.put(record("licence", "two")).unwrap();
    fake.fail_always(&Fault::LoseResponse);
    let unknown = phone.push().await.unwrap_err();
    assert_eq!(unknown.exit_code(), 3);
    assert!(matches!(unknown, ClientError::Unavailable(Unavailable::Unknown { .. })), "{unknown}");
    fake.set_faults([]);
    // Another device changes the same record before this one learns the outcome.
    tablet.pull().await.unwrap();
    push(&mut tablet, "licence", "three").await;

    let pulled = phone.pull().await.unwrap();
    assert_eq!(pulled.merged, MergeReport::default(), "the tablet knew the value it replaced");
    assert_eq!(body(&phone, "licence"), "three");
    assert_eq!(phone.summary().unwrap().changes, 0);
}

/// The retry can also keep the devices that the first attempt revokes. The report is correct if that attempt arrived.
#[tokio::test]
async fn an_interrupted_recovery_is_continued() {
    let (fake, _home, profile) = home();
    let (mut phone, code) = create_at(&fake, Storage::Memory).await;
    push(&mut phone, "licence", "one").await;
    let recording = Recording::start(&fake, &profile);
    let storage = Storage::Directory(profile);
    let (recovered, _) = recover_at(&fake, storage, &code, ("new", Keep::None)).await.unwrap();
    let moments = recording.moments();
    assert_eq!(moments.len(), 2, "before and after the commit was accepted");
    for (arrived, keep) in
        [(false, Keep::None), (false, Keep::All), (true, Keep::None), (true, Keep::All)]
    {
        let revokes = arrived || keep == Keep::None;
        let moment = moments[usize::from(arrived)].copy();
        let (what, fake, storage) = (&moment.what, &moment.fake, moment.storage());
        assert_error!(open(fake, &moment.profile()), ClientError::Usage(Usage::Unfinished(_)));
        let (revived, report) = recover_at(fake, storage, &code, ("new", keep)).await.unwrap();
        assert_eq!((revived.device(), report.changes), (recovered.device(), 2), "{what}");
        assert_eq!(report.revoked, if revokes { vec![phone.device()] } else { Vec::new() });
        let wallet = fake.wallet(&revived.id());
        assert_eq!(wallet.membership.active(&phone.device()).is_none(), revokes, "{what}");
        assert_eq!(wallet.heads.len(), 3, "{what}: one commit");
        assert_eq!(body(&revived, "licence"), "one");
    }
}
