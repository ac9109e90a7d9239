"""Finds the links of a built site that lead to no file, or to no heading."""

from functools import cache
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    def __init__(self, path: Path) -> None:
        super().__init__()
        self.ids: set[str] = set()
        self.links: list[str] = []
        self.feed(path.read_text())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.ids.add(value)
            elif value and (tag, name) in (("a", "href"), ("img", "src")):
                self.links.append(value)


read_page = cache(Page)


def works(page: Path, link: str) -> bool:
    """Links to other sites are not followed."""
    parts = urlsplit(link)
    if parts.scheme:
        return True
    target = (page.parent / unquote(parts.path)).resolve() if parts.path else page
    return target.exists() and (not parts.fragment or unquote(parts.fragment) in read_page(target).ids)


def find_broken(site: Path, pages: list[Path]) -> list[str]:
    return [
        f"{page.relative_to(site)} has the broken link {link}"
        for page in pages
        for link in read_page(page).links
        if not works(page, link)
    ]
