//! Asks for the value of `kv put` on the terminal, without an echo.
//!
//! The prompt for passphrases drops tabs and other control characters, and a value must be stored as it was entered.

use crate::failure::Failure;
use rustix::termios::{
    InputModes, LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr,
};
use std::io::{self, Stdin, Write};

/// The terminal drops further bytes of a line.
const LINE_BYTES_MAX: usize = 4096;
const CTRL_C: u8 = 3;

/// Returns the line without its end.
pub(super) fn ask_for_value() -> Result<Vec<u8>, Failure> {
    let terminal = io::stdin();
    let before = tcgetattr(&terminal).map_err(io::Error::from)?;
    let lines = read_hidden(&terminal, before.clone());
    let restored = tcsetattr(&terminal, OptionalActions::Flush, &before);
    let _ = writeln!(io::stderr());
    restored.map_err(io::Error::from)?;

    let (first, rest) = lines?;
    if first.contains(&CTRL_C) {
        return Err(Failure::usage("the input was interrupted, so nothing was stored"));
    }
    // Keys such as the arrows send control characters, which the user cannot see.
    let problem = if first.iter().any(|byte| byte.is_ascii_control() && !b"\t\n".contains(byte)) {
        "the value has a control character"
    } else if !rest.trim_ascii().is_empty() {
        "the value has several lines"
    } else if first.len() >= LINE_BYTES_MAX {
        "the value is too long for a terminal"
    } else {
        return Ok(first.strip_suffix(b"\n").unwrap_or(&first).to_vec());
    };
    Err(Failure::usage(format!("{problem}, so nothing was stored; pass it with `< FILE`")))
}

/// Returns the first line, and the further lines of a paste, which the shell would otherwise show and run.
fn read_hidden(terminal: &Stdin, mut modes: Termios) -> io::Result<(Vec<u8>, Vec<u8>)> {
    // Ctrl-C ends the line instead of the process, so that the echo always returns.
    modes.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    modes.local_modes.insert(LocalModes::ICANON);
    modes.input_modes.insert(InputModes::IUTF8);
    modes.special_codes[SpecialCodeIndex::VEOL] = CTRL_C;
    tcsetattr(terminal, OptionalActions::Now, &modes)?;
    write!(io::stderr(), "Value (one line): ")?;
    let first = read(terminal)?;

    // In this mode, a read also returns an unfinished line, and gives up after a tenth of a second.
    modes.local_modes.remove(LocalModes::ICANON);
    modes.special_codes[SpecialCodeIndex::VMIN] = 0;
    modes.special_codes[SpecialCodeIndex::VTIME] = 1;
    tcsetattr(terminal, OptionalActions::Now, &modes)?;
    let mut rest = Vec::new();
    while let more @ [_, ..] = &read(terminal)?[..] {
        rest.extend_from_slice(more);
    }
    Ok((first, rest))
}

fn read(terminal: &Stdin) -> io::Result<Vec<u8>> {
    let mut buffer = [0; LINE_BYTES_MAX];
    let count = rustix::io::read(terminal, &mut buffer)?;
    Ok(buffer[..count].to_vec())
}
