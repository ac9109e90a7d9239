//! Parses the command line.
//!
//! Errors do not repeat what was typed. A missing quote or an unset variable can move a secret to any place of a command
//! line, and logs keep the errors of scripts.

use crate::help;
use clap::{
    Arg, ArgAction, Command, Parser,
    error::{ContextKind, ContextValue, ErrorKind},
};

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
