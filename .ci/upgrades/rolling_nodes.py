#!/usr/bin/env -S python3 -B
"""Upgrades three nodes from the last release, takes them back, upgrades them again and finishes that, while clients write.

    .ci/upgrades/rolling_nodes.py OLD NEW        two builds of `synod`
    .ci/run upgrade_e6ac6ae6   builds both

After each round every node must hold every acknowledged write, in the first map and in a group.
Logs are kept short, so that each node that returns gets a snapshot.
"""

import base64
import itertools
import json
import sys
import threading
import time
import urllib.parse
from pathlib import Path

from lib.sandbox import TIMEOUT_SECONDS, Sandbox, request, sandbox

NAMES = ["node-1", "node-2", "node-3"]
MAPS = ["", "/groups/orders"]
CAUGHT_UP = f"{MAPS[1]}/kv?limit=1&consistency=follower"
SNAPSHOT_ENTRIES = 200
GOT_SNAPSHOT = "the state was replaced by a snapshot"
NOTE = "wait for `synod upgrade finish`: "


def demand(box: Sandbox, line: str, body: bytes = b"", at: str = NAMES[0]) -> None:
    try:
        box.until(f"{line} at {at}", lambda: request(box.http(at), line, body)[0] in (200, 201))
    except AssertionError as failure:
        sys.exit(f"{failure}, which answers {request(box.http(at), line, body)}")


def get(box: Sandbox, path: str, at: str = NAMES[0]) -> tuple[int, bytes]:
    return request(box.http(at), f"GET {path}")[:2]


def local_rows(box: Sandbox, name: str, store: str, prefix: str) -> dict[str, bytes]:
    """The rows that this node holds itself."""
    rows: dict[str, bytes] = {}
    query = {"prefix": prefix, "consistency": "stale"}
    while True:
        status, body, _ = request(box.http(name), f"GET {store}/kv?{urllib.parse.urlencode(query)}")
        if status != 200 or not (page := json.loads(body)):
            return rows
        rows.update((row["key"], base64.b64decode(row["value"])) for row in page)
        query["after"] = page[-1]["key"]


class Writer(threading.Thread):
    """Creates one key after the other. It repeats a write at the next node until one acknowledges it."""

    def __init__(self, box: Sandbox, store: str, number: int) -> None:
        super().__init__(daemon=True)
        self.box, self.store, self.prefix = box, store, f"writer-{number}/"
        self.written, self.longest_wait = 0, 0.0
        self.fault: str | None = None

    def run(self) -> None:
        nodes = itertools.cycle(NAMES)
        while self.fault is None:
            key, begun, status = f"{self.prefix}{self.written}", time.monotonic(), 0
            while status in (0, 503):
                path, headers = f"{self.store}/kv/{key}?expect_absent=true", {"Idempotency-Key": key}
                status, body, _ = request(self.box.http(next(nodes)), f"PUT {path}", key.encode(), headers)
            # A write that took effect twice would get 409.
            if status != 201:
                self.fault = f"{key}: {status} {body!r}"
                return
            self.written += 1
            self.longest_wait = max(self.longest_wait, time.monotonic() - begun)


def await_writes(writers: list[Writer], more: int) -> None:
    for writer, before in [(writer, writer.written) for writer in writers]:
        writer.box.until("writes", lambda: writer.fault or writer.written >= before + more)
        if writer.fault:
            sys.exit(f"FAILED: {writer.fault}")


def roll(box: Sandbox, writers: list[Writer], program: str, words: str) -> None:
    for name in NAMES:
        box.stop(name)
        await_writes(writers, SNAPSHOT_ENTRIES)
        for other, store in itertools.product(box.processes, MAPS):
            demand(box, f"PUT {store}/snapshot", at=other)
        before = box.log(name).count(GOT_SNAPSHOT)
        box.start_node(name, program, "node")
        box.until(f"a snapshot at {name}", lambda: box.log(name).count(GOT_SNAPSHOT) > before)
        demand(box, "GET /readyz", at=name)
        demand(box, f"GET {CAUGHT_UP}", at=name)
        # Each version leads while the others are mixed.
        for store in MAPS:
            demand(box, f"PUT {store}/leader?to={name}", at=name)
        await_writes(writers, SNAPSHOT_ENTRIES // 2)
    for writer, name in itertools.product(writers, NAMES):
        keys = [f"{writer.prefix}{number}" for number in range(writer.written)]
        wanted = {key: key.encode() for key in keys}.items()
        box.until(f"{writer.prefix} at {name}", lambda: wanted <= local_rows(box, name, writer.store, writer.prefix).items())
    written, wait = sum(it.written for it in writers), max(it.longest_wait for it in writers)
    print(f"{words}: every node has all {written} acknowledged writes; longest wait so far {wait:.2f} s", flush=True)


def exchange_backup(box: Sandbox, writer: str, reader: str, name: str) -> None:
    box.run([writer, "backup", name, "--all", "--addr", box.http(NAMES[0])])
    box.run([reader, "backup", name, "--check"])


def says(box: Sandbox, synod: str, command: str, code: int, text: str = "") -> bool:
    address = ",".join(box.http(name) for name in NAMES[:2])
    done = box.attempt([synod, *command.split(), "--addr", address])
    return done.returncode == code and text in done.stdout + done.stderr


def finish_with_same_formats(box: Sandbox, writers: list[Writer], old: str, new: str) -> None:
    """Nothing waits for the finish, so the release has to work after it too."""
    box.run([new, "upgrade", "finish", "--addr", box.http(NAMES[0])])
    roll(box, writers, old, "finished without new formats, and taken back")


def finish_with_new_formats(box: Sandbox, writers: list[Writer], old: str, new: str) -> None:
    last = NAMES[-1]
    box.stop(last)
    box.start_node(last, old, "node")
    demand(box, "GET /readyz", at=last)
    box.until("the refusal to finish", lambda: says(box, new, "upgrade finish", 1, f"{last} runs an earlier version"))
    box.stop(last)
    box.start_node(last, new, "node")
    directory = box.folder / last
    level = directory / "stopped"
    earlier = level.read_bytes()
    box.until("the finish", lambda: says(box, new, "upgrade finish", 0, "is finished"))
    box.until("a status without the note", lambda: says(box, new, "status", 0) and not says(box, new, "status", 0, NOTE))
    box.until("the level on the disk", lambda: level.read_bytes() != earlier)
    box.stop(last)
    box.start_node(last, old, "node")
    if box.processes[last].wait(TIMEOUT_SECONDS) == 0 or "it has format level" not in box.log(last):
        sys.exit("FAILED: the release did not refuse a finished directory")
    directory.rename(box.folder / "aside")
    box.start_node(last, old, "node")
    box.until("the refusal of an old node", lambda: says(box, new, "status", 1, f"{last} runs a version of synod that is too old"))
    box.until("the reason at the old node", lambda: "too old" in box.log(last))
    box.stop(last)
    await_writes(writers, 10)
    print("the upgrade is finished, and the release is refused")


def upgrade(box: Sandbox, old: str, new: str) -> None:
    for name in NAMES:
        box.start_node(name, old, "node")
    demand(box, f"PUT {MAPS[1]}")
    for name in NAMES:
        demand(box, f"GET {CAUGHT_UP}", at=name)
    writers = [Writer(box, store, number) for number, store in enumerate(2 * MAPS)]
    for writer in writers:
        writer.start()
    await_writes(writers, SNAPSHOT_ENTRIES)
    exchange_backup(box, old, new, "old.backup")

    register = "/registers/default/limit"
    roll(box, writers, new, "upgraded")
    demand(box, f"PUT {register}", b"500")
    exchange_backup(box, new, old, "new.backup")
    roll(box, writers, old, "taken back")
    roll(box, writers, new, "upgraded again")
    box.until("the register", lambda: get(box, register) == (200, b"500"))
    box.until("a healthy cluster", lambda: box.attempt([new, "nodes", "--addr", box.http(NAMES[0])]).returncode == 0)
    print("the register has its value, and all nodes are up")
    box.until("a status without problems", lambda: says(box, new, "status", 0))
    status = box.attempt([new, "status", "--addr", box.http(NAMES[0])])
    finish = finish_with_new_formats if NOTE in status.stdout + status.stderr else finish_with_same_formats
    finish(box, writers, old, new)


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    old, new = (str(Path(program).resolve(strict=True)) for program in sys.argv[1:])
    with sandbox() as box:
        box.configure(old, NAMES, f"raft = {{ snapshot_entries = {SNAPSHOT_ENTRIES}, keep_entries = 10 }}")
        upgrade(box, old, new)


main()
