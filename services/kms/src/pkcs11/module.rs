//! A PKCS#11 library in this process, with the sessions of its tokens.
//!
//! `C_Finalize` ends the sessions of all tokens, and must not run beside another call. So two seals with the same
//! library share one [`Module`].

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::object::{Attribute, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, SessionState, UserType};
use cryptoki::types::AuthPin;
use parking_lot::{Mutex, RwLock};
use types::{Secret, tagged};

use super::Pkcs11Settings;

/// Shortest time between two initializations.
const RESET_PAUSE: Duration = Duration::from_secs(1);
/// Longest wait for running calls before an initialization.
const RESET_WAIT: Duration = Duration::from_millis(100);

static MODULES: Mutex<BTreeMap<PathBuf, Arc<Module>>> = Mutex::new(BTreeMap::new());

/// The call that is running, for error messages.
pub(super) type Step = Mutex<&'static str>;

pub(super) struct Module {
    library: Pkcs11,
    /// Calls hold it for reading. Has the time of the last initialization.
    initialized: RwLock<Option<Instant>>,
    /// Unused sessions, by the label of their token.
    idle: Mutex<HashMap<String, Vec<Open>>>,
}

pub(super) struct Token {
    pub(super) settings: Pkcs11Settings,
    /// The slot in which it was last.
    pub(super) slot: Mutex<Option<u64>>,
    /// Hash of a PIN that it has refused. Trying that again would lock the token.
    refused_pin: Mutex<Option<[u8; 32]>>,
}

impl Token {
    pub(super) fn new(settings: Pkcs11Settings) -> Self {
        Self { settings, slot: Mutex::default(), refused_pin: Mutex::default() }
    }
}

/// A session whose user is logged in, and the keys that it has found.
struct Open {
    session: Session,
    keys: HashMap<String, ObjectHandle>,
}

/// One operation with the key of one label.
pub(super) struct Call<'a> {
    open: &'a mut Open,
    label: &'a str,
    step: &'a Step,
}

impl Call<'_> {
    pub(super) fn step<T>(
        &self,
        name: &'static str,
        call: impl FnOnce(&Session) -> Result<T, Error>,
    ) -> Result<T, String> {
        run_step(self.step, name, || call(&self.open.session))
    }

    pub(super) fn find(&self) -> Result<Option<ObjectHandle>, String> {
        let template =
            [Attribute::Class(ObjectClass::SECRET_KEY), Attribute::Label(self.label.into())];
        Ok(self.step("C_FindObjects", |session| session.find_objects(&template))?.pop())
    }

    pub(super) fn key(&mut self) -> Result<ObjectHandle, String> {
        if let Some(key) = self.open.keys.get(self.label) {
            return Ok(*key);
        }
        let key = self.find()?.ok_or("the token has no such key; all nodes need the same token")?;
        self.open.keys.insert(self.label.to_owned(), key);
        Ok(key)
    }
}

fn run_step<T>(
    step: &Step,
    name: &'static str,
    call: impl FnOnce() -> Result<T, Error>,
) -> Result<T, String> {
    *step.lock() = name;
    call().map_err(|error| match error {
        Error::Pkcs11(code, _) => format!("the token answers {code:?}"),
        error => error.to_string(),
    })
}

impl Module {
    pub(super) fn load(path: &Path) -> Result<Arc<Self>, String> {
        let (mut modules, path) =
            (MODULES.lock(), path.canonicalize().unwrap_or_else(|_| path.to_owned()));
        if let Some(module) = modules.get(&path) {
            return Ok(Arc::clone(module));
        }
        let library = Pkcs11::new(&path).map_err(|error| format!("no PKCS#11 library: {error}"))?;
        let module =
            Arc::new(Self { library, initialized: RwLock::default(), idle: Mutex::default() });
        modules.insert(path, Arc::clone(&module));
        Ok(module)
    }

    /// Runs an operation, also after a lost session, a lost login and a token that was away.
    pub(super) fn run<T>(
        &self,
        token: &Token,
        label: &str,
        step: &Step,
        work: impl Fn(&mut Call<'_>) -> Result<T, String>,
    ) -> Result<T, String> {
        let attempt = |may_reuse: bool| {
            let _calling = self.initialized.read();
            let idle =
                may_reuse.then(|| self.idle.lock().get_mut(&token.settings.token)?.pop()).flatten();
            let mut open = idle.map_or_else(|| self.log_in(token, step), Ok)?;
            let result = work(&mut Call { open: &mut open, label, step })?;
            self.idle.lock().entry(token.settings.token.clone()).or_default().push(open);
            Ok(result)
        };
        if self.initialized.read().is_none() {
            self.reset(step)?;
        }
        attempt(true)
            .or_else(|_: String| attempt(false))
            .or_else(|error| if self.reset(step)? { attempt(false) } else { Err(error) })
    }

    /// Initializes the library, unless that happened just now or a call hangs. Returns whether it did.
    fn reset(&self, step: &Step) -> Result<bool, String> {
        let Some(mut initialized) = self.initialized.try_write_for(RESET_WAIT) else {
            return Ok(false);
        };
        if initialized.is_some_and(|time| time.elapsed() < RESET_PAUSE) {
            return Ok(false);
        }
        self.idle.lock().clear();
        if initialized.replace(Instant::now()).is_some() {
            // Fails if the last initialization did.
            let _ = run_step(step, "C_Finalize", || self.library.clone().finalize());
        }
        run_step(step, "C_Initialize", || {
            self.library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK))
        })?;
        Ok(true)
    }

    fn log_in(&self, token: &Token, step: &Step) -> Result<Open, String> {
        let Pkcs11Settings { token: label, pin_file, .. } = &token.settings;
        let slots = run_step(step, "C_GetSlotList", || self.library.get_slots_with_token())?;
        let has_token =
            |slot: &_| self.library.get_token_info(*slot).is_ok_and(|info| info.label() == label);
        let slot = slots.into_iter().find(has_token).ok_or("no slot has this token")?;
        *token.slot.lock() = Some(slot.id());
        let session = run_step(step, "C_OpenSession", || self.library.open_rw_session(slot))?;
        if session.get_session_info().is_ok_and(|info| info.session_state() == SessionState::RwUser)
        {
            return Ok(Open { session, keys: HashMap::new() });
        }

        *step.lock() = "C_Login";
        // Other nodes and programs share the token and its count of failures.
        if self.library.get_token_info(slot).is_ok_and(|info| info.user_pin_final_try()) {
            return Err(format!(
                "one more wrong PIN would lock the token, so the node does not try; correct {} on every node, then log in once by hand",
                pin_file.display()
            ));
        }
        let pin = std::fs::read(pin_file)
            .map(Secret::new)
            .map_err(|error| format!("{} cannot be read: {error}", pin_file.display()))?;
        let pin = str::from_utf8(pin.expose()).unwrap_or_default().trim_end_matches(['\r', '\n']);
        let (hash, mut refused) =
            (tagged("holdfast/1 pin", &[pin.as_bytes()]), token.refused_pin.lock());
        if *refused != Some(hash) {
            match session.login(UserType::User, Some(&AuthPin::from(pin))) {
                Ok(()) | Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => {
                    return Ok(Open { session, keys: HashMap::new() });
                }
                Err(Error::Pkcs11(
                    RvError::PinIncorrect | RvError::PinLenRange | RvError::PinInvalid,
                    _,
                )) => *refused = Some(hash),
                Err(error) => return run_step(step, "C_Login", || Err(error)),
            }
        }
        Err(format!("the PIN is wrong, and is not tried again; correct {}", pin_file.display()))
    }
}
