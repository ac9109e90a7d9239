"""Builds the manual's site, and checks its links: build.py PROGRAM API_DOCS OUT

The pages are written for the repository, and keep their paths on the site. Links to other files of the repository lead
to the address in the variable SOURCE_URL, or else to this checkout.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import commands
import links

ROOT = Path(__file__).resolve().parents[2]
SUMMARY = Path("docs/SUMMARY.md")
SOURCE_URL = os.environ.get("SOURCE_URL", ROOT.as_uri())
API_INDEX = "api/holdfast_client/index.html"
# Code is matched only to be skipped.
CODE_OR_LINK = re.compile(r"^ *```.*?^ *```|`[^`\n]*`|\]\((?P<link>[^)\s]+)\)", re.DOTALL | re.MULTILINE)


def resolve(page: Path, link: str) -> Path:
    return Path(os.path.normpath(page.parent / link))


def on_site(page: Path) -> Path:
    return page.with_name("index.md") if page.name == "README.md" else page


class Book:
    """The sources for mdBook."""

    def __init__(self, sources: Path) -> None:
        self.sources = sources
        self.summary = (ROOT / SUMMARY).read_text()
        self.pages = {resolve(SUMMARY, link) for link in re.findall(r"\]\((.+)\)", self.summary)}
        self.problems: list[str] = []

    def write(self, path: Path, content: bytes) -> None:
        target = self.sources / path
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(content)

    def add_pages(self) -> None:
        for page in sorted(self.pages):
            text = (ROOT / page).read_text()
            self.write(on_site(page), self.with_site_links(text, page, page.parent).encode())

        in_docs = {path.relative_to(ROOT) for path in (ROOT / "docs").rglob("*.md")}
        self.problems += [f"{SUMMARY} lacks {page}" for page in sorted(in_docs - self.pages - {SUMMARY})]

    def add_generated_pages(self, program: Path) -> None:
        """The help of each command goes below the page "Commands", and the page "Rust API" gets its link."""
        chapter = "(commands.md)\n"
        entries = ""
        for name, text in commands.pages(program).items():
            self.write(Path(f"docs/commands/{name}.md"), text.encode())
            entries += f"  - [holdfast {name}](docs/commands/{name}.md)\n"
        before, after = self.summary.split(chapter)
        parts = [self.with_site_links(part, SUMMARY, Path()) for part in (before + chapter, after)]
        self.write(Path("SUMMARY.md"), entries.join(parts).encode())

        with (self.sources / "docs/api.md").open("a") as page:
            page.write(f"\n**[Open the API](../{API_INDEX})**\n")

    def with_site_links(self, text: str, page: Path, directory: Path) -> str:
        """Rewrites the links of a page for a copy in this directory of the site."""

        def rewrite(match: re.Match[str]) -> str:
            link = match["link"]
            if link is None or link.startswith("#") or ":" in link:
                return match[0]
            file, mark, anchor = link.partition("#")
            return f"]({self.address_of(resolve(page, file), page, directory)}{mark}{anchor})"

        return CODE_OR_LINK.sub(rewrite, text)

    def address_of(self, target: Path, page: Path, directory: Path) -> str:
        if not (ROOT / target).exists():
            self.problems.append(f"{page} links to {target}, which does not exist")
        elif target in self.pages:
            return os.path.relpath(on_site(target), directory)
        elif target.suffix in (".png", ".svg"):
            self.write(target, (ROOT / target).read_bytes())
            return os.path.relpath(target, directory)
        return f"{SOURCE_URL}/{target}"


def install_mermaid(out: Path) -> None:
    subprocess.run(["mdbook-mermaid", "install", out], check=True, capture_output=True)

    # The script draws the diagrams again after a change of theme. It has the ids of mdBook 0.4 for the theme buttons.
    script = out / "mermaid-init.js"
    script.write_text(re.sub(r"getElementById\((\w+Theme)\)", r"getElementById('mdbook-theme-' + \1)", script.read_text()))


def main() -> None:
    program, api_docs, out = (Path(argument).resolve() for argument in sys.argv[1:])
    shutil.rmtree(out, ignore_errors=True)
    book = Book(out / "src")
    book.add_pages()
    book.add_generated_pages(program)

    shutil.copy(ROOT / "docs/book.toml", out)
    install_mermaid(out)
    site = out / "site"
    subprocess.run(["mdbook", "build", out, "--dest-dir", site], check=True)
    pages = sorted(site.rglob("*.html"))
    shutil.copytree(api_docs, site / "api")

    problems = book.problems + links.find_broken(site, pages)
    if problems:
        sys.exit("\n".join(problems))
    print(f"docs: open {site / 'index.html'}")


main()
