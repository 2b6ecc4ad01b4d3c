#!/usr/bin/env python3
"""Compiles the last release's samples and the Rust blocks of its manual, against today's crates.

    .ci/upgrades/released_programs.py BUILD.json

BUILD.json has cargo's messages of the step `build`. rustc gets the libraries of that build, so none is compiled again.
runtime/tests/compatible/programs has the release's files in one archive, and a patch for each break that the changelog announces.
Each patch has to apply, also without the others, and the programs must not compile without it.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

FOLDER = Path(__file__).resolve().parents[2] / "runtime/tests/compatible/programs"
# `docs/start` is missing, because samples/tutorial has its code.
PAGES = ["README.md", "docs/concepts/*.md", "docs/guide/*.md", "docs/operations/*.md", "docs/reference/*.md"]
# The package whose dependencies the manual uses.
MANUAL_PACKAGE = Path("samples")
# It needs axum and features of synod that the workspace's build lacks.
UNCHECKED_PACKAGE = Path("samples/guest")
# Some refusals come only when a generic function is instantiated, also in code that nothing calls. No machine code is needed.
RUSTC = ["rustc", "--edition=2024", "--cap-lints=allow", "--emit=metadata,llvm-bc", "-Clink-dead-code", "-Cno-prepopulate-passes"]


class Library(NamedTuple):
    file: Path
    features: list[str]


def built_libraries(build: Path) -> dict[str, Library]:
    """A library that was built twice counts with its most features, which are those of the whole workspace."""
    units = [it for it in map(json.loads, build.read_text().splitlines()) if it["reason"] == "compiler-artifact"]
    found = {}
    for unit in sorted(units, key=lambda it: len(it["features"])):
        for file in map(Path, unit["filenames"]):
            if file.suffix == ".rmeta":
                found[unit["target"]["name"]] = Library(file, unit["features"])
    return found


def rust_blocks(page: str) -> str:
    """The page, with an empty line in place of each line outside a Rust block."""
    lines, is_rust = [], False
    for line in page.splitlines():
        is_fence = line.lstrip().startswith("```")
        if is_fence:
            is_rust = line.lstrip().startswith("```rust")
        lines.append(line if is_rust and not is_fence else "")
    return "\n".join(lines)


class Release:
    """The release's files with these patches, in a folder."""

    def __init__(self, root: Path, libraries: dict[str, Library], patches: list[Path]) -> None:
        self.root = root
        self.libraries = libraries
        root.mkdir()
        subprocess.run(["tar", "-xJf", FOLDER / "release.tar.xz", "-C", root], check=True)
        for patch in patches:
            if subprocess.run(["patch", "--force", "--quiet", "-p1", "-d", root, "-i", patch]).returncode != 0:
                sys.exit(f"{patch.name} does not apply")
        manifests = (it.relative_to(root) for it in root.glob("samples/**/Cargo.toml"))
        self.packages = sorted({it.parent for it in manifests} - {UNCHECKED_PACKAGE})

    def package_of(self, file: Path) -> Path:
        return next((it for it in file.parents if it in self.packages), MANUAL_PACKAGE)

    def errors(self, package: Path) -> Iterator[str]:
        """The compiler's output for each crate of the package that does not compile."""
        folder = self.root / package
        manifest = tomllib.loads((folder / "Cargo.toml").read_text())
        name = manifest["package"]["name"]
        dependencies = [*manifest["dependencies"].items(), *manifest.get("dev-dependencies", {}).items()]
        externs = [self.extern(*it) for it in dependencies if it[0] != "synod-features"]
        crates = [(it, "--crate-type=bin") for it in [*folder.glob("src/main.rs"), *folder.glob("src/bin/*.rs")]]
        # Tests that use synod's own test kit are no examples for users.
        if "synod-testkit" not in dict(dependencies):
            crates += [(it, "--test") for it in [*folder.glob("src/main.rs"), *folder.glob("tests/*.rs")]]
        if package == MANUAL_PACKAGE:
            crates.append((self.write_manual(), "--test"))
        if (library := folder / "src/lib.rs").exists():
            yield from self.check(folder, name, library, ["--crate-type=lib", *externs])
            externs.append(f"--extern={name.replace('-', '_')}={library.with_name('liblib.rmeta')}")
        for file, kind in crates:
            yield from self.check(folder, name, file, [kind, *externs])

    def extern(self, package: str, entry: Any) -> str:
        name = package.replace("-", "_")
        if name not in self.libraries:
            sys.exit(f"the release's programs use {package}, which the build lacks")
        wanted = entry.get("features", []) if package.startswith("synod") else []
        if missing := set(wanted) - set(self.libraries[name].features):
            sys.exit(f"the release's programs use the features {sorted(missing)} of {package}, which the build lacks")
        return f"--extern={name}={self.libraries[name].file}"

    def write_manual(self) -> Path:
        """Makes each page a module, with the page's line numbers."""
        modules = []
        for page in sorted(it for pattern in PAGES for it in self.root.glob(pattern)):
            page.with_suffix(".rs").write_text(rust_blocks(page.read_text()))
            path = str(page.relative_to(self.root).with_suffix(""))
            name = re.sub(r"\W", "_", path)
            modules.append(f'#[path = "{path}.rs"]\nmod {name};\n')
        (self.root / "manual.rs").write_text("".join(modules))
        return self.root / "manual.rs"

    def check(self, folder: Path, package: str, file: Path, options: list[str]) -> Iterator[str]:
        # synod's macros read the package's manifest.
        variables = {"CARGO_MANIFEST_DIR": str(folder), "CARGO_PKG_NAME": package, "CARGO_PKG_VERSION": "0.1.0"}
        # Cargo gives each unit of a build its own folder, as build/PACKAGE/HASH/out.
        units = self.libraries["synod"].file.parents[3]
        search = sorted({f"-Ldependency={it.parent}" for it in units.glob("*/*/out/lib*.*")})
        command = [*RUSTC, *search, f"--out-dir={file.parent}", *options]
        done = subprocess.run([*command, file.relative_to(self.root)], cwd=self.root, env=os.environ | variables, capture_output=True, text=True)
        if done.returncode != 0:
            yield done.stderr


def is_needed(patch: Path, without: Release) -> bool:
    files = re.findall(r"(?m)^\+\+\+ b/(\S+)", patch.read_text())
    packages = sorted({without.package_of(Path(it)) for it in files})
    return any(any(without.errors(it)) for it in packages)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    libraries = built_libraries(Path(sys.argv[1]))
    patches = sorted(FOLDER.glob("*.patch"))
    with tempfile.TemporaryDirectory() as scratch:
        release = Release(Path(scratch, "patched"), libraries, patches)
        if errors := [error for package in release.packages for error in release.errors(package)]:
            print(*errors, sep="\n")
            sys.exit("A program of the last release does not compile. Repair the crates, or announce the break and add a patch.")
        print(f"the manual and {len(release.packages)} packages compile")
        for patch in patches:
            without = Release(Path(scratch, patch.name), libraries, [it for it in patches if it != patch])
            if not is_needed(patch, without):
                sys.exit(f"The programs compile without {patch.name}. Delete it.")
            print(f"{patch.name} is needed")


main()
