#!/usr/bin/env python3
"""Assigns each test of a build to its tier, and runs the tests of tiers.

    .ci/lib/test_tiers.py BUILD.json                    counts the tests of each tier, and fails if a test has none
    .ci/lib/test_tiers.py BUILD.json TIER...            runs the tests of these tiers
    .ci/lib/test_tiers.py BUILD.json -- TARGET ARG...   runs one test binary in the folder of its crate, as cargo does

    tier    its tests
    first   are in a default member, so `cargo test` runs them
    usual   are in another member, or have #[ignore = "medium"]
    full    have #[ignore = "slow"]
    long    have #[ignore = "long: WHY"]
    step    have #[ignore = "step NAME: WHY"], and that step of `.ci/run` runs them
    child   have #[ignore = "another test runs it as a process"]

BUILD.json has cargo's messages of the step `build`, which writes it to target/ci/build.json.
"""

import collections
import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
STEPS = " ".join(re.findall(r"(?m)^readonly \w+=\(([^)]*)\)", (ROOT / ".ci/run").read_text())).split()


class Binary(NamedTuple):
    target: str
    package: str
    path: str
    folder: Path


def binaries(build: str) -> list[Binary]:
    units = map(json.loads, Path(build).read_text().splitlines())
    # Two commands of cargo wrote the messages, and both name the binaries that they share.
    found = {
        Binary(it["target"]["name"], it["package_id"], it["executable"], Path(it["manifest_path"]).parent)
        for it in units
        if it.get("executable") and it["profile"]["test"]
    }
    return sorted(found)


def tier_of(reason: str) -> str | None:
    """The tier of a test that is ignored for this reason."""
    if step := re.match(r"step (\w+): ", reason):
        return "step" if step[1] in STEPS else None
    if reason.startswith("long: "):
        return "long"
    return {"medium": "usual", "slow": "full", "another test runs it as a process": "child"}.get(reason)


def tiers(build: str) -> dict[Binary, dict[str, str]]:
    """The tier of each test of each binary."""
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=ROOT))
    found: dict[Binary, dict[str, str]] = collections.defaultdict(dict)
    for binary in binaries(build):
        plain = "first" if binary.package in metadata["workspace_default_members"] else "usual"
        # Only this unstable listing has the reasons.
        command = [binary.path, "--list", "-Zunstable-options", "--format=json"]
        lines = subprocess.check_output(command, env=os.environ | {"RUSTC_BOOTSTRAP": "1"}).splitlines()
        for test in (it for it in map(json.loads, lines) if it["type"] == "test"):
            tier = tier_of(test["ignore_message"]) if test["ignore"] else plain
            if not tier:
                sys.exit(f"{test['source_path']}:{test['start_line']}: no tier runs this test. `.ci/lib/test_tiers.py` lists the reasons for #[ignore].")
            found[binary][test["name"]] = tier
    return found


def run(build: str, wanted: list[str]) -> None:
    failed = []
    for binary, tests in tiers(build).items():
        if names := [name for name, tier in tests.items() if tier in wanted]:
            print(f"---- {binary.target} of {binary.folder.relative_to(ROOT)}", flush=True)
            command = [binary.path, "--quiet", "--include-ignored", "--exact", *names]
            if subprocess.run(command, cwd=binary.folder).returncode != 0:
                failed.append(binary.target)
    if failed:
        sys.exit(f"tests failed in: {', '.join(failed)}")


def main() -> None:
    # The tests of a macro crate link the standard library dynamically.
    libraries = subprocess.check_output(["rustc", "--print=target-libdir"], text=True).strip()
    os.environ["LD_LIBRARY_PATH"] = os.pathsep.join(filter(None, [libraries, os.environ.get("LD_LIBRARY_PATH")]))
    match sys.argv[1:]:
        case [build] if Path(build).is_file():
            counts = collections.Counter(tier for tests in tiers(build).values() for tier in tests.values())
            print(*(f"{tier:6} {count:5} tests" for tier, count in counts.most_common()), sep="\n")
        case [build, "--", target, *arguments]:
            (binary,) = (it for it in binaries(build) if it.target == target)
            os.chdir(binary.folder)
            os.execv(binary.path, [binary.path, *arguments])
        case [build, *wanted] if wanted and set(wanted) <= {"first", "usual", "full", "long"}:
            run(build, wanted)
        case _:
            sys.exit(__doc__)


main()
