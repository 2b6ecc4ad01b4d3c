"""Finds a test that fails with a mutant and passes without it."""

import contextlib
import functools
import os
import re
import signal
import subprocess
import tempfile
from dataclasses import dataclass, replace

from build import Binary
from patches import Mutant, MutantError, Tests
from switches import VARIABLE

TIMEOUT_SECONDS = 300
LONG_TIMEOUT_SECONDS = 1800


@dataclass(frozen=True)
class Catch:
    """The test that failed, and a note such as its seed."""

    test: Tests
    note: str


@dataclass(frozen=True)
class Outcome:
    """The result of one test. The exit status is `None` if the test ran out of time."""

    status: int | None
    output: str


def find_catch(mutant: Mutant, binaries: dict[str, Binary]) -> Catch | None:
    """Stops at the first failure. Tests whose names share more words with the mutant run first."""
    subject = words(f"{mutant.name} {mutant.rule} {mutant.file}")
    tests = [test for it in mutant.tests for test in select(binaries[it.target], it)]
    for test in sorted(tests, key=lambda it: (it.is_long, -len(subject & words(it.prefix)))):
        binary = binaries[test.target]
        seconds = LONG_TIMEOUT_SECONDS if test.is_long else TIMEOUT_SECONDS
        outcome = run(binary, test, mutant.name, seconds)
        if outcome.status is None:
            # The margin tells a test that hangs from one that is slow.
            require_pass(binary, test, seconds // 4)
            return Catch(test, "out of time")
        if outcome.status != 0:
            seed = re.findall(r"SYNOD_SEEDS=\d+\.\.\d+", outcome.output)[-1:] if test.is_long else []
            require_pass(binary, replace(test, environment=(*test.environment, *seed)), seconds)
            return Catch(test, "".join(seed))
    return None


def words(text: str) -> set[str]:
    return {word[:5] for word in re.findall("[a-z]{4,}", text.lower())}


def select(binary: Binary, tests: Tests) -> list[Tests]:
    """Each test by its full name. Only its full name selects an ignored test."""
    if tests.prefix in names(binary):
        return [tests]
    found = sorted(name for name in names(binary) - names(binary, "--ignored") if name.startswith(tests.prefix))
    if not found:
        raise MutantError(f"`{tests}` selects no test")
    return [replace(tests, prefix=name) for name in found]


@functools.cache
def names(binary: Binary, *flags: str) -> set[str]:
    listing = subprocess.check_output([binary.path, "--list", *flags], encoding="utf-8")
    return set(re.findall(r"(?m)^(\S+): test$", listing))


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
