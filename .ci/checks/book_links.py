#!/usr/bin/env python3
"""Checks the built manual: each page of docs/ is in it, and each relative link, anchor and picture leads somewhere in it.

    mdbook build && .ci/checks/book_links.py target/book
"""

import sys
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

DOCS = Path(__file__).resolve().parents[2] / "docs"


class Page(HTMLParser):
    def __init__(self, file: Path) -> None:
        super().__init__()
        self.anchors = {""}
        self.links: set[str] = set()
        self.feed(file.read_text())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src") and tag != "base":
                self.links.add(value)


def violations(book: Path) -> Iterator[str]:
    pages = {file: Page(file) for file in sorted(book.rglob("*.html"))}
    for source in sorted(it.relative_to(DOCS) for it in DOCS.rglob("*.md")):
        if source.name != "SUMMARY.md" and book / source.with_suffix(".html") not in pages:
            yield f"docs/{source} is not in docs/SUMMARY.md"
    for file, page in pages.items():
        for link in (it for it in map(urlsplit, sorted(page.links)) if not it.scheme):
            target = (file.parent / unquote(link.path)).resolve() if link.path else file
            if not target.is_relative_to(book) or not target.is_file():
                yield f"{file.relative_to(book)}: {link.geturl()} leads to no file of the book"
            elif target in pages and unquote(link.fragment) not in pages[target].anchors:
                yield f"{file.relative_to(book)}: {link.geturl()} leads to no heading"


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    if found := list(violations(Path(sys.argv[1]).resolve())):
        sys.exit("\n".join(found))
    print("the book has all pages, and its links work")
