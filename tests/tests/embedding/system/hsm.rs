//! A device whose keys never leave SoftHSM2.

use crate::embedding::connect;
use client::{
    Class, Client, CreateOptions, CryptoError, CryptoRng, JoinOptions, Member, MemberKeys,
    Protection, PublicKey, Record, Scope, Secret32, SharedWallet, Storage, Transaction,
    TransactionError, Wallet,
};
use cryptoki::{
    context::{CInitializeArgs, CInitializeFlags, Pkcs11},
    mechanism::{
        Mechanism,
        elliptic_curve::{EcKdf, Ecdh1DeriveParams},
    },
    object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle},
    session::{Session, UserType},
    types::AuthPin,
};
use sha2::{Digest, Sha256};
use std::{
    env, fs,
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};
use tests::{TestCluster, push_record, run, text, tools::tool};

const MODULE: &str = "/usr/lib/softhsm/libsofthsm2.so";
const PIN: &str = "planted-pin-4711";
/// Set in the process that uses the token.
const CHILD: &str = "HOLDFAST_TEST_TOKEN";
/// The OID of P-256, in DER.
const P256: &[u8] = &[0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];

struct TokenKeys {
    session: Mutex<Session>,
    member: Member,
    was_s_high: AtomicBool,
}

impl TokenKeys {
    fn generate() -> TokenKeys {
        let library = Pkcs11::new(MODULE).unwrap();
        library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).unwrap();
        let slot = library.get_slots_with_initialized_token().unwrap()[0];
        let session = library.open_rw_session(slot).unwrap();
        log_in(&session);
        let sign = generate_key(&session, "sign", Attribute::Sign(true));
        let agree = generate_key(&session, "agree", Attribute::Derive(true));
        let member = Member::device(sign, agree).unwrap();
        TokenKeys { session: session.into(), member, was_s_high: false.into() }
    }

    /// Looks the key up each time, because a handle ends with the login.
    fn with_key<T>(
        &self,
        label: &str,
        call: impl FnOnce(&Session, ObjectHandle) -> cryptoki::error::Result<T>,
    ) -> Result<T, CryptoError> {
        let session = self.session.lock().unwrap();
        let failed = |error: cryptoki::error::Error| CryptoError::KeyUnavailable(error.to_string());
        let template = [Attribute::Class(ObjectClass::PRIVATE_KEY), Attribute::Label(label.into())];
        let key = session.find_objects(&template).map_err(failed)?.pop();
        let missing = || CryptoError::KeyUnavailable(format!("the token shows no key {label}"));
        call(&session, key.ok_or_else(missing)?).map_err(failed)
    }

    fn begin_outage(&self) {
        self.session.lock().unwrap().logout().unwrap();
    }

    fn end_outage(&self) {
        log_in(&self.session.lock().unwrap());
    }
}

impl MemberKeys for TokenKeys {
    fn member(&self) -> &Member {
        &self.member
    }

    fn sign(&self, _: &mut dyn CryptoRng, message: &[u8]) -> Result<[u8; 64], CryptoError> {
        let hash = Sha256::digest(message);
        let signature =
            self.with_key("sign", |session, key| session.sign(&Mechanism::Ecdsa, key, &hash))?;
        self.was_s_high.store(signature[32] >= 0x80, Ordering::Relaxed);
        Ok(signature.try_into().unwrap())
    }

    fn agree(&self, peer: &PublicKey) -> Result<Secret32, CryptoError> {
        let ecdh = Mechanism::Ecdh1Derive(Ecdh1DeriveParams::new(EcKdf::null(), peer.as_bytes()));
        let template = [
            Attribute::Class(ObjectClass::SECRET_KEY),
            Attribute::KeyType(KeyType::GENERIC_SECRET),
            Attribute::ValueLen(32.into()),
            Attribute::Sensitive(false),
            Attribute::Extractable(true),
        ];
        let value = self.with_key("agree", |session, key| {
            let shared = session.derive_key(&ecdh, key, &template)?;
            let value = session.get_attributes(shared, &[AttributeType::Value]);
            session.destroy_object(shared).and(value)
        })?;
        let [Attribute::Value(x)] = &value[..] else { panic!("the secret has no value") };
        Ok(Secret32::from_slice(x).unwrap())
    }
}

fn log_in(session: &Session) {
    session.login(UserType::User, Some(&AuthPin::from(PIN))).unwrap();
}

fn generate_key(session: &Session, label: &str, usage: Attribute) -> PublicKey {
    let private = [
        Attribute::Label(label.into()),
        Attribute::Token(true),
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(false),
        usage,
    ];
    let public = [Attribute::EcParams(P256.into())];
    let (public, private) =
        session.generate_key_pair(&Mechanism::EccKeyPairGen, &public, &private).unwrap();
    let shown = [AttributeType::Value, AttributeType::NeverExtractable];
    let shown = session.get_attributes(private, &shown).unwrap();
    assert_eq!(shown, [Attribute::NeverExtractable(true)]);

    let point = session.get_attributes(public, &[AttributeType::EcPoint]).unwrap();
    let [Attribute::EcPoint(der)] = &point[..] else { panic!("the key has no point") };
    PublicKey::parse(&der[2..]).unwrap()
}

/// SoftHSM2 finds its tokens by the environment, which a test cannot change safely. So the test runs itself again.
async fn run_with_token(test: &str) {
    let Some(mut init) = tool("softhsm2-util") else { return };
    let dir = tempfile::tempdir().unwrap();
    let (tokens, settings) = (dir.path().join("tokens"), dir.path().join("softhsm.conf"));
    fs::create_dir(&tokens).unwrap();
    fs::write(&settings, format!("directories.tokendir = {}\n", text(&tokens))).unwrap();
    init.args(["--init-token", "--free", "--label", "device", "--so-pin", PIN, "--pin", PIN]);
    init.env("SOFTHSM2_CONF", &settings);
    run(init).await.succeeded();

    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--ignored", "--exact", test]).env("SOFTHSM2_CONF", &settings).env(CHILD, "1");
    let child = run(child).await;
    assert!(child.code == 0 && child.out.contains(" 1 passed"), "{}{}", child.out, child.err);
}

async fn pair(client: &Client, wallet: &SharedWallet, name: &str) -> Wallet {
    let options = JoinOptions {
        device_name: name.into(),
        protection: Protection::FileMode,
        scope: Scope::All,
        by_digits: false,
    };
    let mut joining = client.join(Storage::Memory, options).unwrap();
    let invitation = joining.invitation().to_owned();
    let existing = async { wallet.pair(wallet.pairing_request(&invitation).await?).await };
    let new = async {
        joining.connect().await?;
        joining.finish().await
    };
    tokio::try_join!(existing, new).unwrap().1
}

fn record(name: &str, body: &str) -> Record {
    Record::new("opaque", name, body)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_device_in_a_token_syncs_pairs_and_outlasts_an_outage() {
    if env::var_os(CHILD).is_none() {
        return run_with_token(
            "embedding::system::hsm::a_device_in_a_token_syncs_pairs_and_outlasts_an_outage",
        )
        .await;
    }
    let (cluster, token) = (TestCluster::start(1).await, Arc::new(TokenKeys::generate()));
    let (client, protection) =
        (connect(&cluster), Protection::outside(token.clone()).await.unwrap());

    // Create, and push until the token has signed a commit with a high `s`.
    let new = client.new_wallet(Storage::Memory, CreateOptions::new("hsm", protection.clone()));
    let first = new.await.unwrap().create().await.unwrap();
    assert_eq!(first.device(), token.id());
    let mut licence = String::new();
    while licence.is_empty() || !token.was_s_high.load(Ordering::Relaxed) {
        licence.push('B');
        first.put(record("licence", &licence)).await.unwrap();
        first.push().await.unwrap();
    }

    // Another replica needs the token, and shares nothing else.
    let saved = first.save().unwrap();
    let (other, keys) = (connect(&cluster), Protection::outside(token.clone()).await.unwrap());
    let second = other.load(&saved, &keys).await.unwrap();
    assert_eq!(*second.get("licence").unwrap().body, licence.as_bytes());
    let without_token = other.load(&saved, &Protection::FileMode).await;
    assert_eq!(without_token.unwrap_err().class(), Class::Usage);

    // The token admits two devices. One revokes the other, which rotates the wallet key.
    let mut phone = pair(&client, &first, "phone").await;
    let lost = pair(&other, &second, "lost").await;
    assert_eq!(*phone.get("licence").unwrap().body, licence.as_bytes());
    phone.members_mut().revoke(lost.device()).await.unwrap();
    push_record(&mut phone, "visa", "after the rotation").await;

    // Only the token opens the new key.
    token.begin_outage();
    assert_eq!(first.pull().await.unwrap_err().code(), "keys_unavailable");
    assert_eq!(other.load(&saved, &keys).await.unwrap_err().code(), "keys_unavailable");
    assert_eq!(*first.get("licence").unwrap().body, licence.as_bytes());
    token.end_outage();
    first.pull().await.unwrap();
    assert_eq!(*first.get("visa").unwrap().body, b"after the rotation");

    // The token fails between the read of a transaction and its commit, and stays away during a push.
    let interrupted = |tx: &Transaction| {
        token.begin_outage();
        tx.put(record("never", "written"))
    };
    let Err(TransactionError::Failed(error)) = second.transact(interrupted).await else {
        panic!("the transaction has not failed");
    };
    assert_eq!((error.class(), error.code()), (Class::Unavailable, "keys_unavailable"));
    second.put(record("ticket", "waits")).await.unwrap();
    assert_eq!(second.push().await.unwrap_err().code(), "keys_unavailable");
    token.end_outage();
    second.push().await.unwrap();

    phone.pull().await.unwrap();
    let names = phone.list().unwrap().into_iter().map(|info| info.record.unwrap().name);
    assert_eq!(Vec::from_iter(names), ["licence", "ticket", "visa"]);
    let devices = phone.members().list().unwrap();
    assert_eq!(devices.iter().filter(|device| device.has_name("hsm")).count(), 1);
}
