//! Reads passphrases and codes from the terminal without echo, or from a file that only its owner can read. Asks for
//! confirmations.
//!
//! Secrets are never arguments, because all users of the machine can see those. Their files may be UTF-8 or UTF-16.

use crate::failure::Failure;
use anyhow::Context;
use client::{RecoveryCode, credential::composed};
use node::files::{decode, read_secret};
use std::{
    fs::File,
    io::{BufRead, BufReader, ErrorKind, Write},
    path::Path,
};
use types::Secret;

/// Minimum length of a new passphrase, in characters.
const LENGTH_MIN: usize = 8;
const PASSPHRASE_OPTION: &str = "--passphrase-file";

/// Checks that the argument for the file of a secret is a path. The error names only the `option`, because the argument
/// may be the secret itself.
pub(crate) fn check_path(file: &Path, option: &str) -> Result<(), Failure> {
    match file.symlink_metadata() {
        Ok(_) => Ok(()),
        Err(error) => Err(Failure::usage(format!(
            "{option}: the file cannot be read: {error}; give its path, not its content"
        ))),
    }
}

/// Reads the file of a secret, which `option` has named.
pub(crate) fn read_file(file: &Path, option: &str) -> Result<Secret, Failure> {
    check_path(file, option)?;
    Ok(read_secret(file)?)
}

/// Reads an existing passphrase.
pub(crate) fn passphrase(file: Option<&Path>, what: &str) -> Result<Secret, Failure> {
    passphrase_of_option(file, what, PASSPHRASE_OPTION)
}

/// As [`passphrase`], for a file that another option names.
pub(crate) fn passphrase_of_option(
    file: Option<&Path>,
    what: &str,
    option: &str,
) -> Result<Secret, Failure> {
    match file {
        Some(file) => {
            let bytes = read_file(file, option)?;
            // The SDK takes any bytes as a passphrase.
            Ok(without_line_end(&as_saved(file, &bytes).unwrap_or(bytes)))
        }
        None => from_terminal(&format!("Passphrase of {what}: "), option),
    }
}

/// Reads a new passphrase, and returns it in NFC; on a terminal twice, because it is not shown.
pub(crate) fn new_passphrase(file: Option<&Path>, what: &str) -> Result<Secret, Failure> {
    let secret = match file {
        Some(file) => without_line_end(&decode(file, &read_file(file, PASSPHRASE_OPTION)?)?),
        None => {
            let first = from_terminal(&format!("New passphrase of {what}: "), PASSPHRASE_OPTION)?;
            let again = from_terminal("The same again: ", PASSPHRASE_OPTION)?;
            if first.expose() != again.expose() {
                return Err(Failure::usage("the two passphrases differ; nothing was done"));
            }
            first
        }
    };
    let text = composed(str::from_utf8(secret.expose()).unwrap_or_default());
    let (length, secret) = (text.chars().count(), Secret::new(text.into_bytes()));
    if length < LENGTH_MIN {
        let hint = format!("use at least {LENGTH_MIN} characters, better a sentence");
        return Err(Failure::usage(format!("the passphrase is too short; {hint}")));
    }
    Ok(secret)
}

/// Asks a yes/no question on the terminal, even if input and output are redirected. The default is no.
pub(crate) fn confirm(question: &str) -> Result<bool, Failure> {
    let ask = || {
        let mut terminal = File::options().read(true).write(true).open("/dev/tty")?;
        write!(terminal, "{question} [y/N] ")?;
        let mut answer = String::new();
        BufReader::new(terminal).read_line(&mut answer)?;
        Ok::<_, std::io::Error>(answer)
    };
    let answer = ask().context("there is no terminal to ask on").map_err(Failure::usage)?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}

/// Reads a recovery or revoker code.
pub(crate) fn code(file: Option<&Path>, prompt: &str) -> Result<Code, Failure> {
    text(file, prompt, "--code-file")
}

/// Reads and parses a recovery code.
pub(crate) fn recovery_code(file: Option<&Path>) -> Result<RecoveryCode, Failure> {
    RecoveryCode::parse(code(file, "Recovery code: ")?.as_str()).map_err(Failure::usage)
}

/// Reads another secret text. `option` is the one that names its file. Refuses input that is empty or no text, so that
/// it uses up no attempt.
pub(crate) fn text(file: Option<&Path>, prompt: &str, option: &str) -> Result<Code, Failure> {
    let code = Code(match file {
        Some(file) => as_saved(file, &read_file(file, option)?)?,
        None => from_terminal(prompt, option)?,
    });
    if code.as_str().is_empty() {
        let source = file.map_or_else(|| "the input".into(), Path::to_string_lossy);
        return Err(Failure::usage(format!("{source} is empty; nothing was tried")));
    }
    Ok(code)
}

/// The entered code, wiped on drop.
pub(crate) struct Code(Secret);

impl Code {
    /// The code as text.
    pub(crate) fn as_str(&self) -> &str {
        str::from_utf8(self.0.expose()).unwrap_or_default().trim_start_matches('\u{feff}').trim()
    }
}

/// Decodes the file of an existing secret. Valid UTF-8 stays as it is, because the secret may have been set with these
/// bytes: with a byte-order mark, or as UTF-16 without one. The code that checks it tries the other readings.
fn as_saved(file: &Path, bytes: &Secret) -> Result<Secret, Failure> {
    let text = decode(file, bytes)?;
    Ok(if str::from_utf8(bytes.expose()).is_ok() {
        Secret::new(bytes.expose().to_vec())
    } else {
        text
    })
}

fn without_line_end(text: &Secret) -> Secret {
    let is_line_end = |byte: &u8| matches!(byte, b'\n' | b'\r');
    let end = text.expose().iter().rposition(|byte| !is_line_end(byte)).map_or(0, |last| last + 1);
    Secret::new(text.expose()[..end].to_vec())
}

/// Asks without an echo. `option` names the alternative for calls without a terminal.
fn from_terminal(prompt: &str, option: &str) -> Result<Secret, Failure> {
    let typed = rpassword::prompt_password(prompt).map(|text| Secret::new(text.into_bytes()));
    typed.map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof => Failure::usage("nothing was entered, so nothing was done"),
        _ => Failure::usage(format!(
            "there is no terminal to ask on; name a file with {option} ({error})"
        )),
    })
}
