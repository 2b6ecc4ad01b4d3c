"""Counts the wake-ups, system calls and allocations of processes. Unlike times, these counts hardly change with other load on the machine.

System calls and allocations need `perf`, `objdump` and the right to trace, which root has.
"""

import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

SYSTEM_CALLS = "raw_syscalls:sys_enter"
# The functions through which Rust allocates with mimalloc.
ALLOCATORS = [f"mi_{name}" for name in ("wmalloc_small", "wzalloc_small", "malloc", "zalloc", "malloc_aligned", "zalloc_aligned")]


@dataclass
class Count:
    """It has its value once the block of `counting` has ended."""

    value: int = 0


def wake_ups(pids: list[int]) -> int:
    """How often the present threads of these processes have gone to sleep, and so have been woken."""
    total = 0
    for pid in pids:
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):
                total += int(re.findall(r"(?m)^voluntary_ctxt_switches:\s+(\d+)", (thread / "status").read_text())[0])
    return total


@contextmanager
def counting(pids: list[int], event: str) -> Iterator[Count]:
    """Counts an event of perf in these processes during the block. Each event costs time, which makes a node's batches smaller."""
    # perf starts its command once it counts, and ends with it.
    command = ["perf", "stat", "-x,", "-e", event, "-p", ",".join(map(str, pids)), "--", "sh", "-c", "echo; read end"]
    count = Count()
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as perf:
        assert perf.stdout and perf.stdout.readline(), f"perf cannot count {event}: {perf.communicate()[1]}"
        try:
            yield count
        finally:
            report = perf.communicate("\n")[1]
    count.value = sum(map(int, re.findall(r"(?m)^(\d+),", report)))
    assert count.value, f"perf has counted no {event}: {report}"


@contextmanager
def allocation_probes(program: str) -> Iterator[str]:
    """Gives an event for the allocations of a program with mimalloc, and removes its probes afterwards."""
    group = f"synod_bench_{os.getpid()}"
    probes = [f"--add={group}:{name}={file_offset(program, name)}" for name in ALLOCATORS]
    subprocess.run(["perf", "probe", "--quiet", "--exec", program, *probes], check=True)
    try:
        yield f"{group}:*"
    finally:
        subprocess.run(["perf", "probe", "--quiet", f"--del={group}:*"], check=True)


def file_offset(program: str, function: str) -> str:
    """Where a function begins. From its name, some versions of perf compute a wrong place in programs that LLD has linked."""
    listing = subprocess.check_output(["objdump", "--file-offsets", f"--disassemble={function}", program], text=True)
    found = re.search(rf"<{function}> \(File Offset: (\w+)\):", listing)
    assert found, f"{program} has no function {function}: it needs mimalloc and its symbols"
    return found[1]
