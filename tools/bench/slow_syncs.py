"""Makes each sync of a process take longer, as on a disk without a protected cache. It preloads a small library, and needs `cc`."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

LIBRARY = "slow_syncs.so"
SOURCE = """
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) { usleep(DELAY_US); return syscall(SYS_fdatasync, file); }
int fsync(int file) { usleep(DELAY_US); return syscall(SYS_fsync, file); }
"""


@contextmanager
def slow_syncs(delay_ms: float) -> Iterator[dict[str, str]]:
    """Gives the variables for the environment of the servers. There are none without a delay."""
    if not delay_ms:
        yield {}
        return
    with TemporaryDirectory() as folder:
        # PostgreSQL runs as another user.
        Path(folder).chmod(0o755)
        library = Path(folder, LIBRARY)
        command = ["cc", "-O2", "-shared", "-fPIC", f"-DDELAY_US={round(delay_ms * 1000)}", "-o", str(library), "-xc", "-"]
        subprocess.run(command, input=SOURCE, text=True, check=True)
        yield {"LD_PRELOAD": str(library)}


def check_preloaded(pid: int, env: dict[str, str]) -> None:
    """The loader only warns if it cannot load a library, and the run would then measure quick syncs."""
    is_loaded = LIBRARY in Path(f"/proc/{pid}/maps").read_text()
    assert is_loaded == ("LD_PRELOAD" in env), f"process {pid} has {'loaded' if is_loaded else 'not loaded'} {LIBRARY}"
