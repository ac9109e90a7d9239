"""Copies a program of main.py from standard input, without the checks that the programs of earlier releases have.

The arguments are the files of those programs. A check is one statement, one demanded trait, or one arm of a match
that may leave out variants.
"""

import re
import sys
from pathlib import Path

STATEMENT_START = re.compile(r"\n(?=use |const _)")
DEMAND = re.compile(r"(const _: \(\) = \{ fn f\(value: .*\) -> impl )(.*)( \{ value \} \};)")
# A plus within angle brackets belongs to an argument of the trait.
BETWEEN_TRAITS = re.compile(r" \+ (?![^<]*>)")
OTHER_VARIANTS = "\n    _ => {}\n} } };"


class Statement:
    """A statement as its checks, and the text around and between them."""

    def __init__(self, text: str) -> None:
        if demand := DEMAND.fullmatch(text):
            self.head, self.separator, self.tail = demand[1], " + ", demand[3]
            self.checks = BETWEEN_TRAITS.split(demand[2])
        elif text.endswith(OTHER_VARIANTS):
            head, *self.checks = text.removesuffix(OTHER_VARIANTS).split("\n")
            self.head, self.separator, self.tail = head + "\n", "\n", OTHER_VARIANTS
        else:
            self.head, self.separator, self.tail = "", "", ""
            self.checks = [text]


def main() -> None:
    known: set[tuple[str, str]] = set()
    for file in sys.argv[1:]:
        _, *texts = STATEMENT_START.split(Path(file).read_text().rstrip())
        for statement in map(Statement, texts):
            known.update((statement.head, check) for check in statement.checks)

    header, *texts = STATEMENT_START.split(sys.stdin.read().rstrip())
    print(header)
    for statement in map(Statement, texts):
        added = [check for check in statement.checks if (statement.head, check) not in known]
        if added:
            print(statement.head + statement.separator.join(added) + statement.tail)


if __name__ == "__main__":
    main()
