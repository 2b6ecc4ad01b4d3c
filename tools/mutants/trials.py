"""Finds a test that fails with a mutant and passes without it."""

import contextlib
import functools
import json
import os
import re
import signal
import subprocess
import tempfile
from dataclasses import dataclass, replace

from build import Binary
from patches import Mutant, MutantError, Tests
from switches import VARIABLE

SEEDS = re.compile(r"SYNOD_SEEDS=(\d+)\.\.(\d+)")
SELECTED_BY_PREFIX = re.compile(r"(medium|slow|step sweep_.*)?")
QUICK_SECONDS = 2
TIMEOUT_SECONDS = 300
LONG_TIMEOUT_SECONDS = 1800


@dataclass(frozen=True)
class Catch:
    """The test that failed, and a note. The seeds of a sweep start with the one that failed."""

    test: Tests
    note: str


@dataclass(frozen=True)
class Outcome:
    """The result of one test. The exit status is `None` if the test ran out of time."""

    status: int | None
    output: str


def find_catch(mutant: Mutant, binaries: dict[str, Binary], slow: set[Tests]) -> Catch | None:
    """Stops at the first failure. Quick tests run first, starting with those that share words with the mutant.

    Adds the tests that turn out not to be quick to `slow`.
    """
    subject = words(f"{mutant.name} {mutant.rule} {mutant.file}")
    tests = [test for it in mutant.tests for test in select(binaries[it.target], it)]
    tests.sort(key=lambda it: (it.is_long, -len(subject & words(it.prefix))))
    slow.update(it for it in tests if reasons(binaries[it.target])[it.prefix])
    deferred = []
    for test in tests:
        if len(tests) > 1 and test not in slow:
            outcome = run(binaries[test.target], test, mutant.name, QUICK_SECONDS)
            if outcome.status == 0:
                continue
            if outcome.status is not None:
                return confirm(binaries[test.target], test, outcome)
            slow.add(test)
        deferred.append(test)
    for test in deferred:
        outcome = run(binaries[test.target], test, mutant.name, timeout_seconds(test))
        if outcome.status != 0:
            return confirm(binaries[test.target], test, outcome)
    return None


def confirm(binary: Binary, test: Tests, outcome: Outcome) -> Catch:
    """Requires that a failed test passes without the mutant. Of a sweep, it repeats only the seed that failed."""
    if outcome.status is None:
        # The margin tells a test that hangs from one that is slow.
        require_pass(binary, test, timeout_seconds(test) // 4)
        return Catch(test, "out of time")
    failed = SEEDS.findall(outcome.output)
    swept = SEEDS.search(str(test))
    if not failed or not swept:
        require_pass(binary, test, timeout_seconds(test))
        return Catch(test, "")
    first, end = map(int, failed[-1])
    require_pass(binary, with_seeds(test, first, end - first), timeout_seconds(test))
    return Catch(with_seeds(test, first, int(swept[2]) - int(swept[1])), f"seed {first}")


def with_seeds(test: Tests, first: int, count: int) -> Tests:
    return Tests.parse(SEEDS.sub(f"SYNOD_SEEDS={first}..{first + count}", str(test)))


def timeout_seconds(test: Tests) -> int:
    return LONG_TIMEOUT_SECONDS if test.is_long else TIMEOUT_SECONDS


def words(text: str) -> set[str]:
    return {word[:5] for word in re.findall("[a-z]{4,}", text.lower())}


def select(binary: Binary, tests: Tests) -> list[Tests]:
    """Each test by its full name. Only its full name selects a test that is ignored, unless it is medium, slow or a sweep."""
    if tests.prefix in reasons(binary):
        return [tests]
    found = [name for name, why in reasons(binary).items() if SELECTED_BY_PREFIX.fullmatch(why) and name.startswith(tests.prefix)]
    if not found:
        raise MutantError(f"`{tests}` selects no test")
    return [replace(tests, prefix=name) for name in found]


def in_first_tier(mutant: Mutant, binaries: dict[str, Binary]) -> Mutant:
    """The mutant with the quick tests in the top modules of its own tests."""
    modules = sorted({(it.target, it.prefix.partition("::")[0]) for it in mutant.tests})
    tests = (
        Tests(target, (), name)
        for target, module in modules
        for name, why in reasons(binaries[target]).items()
        if not why and name.startswith(module)
    )
    return replace(mutant, tests=tuple(tests))


@functools.cache
def reasons(binary: Binary) -> dict[str, str]:
    """Each test, and why it is ignored. Only this unstable listing has that."""
    command = [str(binary.path), "--list", "-Zunstable-options", "--format=json"]
    lines = subprocess.check_output(command, env=os.environ | {"RUSTC_BOOTSTRAP": "1"}).splitlines()
    return {it["name"]: it["ignore_message"] for it in map(json.loads, lines) if it["type"] == "test"}


@functools.cache
def require_pass(binary: Binary, test: Tests, seconds: int) -> None:
    outcome = run(binary, test, "", seconds)
    if outcome.status != 0:
        raise MutantError(f"`{test}` does not pass within {seconds} s without a mutant\n{outcome.output[-2000:]}")


def run(binary: Binary, test: Tests, mutant: str, seconds: int) -> Outcome:
    """Runs one test. Afterwards it ends the processes and removes the files that the test left behind."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("SYNOD_")}
    environment.update(it.partition("=")[::2] for it in test.environment)
    command = [str(binary.path), "--include-ignored", "--exact", test.prefix]
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch, tempfile.TemporaryFile() as log:
        environment |= {VARIABLE: mutant, "RUST_BACKTRACE": "0", "TMPDIR": scratch}
        # Shrinking takes long, and a saved case would change the runs of later mutants.
        environment |= {"PROPTEST_MAX_SHRINK_ITERS": "0", "PROPTEST_DISABLE_FAILURE_PERSISTENCE": "1"}
        process = subprocess.Popen(
            command, cwd=binary.folder, env=environment, stdout=log, stderr=log, start_new_session=True
        )
        try:
            status: int | None = process.wait(seconds)
        except subprocess.TimeoutExpired:
            status = None
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        log.seek(0)
        return Outcome(status, log.read().decode(errors="replace"))
