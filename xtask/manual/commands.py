"""The reference of the commands, from the program's help."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path


def help_of(program: Path, command: list[str]) -> str:
    # The help shows the values of variables, which may be secret.
    done = subprocess.run([program, *command, "--help"], capture_output=True, text=True, check=True, env={})
    return done.stdout


def subcommands(help_text: str) -> list[str]:
    """Only the lists of commands have lines that begin with two spaces and a word."""
    if "COMMAND" not in help_text.partition("Usage:")[2].partition("\n\n")[0]:
        return []
    names = re.findall(r"^  ([a-z][a-z0-9-]*)(?:  |$)", help_text, re.MULTILINE)
    return [name for name in names if name != "help"]


def sections(program: Path, command: list[str]) -> Iterator[str]:
    help_text = help_of(program, command)
    yield f"{'#' * len(command)} holdfast {' '.join(command)}\n\n```text\n{help_text}```\n"
    for name in subcommands(help_text):
        yield from sections(program, [*command, name])


def pages(program: Path) -> dict[str, str]:
    """One page for each command of the first level, by its name."""
    return {name: "\n".join(sections(program, [name])) for name in subcommands(help_of(program, []))}
