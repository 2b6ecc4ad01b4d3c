#!/usr/bin/env python3
"""Follows the pages of docs/start as a reader would, outside the checkout, and compares the result with samples/tutorial.

    .ci/checks/tutorial_pages.py --whole              runs each command as it stands, the optimised build too
    .ci/checks/tutorial_pages.py --no-install SYNOD   the same, but `cargo install` only links the debug build, and the built command SYNOD
    .ci/checks/tutorial_pages.py --shared SYNOD       also takes the libraries of `cargo build -p hello` from CARGO_TARGET_DIR (default: target)
    .ci/checks/tutorial_pages.py --write              only writes the pages' code to samples/tutorial/src

The sentence before a block of code says where it goes (see EDIT). Blocks of `sh` must succeed. Blocks of `console` must also
print what they show, in which … stands for any text. The project may compile synod only once for each profile.
The pages name fixed ports, so they get a network and processes of their own. Run `cargo fetch` first.
That network has no registry, so the project gets our lock file. `.ci/checks/outside_build.sh` builds a program that resolves its own versions.
"""

import enum
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
SAMPLE = ROOT / "samples/tutorial"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
EDIT = re.compile(r"(Write|Append to|Add at the end of `(.+)` in) `(\S+)`:$")
RETRY_SECONDS = 120
# Gives foreign packages the features that they have in the README's program.
SHARED_FEATURES = """[dependencies.synod-features]
path = "../tools/features"
"""


class Mode(enum.StrEnum):
    WHOLE = "--whole"
    NO_INSTALL = "--no-install"
    SHARED = "--shared"


class Block(NamedTuple):
    prose: str
    language: str
    text: str


def blocks(page: str = "first-entity.md") -> Iterator[Block]:
    """The blocks of this page and the next ones, each with the prose before it."""
    print(f"==== {page}", flush=True)
    text = (ROOT / "docs/start" / page).read_text()
    for prose, language, code in re.findall(r"(.*?)^```(\w*)\n(.*?)^```$", text, re.S | re.M):
        yield Block(prose.strip(), language, code)
    if following := re.search(r"^Next: .*\((.+)\)", text, re.M):
        yield from blocks(following[1])


def edit(project: Path, block: Block) -> None:
    instruction = EDIT.search(block.prose)
    if not instruction:
        sys.exit(f"the page does not say where this goes:\n{block.text}")
    verb, item, name = instruction.groups()
    file = project / name
    file.parent.mkdir(exist_ok=True)
    old = "" if verb == "Write" else file.read_text()
    at = old.index("\n}\n", old.index(f"\n{item}")) + 1 if item else len(old)
    is_new_item = old and block.language == "rust" and not block.text.lstrip().startswith(".")
    is_new_table = old and block.language == "toml" and block.text.startswith("[")
    file.write_text(old[:at] + ("\n" if is_new_item or is_new_table else "") + block.text + old[at:])


def share_build(work: Path) -> None:
    """Makes `work` a workspace of the project and of links to our crates. Cargo then finds those compiled."""
    manifest = work / "bank/Cargo.toml"
    text = manifest.read_text().replace(SHARED_FEATURES, "").replace('path = "../synod/', 'path = "../')
    manifest.write_text(SHARED_FEATURES + text)
    if (work / "Cargo.toml").exists():
        return
    for name in ["protocols", "runtime", "samples", "tools", "transport"]:
        (work / name).symlink_to(ROOT / name)
    shutil.copy(ROOT / "Cargo.lock", work)
    (work / "Cargo.toml").write_text((ROOT / "Cargo.toml").read_text().replace("members = [", 'members = ["bank", ', 1))


def matches(shown: str, output: str) -> bool:
    return bool(re.fullmatch(".*".join(map(re.escape, shown.strip().split("…"))), output.strip(), re.S))


class Terminals:
    """The reader's two terminals: one for `cargo dev`, and a shell for all other commands."""

    def __init__(self, work: Path, mode: Mode) -> None:
        self.work = work
        self.mode = mode
        self.target = TARGET if mode == Mode.SHARED else work / "bank/target"
        self.shell = subprocess.Popen(["bash", "-e"], cwd=work, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.program: subprocess.Popen[bytes] | None = None
        self.pids: dict[str, str] = {}

    def follow(self, block: Block) -> None:
        if "Ctrl-C" in block.prose:
            self.stop()
        if block.language == "sh":
            self.enter(block.text.strip(), "…")
        elif block.language == "console":
            for command, shown in re.findall(r"^\$ ((?:.*\\\n)*.*)\n((?:[^$].*\n)*)", block.text, re.M):
                self.enter(command, shown)
        else:
            edit(self.work / "bank", block)
            if self.mode == Mode.SHARED and block.language == "toml":
                share_build(self.work)
            elif not (self.work / "bank/Cargo.lock").exists():
                shutil.copy(ROOT / "Cargo.lock", self.work / "bank")

    def enter(self, command: str, shown: str) -> None:
        print(f"$ {command}", flush=True)
        if command.startswith("cargo run"):
            sys.exit("this would compile synod a second time: write `cargo dev`")
        if command.startswith("cargo dev") and command != "cargo dev -- check":
            output = self.start(command)
            self.pids = dict(zip(re.findall(r"pid (\d+)", shown), re.findall(r"pid (\d+)", output)))
            shown = re.sub(r"(?<=pid )\d+", "…", shown)
        elif command.startswith("cargo install") and self.mode != Mode.WHOLE:
            output = self.install(command)
        elif command.startswith("kill"):
            output = self.run(re.sub(r"(?<= )\d+", lambda pid: self.pids[pid[0]], command))
        elif command.startswith(("curl", "synod nodes", "bank patch", "grep")):
            output = self.request(command, shown)
        else:
            output = self.run(command)
        print(output, flush=True)
        if not matches(shown, output):
            sys.exit(f"but the page shows:\n{shown}")

    def run(self, command: str) -> str:
        assert self.shell.stdin and self.shell.stdout
        print(f"{{ {command}\n}} </dev/null; printf '\\0'", file=self.shell.stdin, flush=True)
        output = ""
        while (character := self.shell.stdout.read(1)) != "\0":
            if not character:
                sys.exit(f"{output}\nthe command failed")
            output += character
        return output

    def request(self, command: str, shown: str) -> str:
        """Repeats a request while nodes start or messages travel. All requests of the pages are idempotent."""
        deadline = time.monotonic() + RETRY_SECONDS
        while True:
            output = self.run(f"{command} || true")
            # A signal that had the outcome "unknown" may have ended its workflow, so that the next one is too late.
            has_failed = '"error"' in output and '"error"' not in shown and "too late" not in output
            if (matches(shown, output) and not has_failed) or time.monotonic() > deadline:
                return output
            print(f"again, after: {output}", flush=True)
            time.sleep(1)

    def install(self, commands: str) -> str:
        programs = {self.work / "bank": ("bank", self.target / "debug/bank"), ROOT / "runtime/cli": ("synod", self.work / "built-synod")}
        for path in re.findall(r"--path (\S+)", commands):
            name, program = programs[(self.work / "bank" / path).resolve()]
            (self.work / "bin" / name).symlink_to(program)
        return ""

    def start(self, command: str) -> str:
        self.stop()
        file = self.work / "output"
        with file.open("w") as output:
            self.program = subprocess.Popen(command.split(), cwd=self.work / "bank", stdout=output)
        while "/ui\n" not in file.read_text():
            if self.program.poll() is not None:
                sys.exit(f"{file.read_text()}\nthe program ended before it was ready")
            time.sleep(0.2)
        return file.read_text()

    def stop(self) -> None:
        if self.program:
            self.program.send_signal(signal.SIGINT)
            if self.program.wait() != 0:
                sys.exit("the program failed at Ctrl-C")
        self.program = None


def follow_pages(work: Path, mode: Mode) -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    (work / "synod").symlink_to(ROOT)
    (work / "bin").mkdir()
    (work / ".curlrc").write_text("silent\nshow-error\n")
    os.environ.update(PATH=f"{work}/bin:{os.environ['PATH']}", CURL_HOME=str(work), no_proxy="*")
    os.environ.update(CARGO_INSTALL_ROOT=str(work), CARGO_NET_OFFLINE="true")
    if mode == Mode.SHARED:
        os.environ["CARGO_TARGET_DIR"] = str(TARGET)
    else:
        os.environ.pop("CARGO_TARGET_DIR", None)
    terminals = Terminals(work, mode)
    # Nodes in the background would keep the pipe of a failed shell open.
    terminals.run("trap 'kill $(jobs -p) 2>/dev/null' EXIT")
    for block in blocks():
        terminals.follow(block)
    for folder in work.glob("bank/target/*/build"):
        builds = len(list(folder.glob("synod/*/out/libsynod-*.rlib")))
        print(f"builds of synod in target/{folder.parent.name}: {builds}")
        if builds != 1:
            sys.exit("the pages have to compile synod once for each profile")
    manifest = work / "bank/Cargo.toml"
    text = manifest.read_text().replace(SHARED_FEATURES, "")
    manifest.write_text(re.sub(r'"\.\./(synod/)?', '"../../', text) + "\n[workspace]\n")
    for name in [".cargo", "Cargo.toml", "src"]:
        if subprocess.run(["diff", "-ru", SAMPLE / name, work / "bank" / name]).returncode != 0:
            sys.exit("samples/tutorial differs from the pages; `.ci/checks/tutorial_pages.py --write` updates its src")
    print("the steps of the tutorial work")


def run_isolated(mode: str, synod: str | None = None) -> int:
    user = [] if os.geteuid() == 0 else ["--map-root-user"]
    with tempfile.TemporaryDirectory(prefix="synod-tutorial.") as work:
        if synod:
            Path(work, "built-synod").symlink_to(Path(synod).resolve())
        unshare = ["unshare", *user, "--net", "--pid", "--fork", "--kill-child"]
        status = subprocess.run([*unshare, sys.executable, __file__, mode, work]).returncode
        if status != 0:
            for log in sorted([*Path(work, "bank").glob("**/node-?/log*"), *Path(work, "bank").glob("node-?.log")]):
                print(f"==== {log}", *log.read_text().splitlines()[-10:], sep="\n")
        return status


def main() -> None:
    match sys.argv[1:]:
        case ["--write"]:
            for block in blocks():
                if block.language in ("rust", "html"):
                    edit(SAMPLE, block)
        case [Mode.WHOLE]:
            sys.exit(run_isolated(Mode.WHOLE))
        case [Mode.NO_INSTALL | Mode.SHARED as mode, synod] if Path(synod).is_file():
            sys.exit(run_isolated(mode, synod))
        case [mode, work] if os.getpid() == 1:
            follow_pages(Path(work).resolve(), Mode(mode))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
