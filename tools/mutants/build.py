"""Builds mutants in a copy of the tree. The copy has its own target folder, which starts with the tree's libraries."""

import fcntl
import json
import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import switches
from patches import PROGRAMS, ROOT, Mutant, MutantError, is_package

TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()


@dataclass(frozen=True)
class Binary:
    """A test binary, and the folder of its crate."""

    path: Path
    folder: Path


class Build:
    """A copy of the tree in the empty `folder`, with each mutant behind its switch."""

    def __init__(self, folder: Path, mutants: list[Mutant], profile: str) -> None:
        self.folder, self.profile = folder, profile
        built = "debug" if profile == "dev" else profile
        self.settings: list[str] = []
        # The libraries come first, so each mutated source is newer than all of them.
        reuse_libraries(TARGET / built, folder / "target" / built)
        copy_sources(folder)
        for file in {it.file for it in mutants}:
            source = folder / file
            source.write_text(switches.merge(source.read_text(), [it for it in mutants if it.file == file]))
        crates = {folder / it.crate for it in mutants}
        for crate in crates:
            root = crate / "src/lib.rs"
            root.write_text(f"#![allow(warnings)] {root.read_text()}{switches.SWITCH}")
        packages = json.loads(self.cargo("metadata", "--no-deps", "--format-version=1"))["packages"]
        self.mutated: set[str] = {it["name"] for it in packages if Path(it["manifest_path"]).parent in crates}
        self.dependencies: dict[str, set[str]] = {
            it["name"]: {other["name"] for other in it["dependencies"] if other["kind"] is None} for it in packages
        }

    def set_optimisation(self, level: int) -> None:
        """Applies only to packages that have to be compiled again, so the others stay fresh."""
        stale = filter(self.is_stale, self.dependencies)
        self.settings = [f"--config=profile.{self.profile}.package.{name}.opt-level={level}" for name in stale]

    def check(self) -> None:
        self.cargo("check", "--workspace", "--lib")

    def binary(self, target: str) -> Binary:
        unit = "--bins" if target in PROGRAMS else "--lib"
        selection = ["--package", target, unit] if is_package(target) else ["--workspace", "--test", target]
        output = self.cargo("test", "--no-run", f"--profile={self.profile}", "--message-format=json-render-diagnostics", *selection)
        units = [it for it in map(json.loads, output.splitlines()) if it.get("executable") and it["profile"]["test"]]
        if len(units) != 1:
            raise MutantError(f"{len(units)} test binaries are named {target}")
        return Binary(Path(units[0]["executable"]), Path(units[0]["manifest_path"]).parent)

    def is_stale(self, package: str) -> bool:
        return package in self.mutated or any(map(self.is_stale, self.dependencies.get(package, ())))

    def cargo(self, *arguments: str) -> str:
        target = str(self.folder / "target")
        environment = os.environ | {"CARGO_TARGET_DIR": target, "CARGO_BUILD_BUILD_DIR": target}
        command = ["cargo", *arguments, "--locked", *self.settings]
        result = subprocess.run(command, cwd=self.folder, env=environment, stdout=subprocess.PIPE, encoding="utf-8")
        if result.returncode != 0:
            raise MutantError(f"`cargo {' '.join(arguments)}` failed with the mutants")
        return result.stdout


def copy_sources(folder: Path) -> None:
    """Keeps modification times, so cargo finds crates without a mutant fresh."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    for name in subprocess.check_output(command, cwd=ROOT, encoding="utf-8").split("\0"):
        if (ROOT / name).is_file():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, folder / name)


def reuse_libraries(source: Path, destination: Path) -> None:
    """Leaves out executables, because they contain paths of the tree."""
    if not (source / "build").is_dir():
        return
    with open(source / ".cargo-lock", "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for unit in source.glob("build/*/*"):
            if not any(it.name.startswith(("bin-", "test-")) for it in unit.glob("fingerprint/*")):
                shutil.copytree(unit, destination / unit.relative_to(source), symlinks=True, copy_function=link_or_copy)


def link_or_copy(source: str, destination: str) -> None:
    # rustc replaces these two kinds by renaming, so it never writes through a hard link.
    if source.endswith((".rlib", ".rmeta")):
        os.link(source, destination)
    else:
        shutil.copy2(source, destination)
