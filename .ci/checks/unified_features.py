#!/usr/bin/env python3
"""Checks that switching between members with `-p` compiles no foreign package again.

    .ci/checks/unified_features.py           exits with 1 if a package has other features for one member than for the whole workspace
    .ci/checks/unified_features.py --write   lists such packages in tools/features/Cargo.toml, which unifies them

It covers `cargo test` of every member and `cargo build` of every program. It compiles nothing.
It also fails if the README's `cargo test` would compile one of hello's libraries again, or need C++.
"""

import json
import os
import pathlib
import re
import subprocess
import sys
from typing import Any, NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[2]
MANIFEST = ROOT / "tools/features/Cargo.toml"
MARK = "# `.ci/checks/unified_features.py --write` generates the rest.\n"
# tidy links these too, but shares them with no macro, because its proc-macro2 has a further feature.
MACRO_PARSERS = ("quote", "syn")


class Package(NamedTuple):
    table: str
    name: str
    version: str


def cargo(*arguments: str) -> Any:
    # The graph of units is an unstable output.
    environment = {**os.environ, "RUSTC_BOOTSTRAP": "1"}
    return json.loads(subprocess.check_output(["cargo", *arguments, "--quiet"], cwd=ROOT, env=environment))


def features(command: str, source: str = "registry") -> dict[Package, set[str]]:
    """The features of each package from this source that this command of cargo compiles. Ours have the source `path`."""
    found = {}
    for unit in cargo(*command.split(), "-Zunstable-options", "--unit-graph", "--target=host-tuple")["units"]:
        if unit["pkg_id"].startswith(source) and unit["target"]["kind"] != ["custom-build"]:
            name, version = re.split("[/#@]", unit["pkg_id"])[-2:]
            table = "dependencies" if unit["platform"] else "build-dependencies"
            found[Package(table, name, version.partition("+")[0])] = set(unit["features"])
    return found


def commands() -> list[str]:
    members = cargo("metadata", "--no-deps", "--format-version=1")["packages"]
    tested = [it["name"] for it in members if any(target["test"] for target in it["targets"])]
    programs = [it["name"] for it in members if any(target["kind"] == ["bin"] for target in it["targets"])]
    return ["test", "build"] + [f"test -p {name}" for name in tested] + [f"build -p {name}" for name in programs]


def differences(whole: dict[Package, set[str]]) -> dict[Package, str]:
    found = {}
    for command in commands():
        built = features(command)
        # A macro crate builds everything for the host, and synod-features cannot change that.
        has_target = any(it.table == "dependencies" for it in built)
        for package, some in built.items():
            if some != whole.get(package, some):
                found[package] = f"`cargo {command}` builds {package.name} without {', '.join(sorted(whole[package] - some))}"
            # With `lto = "off"`, cargo compiles a package that only macros use differently from one that programs use too.
            linked = package._replace(table="dependencies")
            if has_target and linked not in built and whole.get(linked) == some and package.name not in MACRO_PARSERS:
                found[linked] = f"`cargo {command}` builds {package.name} only for macros"
    return found


def write(packages: dict[Package, set[str]]) -> None:
    text = MANIFEST.read_text().partition(MARK)[0] + MARK
    for table in ("dependencies", "build-dependencies"):
        text += f"\n[{table}]\n"
        for package in sorted(it for it in packages if it.table == table):
            major, minor, _ = package.version.split(".", 2)
            version = f"0.{minor}" if major == "0" else major
            text += (
                f'{package.name}-{version.replace(".", "-")} = {{ package = "{package.name}", version = "{version}", '
                f"default-features = false, features = {json.dumps(sorted(packages[package]))} }}\n"
            )
    MANIFEST.write_text(text)


def unify() -> None:
    """A listed package brings its own dependencies to every member, so this repeats until no new one differs."""
    write({})
    whole = features("test --workspace")
    listed: dict[Package, set[str]] = {}
    while new := differences(whole).keys() - listed.keys():
        listed |= {package: whole[package] for package in new}
        write(listed)


def check_readme_commands() -> None:
    tested = features("test", "path")
    for package, built in features("build -p hello", "path").items():
        if more := tested[package] - built:
            sys.exit(f"`cargo test` compiles {package.name} again after hello, with {', '.join(sorted(more))}.")
    if any(it.name == "mlua-sys" for it in features("test")):
        sys.exit("`cargo test` compiles mlua-sys, which needs C++.")


def main() -> None:
    if sys.argv[1:] == ["--write"]:
        unify()
    elif sys.argv[1:]:
        sys.exit(__doc__)
    if found := differences(features("test --workspace")):
        print(*sorted(found.values()), sep="\n")
        sys.exit("Let that member depend on synod-features, and run `.ci/checks/unified_features.py --write`.")
    check_readme_commands()


main()
