"""Reads mutants from their patches, and divides them into groups."""

import itertools
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# The packages whose unit tests are in a program, and not in a library.
PROGRAMS = ("shop",)
FOLDERS = ("protocols/tests/mutants", "runtime/tests/mutants")
GROUP_SIZE_MIN = 30


class MutantError(Exception):
    """A mutant cannot be tried, or its result means nothing."""


@dataclass(frozen=True)
class Tests:
    """The tests of one binary whose names begin with `prefix`, and their environment as NAME=VALUE."""

    target: str
    environment: tuple[str, ...]
    prefix: str

    @staticmethod
    def parse(line: str) -> "Tests":
        target, prefix, *environment = line.split()
        return Tests(target, tuple(environment), prefix)

    def __str__(self) -> str:
        return " ".join((self.target, self.prefix, *self.environment))

    @property
    def is_long(self) -> bool:
        """Sweeps and model checks get their size from the environment."""
        return bool(self.environment)


@dataclass(frozen=True)
class Mutant:
    """A patch of one file. One of `tests` has to fail with it."""

    patch: Path
    rule: str
    file: str
    tests: tuple[Tests, ...]

    @property
    def name(self) -> str:
        return self.patch.stem

    @property
    def crate(self) -> str:
        return self.file.partition("/src/")[0]

    def patched_source(self) -> str:
        command = ["patch", "--silent", "--force", "--reject-file=-", "--output=-", self.file, str(self.patch)]
        result = subprocess.run(command, cwd=ROOT, capture_output=True, encoding="utf-8")
        if result.returncode != 0:
            raise MutantError(f"{self.name}: the patch does not fit {self.file}")
        return result.stdout

    def record(self, key: str, test: Tests) -> None:
        """Replaces the lines `key:` of the patch with one that names `test`."""
        self.patch.write_text(re.sub(rf"(?m)(^{key}: .*\n)+", f"{key}: {test}\n", self.patch.read_text()))


def read_all(key: str) -> list[Mutant]:
    """The mutants that name tests in lines `key:`. Neighbours mostly share a test binary."""
    mutants = (read(patch, key) for folder in FOLDERS for patch in (ROOT / folder).glob("*.patch"))
    return sorted((it for it in mutants if it.tests), key=sort_key)


def sort_key(mutant: Mutant) -> tuple[Path, bool, bool, str, str]:
    first = mutant.tests[0]
    return mutant.patch.parent, not first.is_long, not is_package(first.target), first.target, mutant.name


def is_package(target: str) -> bool:
    """A package's name stands for its unit tests. Other targets are integration tests."""
    return target.startswith("synod") or target in PROGRAMS


def group(mutants: list[Mutant], number: int) -> list[Mutant]:
    """Consecutive numbers give all mutants in turn. A group stays within one folder, so it builds fewer crates."""
    groups: list[list[Mutant]] = []
    for _, in_folder in itertools.groupby(mutants, key=lambda it: it.patch.parent):
        members = list(in_folder)
        count = max(1, len(members) // GROUP_SIZE_MIN)
        groups += (members[it * len(members) // count : (it + 1) * len(members) // count] for it in range(count))
    return groups[number % len(groups)]


def changed(mutants: list[Mutant], commit: str) -> list[Mutant]:
    """Mutants whose file or patch in the working tree differs from `commit`."""
    files = git_lines("diff", "--name-only", "--end-of-options", commit, "--")
    files += git_lines("ls-files", "--others", "--exclude-standard")
    return [it for it in mutants if it.file in files or str(it.patch.relative_to(ROOT)) in files]


def git_lines(*arguments: str) -> list[str]:
    result = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, encoding="utf-8")
    if result.returncode != 0:
        raise MutantError(f"git cannot list the changed files: {result.stderr.strip()}")
    return result.stdout.splitlines()


def read(patch: Path, key: str) -> Mutant:
    text = patch.read_text()
    header = re.match(r"rule: (.+)\nby: \S+ \S", text)
    files = re.findall(r"(?m)^--- a/(\S+)", text)
    if not header or len(files) != 1:
        raise MutantError(f"{patch.stem}: expected `rule: TEXT`, `by: TARGET PREFIX` and the changes of one file")
    return Mutant(patch, header[1], files[0], tuple(map(Tests.parse, re.findall(rf"(?m)^{key}: (.+)", text))))
