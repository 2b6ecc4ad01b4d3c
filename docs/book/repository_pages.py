"""A preprocessor for mdBook: each file or folder outside docs/ that a page links to becomes a page too.

So one relative link works both in the repository and in the built book.
"""

import json
import os
import re
import sys
from pathlib import Path
from typing import Any

DOCS = Path(__file__).resolve().parent.parent
ROOT = DOCS.parent
CODE_OR_LINK = re.compile(r"^ *```.*?^ *```|`[^`\n]*`|\]\((?P<path>[^):#\s]+)(?=[)#])", re.S | re.M)
UNLISTED = re.compile(r"\..*|target|node_modules|__pycache__|Cargo\.lock")


def location(file: Path) -> Path:
    """Where a file is in the book. The search leaves out repository/source."""
    if file in (DOCS, DOCS / "SUMMARY.md"):
        return DOCS / "README.md"
    if file.is_relative_to(DOCS):
        return file
    name = file.relative_to(ROOT)
    return DOCS / (f"repository/pages/{name}" if file.suffix == ".md" else f"repository/source/{name}.md")


def markdown(file: Path) -> str:
    title = f"# `{file.relative_to(ROOT)}`\n\n"
    if file.is_dir():
        names = sorted(it.name for it in file.iterdir() if not UNLISTED.fullmatch(it.name))
        return title + "".join(f"- [`{name}`]({file.name}/{name})\n" for name in names)
    try:
        text = file.read_text(encoding="utf-8")
    except UnicodeDecodeError:
        return title + "This file is not text. Open it in the repository."
    return text if file.suffix == ".md" else f"{title}``````{file.suffix[1:]}\n{text.rstrip()}\n``````\n"


def relink(file: Path, text: str, outside: list[Path]) -> str:
    """Points the links of a page into the book, and adds their new targets to `outside`."""

    def replace(found: re.Match[str]) -> str:
        if not found["path"] or not (target := (file.parent / found["path"]).resolve()).exists():
            return found[0]
        if not target.is_relative_to(DOCS) and target not in outside:
            outside.append(target)
        return "](" + os.path.relpath(location(target), location(file).parent)

    return CODE_OR_LINK.sub(replace, text) if file.is_dir() or file.suffix == ".md" else text


def relink_chapters(items: list[Any], outside: list[Path]) -> None:
    for chapter in (item["Chapter"] for item in items if "Chapter" in item):
        chapter["content"] = relink(DOCS / chapter["path"], chapter["content"], outside)
        relink_chapters(chapter["sub_items"], outside)


def main() -> None:
    _context, book = json.load(sys.stdin)
    outside: list[Path] = []
    relink_chapters(book["items"], outside)
    for file in outside:  # The list grows meanwhile.
        path = str(location(file).relative_to(DOCS))
        chapter = {"name": str(file.relative_to(ROOT)), "content": relink(file, markdown(file), outside)}
        book["items"].append({"Chapter": {**chapter, "path": path, "source_path": path, "sub_items": [], "parent_names": []}})
    json.dump(book, sys.stdout)


if __name__ == "__main__" and sys.argv[1:2] != ["supports"]:
    main()
