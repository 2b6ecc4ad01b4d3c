#!/usr/bin/env python3
"""Holds the build of the README's program to the budgets of machine code in .ci/checks/code_size.txt.

    .ci/checks/code_size.py BUILD.json               exits with 1 if a part exceeds its budget or has none
    .ci/checks/code_size.py --write BUILD.json WHY   sets each budget to today's size and a twentieth, and records the reason

BUILD.json has cargo's messages. The step `build` writes it to target/ci/hello.json. The time of a build follows these
sizes, which do not vary with load. They do vary with the compiler and the architecture, so others than the file's are only shown.
"""

import json
import math
import pathlib
import platform
import subprocess
import sys

BUDGETS = pathlib.Path(__file__).with_suffix(".txt")


def kilobytes(file: str) -> int:
    # `size` fails on the metadata in a library, and still lists its objects.
    rows = subprocess.run(["size", "-A", file], capture_output=True, text=True).stdout.splitlines()
    if not rows:
        sys.exit(f"`size` cannot read {file}")
    return sum(int(row.split()[1]) for row in rows if row.startswith(".text")) // 1000


def sizes(build: str) -> dict[str, int]:
    found: dict[str, int] = {}
    for unit in map(json.loads, pathlib.Path(build).read_text().splitlines()):
        if unit["reason"] == "compiler-artifact" and (unit["executable"] or unit["filenames"][0].endswith(".rlib")):
            name = unit["target"]["name"] if unit["package_id"].startswith("path") else "foreign_libraries"
            found[name] = found.get(name, 0) + kilobytes(unit["executable"] or unit["filenames"][0])
    return dict(sorted(found.items()))


def heading() -> str:
    version = subprocess.check_output(["rustc", "--version"], text=True).split()[1]
    return f"# Maximum KB of machine code, with Rust {version.rpartition('.')[0]} on {platform.machine()}."


def check(found: dict[str, int]) -> None:
    first, _reason, *rows = BUDGETS.read_text().splitlines()
    budgets = {name: int(budget) for name, budget in map(str.split, rows)}
    for name, size in found.items():
        print(f"{name:28} {size:7} KB of {budgets.get(name, 0):7}")
    if first != heading():
        print(f"not compared: the budgets are for another compiler or architecture\n{first}")
    elif over := [name for name, size in found.items() if size > budgets.get(name, -1)]:
        sys.exit(f"over budget: {', '.join(over)}. CONTRIBUTING.md says how to find the cause.")


def main() -> None:
    match sys.argv[1:]:
        case ["--write", build, why] if why.strip():
            rows = [f"{name:28} {math.ceil(size * 1.05 / 100) * 100:7}" for name, size in sizes(build).items()]
            BUDGETS.write_text("\n".join([heading(), f"# Reason: {' '.join(why.split())}", *rows, ""]))
        case [build]:
            check(sizes(build))
        case _:
            sys.exit(__doc__)


main()
