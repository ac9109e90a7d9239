//! Parses the command line.
//!
//! Errors do not repeat what was typed. A missing quote or an unset variable can move a secret to any place of a command
//! line, and logs keep the errors of scripts.

use crate::help;
use base64::{Engine, prelude::BASE64_STANDARD};
use clap::{
    Arg, ArgAction, Command, Parser,
    error::{ContextKind, ContextValue, ErrorKind},
};
use client::{RecoveryCode, RevokerCode};
use std::env;

/// The beginnings of JSON, of PEM, and of a token or credential.
const CONTENT_STARTS: [&str; 3] = ["{", "-----BEGIN", "eyJ"];
const BASE64_LEN_MIN: usize = 100;
const SECRET_LEN_MIN: usize = 6;
const HIDDEN: &str = "***";
const TIP: &str = "quote a value with spaces, and put `--` before a value that begins with a dash";

/// Returns the arguments, or ends the process with the help or an error.
pub(crate) fn parse<Args: Parser>() -> Args {
    let error = match Args::try_parse() {
        Ok(args) => return args,
        Err(error) => error,
    };
    if !error.use_stderr() && is_put_of_a_flag(Args::command()) {
        let message =
            "nothing was stored: put `--` before a name or a value that begins with a dash\n";
        clap::Error::raw(ErrorKind::UnknownArgument, message).exit()
    }
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            help::grouped(Args::command()).try_get_matches().err().unwrap_or(error).exit()
        }
        _ => hide_typed_text(error).exit(),
    }
}

/// Whether clap has found `-h` or `-V` in a `kv put` that has a name or a value, such as `-hunter2`. The help would end
/// with the exit code 0, which tells a script that its value is stored.
fn is_put_of_a_flag(program: Command) -> bool {
    let flag = |long, short| Arg::new(long).long(long).short(short).action(ArgAction::SetTrue);
    let with_plain_flags = |put: Command| {
        let put = put.disable_help_flag(true).disable_version_flag(true);
        put.args([flag("help", 'h'), flag("version", 'V')])
    };
    let program = program.mut_subcommand("kv", |kv| kv.mut_subcommand("put", with_plain_flags));
    match program.try_get_matches() {
        Ok(_) => true,
        Err(error) => error.use_stderr() && error.kind() != ErrorKind::MissingRequiredArgument,
    }
}

/// Hides the arguments and variables that look like secrets in the message of a failure. Such a message names a path or
/// an endpoint, in whose place a script may have passed a file's content.
pub(crate) fn hide_secrets(mut message: String) -> String {
    let variables =
        env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("HOLDFAST_"));
    for argument in env::args_os().skip(1).chain(variables.map(|(_, value)| value)) {
        let argument = argument.to_string_lossy();
        let option = argument.split_once('=').filter(|(name, _)| name.starts_with("--"));
        let value = option.map_or(&*argument, |(_, value)| value);
        for secret in secrets_in(value) {
            message = message.replace(secret, HIDDEN);
        }
    }
    message
}

fn secrets_in(argument: &str) -> Vec<&str> {
    let mut secrets: Vec<&str> = match is_content(argument) {
        // Messages change the ends of lines.
        true => argument.lines().map(str::trim).collect(),
        // A list of endpoints is split at its commas.
        false => secrets_of_url(argument).flat_map(|secret| secret.split(',')).collect(),
    };
    // A short text, such as a brace, would also match other parts of a message.
    secrets.retain(|secret| secret.len() >= SECRET_LEN_MIN);
    secrets
}

/// Whether an argument is a code, or the content of a file.
fn is_content(argument: &str) -> bool {
    let is_code = RecoveryCode::parse(argument).is_ok() || RevokerCode::parse(argument).is_ok();
    let is_base64 = argument.len() >= BASE64_LEN_MIN && BASE64_STANDARD.decode(argument).is_ok();
    let has_start = CONTENT_STARTS.iter().any(|start| argument.starts_with(start));
    is_code || is_base64 || has_start || argument.contains('\n')
}

/// The user with the password, and the query or fragment.
fn secrets_of_url(url: &str) -> impl Iterator<Item = &str> {
    let after_scheme = url.split_once("://").map_or(url, |(_, rest)| rest);
    let user =
        after_scheme.rsplit_once('@').map(|(user, _)| user).filter(|user| user.contains(':'));
    let query = url.split_once(['?', '#']).filter(|(address, _)| address.contains(':'));
    // A query with an `@` overlaps the user, so it must be hidden first.
    query.map(|(_, query)| query).into_iter().chain(user)
}

fn hide_typed_text(mut error: clap::Error) -> clap::Error {
    let typed = match error.kind() {
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        _ => ContextKind::InvalidValue,
    };
    // For a missing value, clap has an empty one.
    if error.get(typed).is_some_and(|text| !text.to_string().is_empty()) {
        error.insert(typed, ContextValue::String(HIDDEN.into()));
        // The tips of clap quote the text.
        error.remove(ContextKind::Suggested);
    }
    if error.kind() == ErrorKind::UnknownArgument {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![TIP.into()]));
    }
    error
}
