#!/usr/bin/env -S python3 -B
"""Three nodes import a real file, while their leader gets `kill -9` twice and returns by the command that the demo prints.

Afterwards each node has every row byte for byte, and a second import changes nothing. A follower returns all rows, both to
`synod kv verify` and to this script. Only the simulator tests lost writes of the disk.
"""

import argparse
import base64
import itertools
import json
import os
import re
import signal
import urllib.parse
from collections.abc import Callable
from pathlib import Path
from typing import Any

from lib.sandbox import HOST, Sandbox, T, consecutive_ports, given_or_built, request, sandbox

# The demo then stops by itself, whatever happens to this script.
LIFETIME_SECONDS = 870


class Demo:
    def __init__(self, box: Sandbox, synod: str) -> None:
        ports = consecutive_ports(3)
        self.box, self.synod, self.addresses = box, synod, [f"{HOST}:{port}" for port in ports]
        box.start_parent("demo", [synod, "demo", "--nodes=3", f"--dir={box.folder}/data", f"--port={ports[0]}", f"--for={LIFETIME_SECONDS}"])
        for address in self.addresses:
            self.await_ready(address)
        self.leader()

    def within(self, seconds: int, what: str, check: Callable[[], T | None]) -> T:
        """Polls often, because an import takes only seconds."""
        return self.box.until(what, check, seconds, 0.05)

    def await_ready(self, address: str) -> None:
        self.within(60, f"the node at {address}", lambda: request(address, "GET /readyz")[0] == 200)

    def await_row(self, row: bytes) -> None:
        line = f"GET /kv/{urllib.parse.quote(key_of(row))}?consistency=stale"
        self.within(300, line, lambda: any(request(it, line)[0] == 200 for it in self.addresses))

    def leader(self, other_than: str = "") -> str:
        """The address of the node that leads in the highest term."""

        def leaders() -> list[tuple[int, str]]:
            statuses = {it: get(it, "/status") for it in self.addresses if it != other_than}
            return [(it["term"], address) for address, it in statuses.items() if it and it["role"] == "leader"]

        return max(self.within(30, "a leader", leaders))[1]

    def kill_and_restart_leader(self) -> None:
        dead = self.leader()
        status, importer = get(dead, "/status"), self.box.processes["import"]
        name = status["node"]
        assert importer.poll() is None, "the import was over before the leader died: take more rows"
        if name in self.box.processes:
            self.box.kill(name)
        else:
            os.kill(status["pid"], signal.SIGKILL)
        print(f"killed the leader {name} at {dead}, and {self.leader(other_than=dead)} leads", flush=True)
        # The import would be over before the node is back.
        importer.send_signal(signal.SIGSTOP)
        pattern = rf"(\S+ node --config .*{name}.*)\n"
        command = self.within(30, f"the command that restarts {name}", lambda: re.findall(pattern, self.box.log("demo")))[-1]
        self.box.start(name, ["bash", "-c", f"exec {command}"])
        self.await_ready(dead)
        print(f"{name} is back by: {command}", flush=True)
        importer.send_signal(signal.SIGCONT)

    def start_kv(self, verb: str, *addresses: str) -> None:
        self.box.start_job(verb, [self.synod, "kv", "--addr", ",".join(addresses), verb, "rows.txt", "--delimiter", ";"])

    def await_kv(self, verb: str, seconds: int) -> None:
        self.box.wait(verb, seconds)
        print(f"{verb}: {self.box.log(verb).splitlines()[-1]}", flush=True)


def key_of(row: bytes) -> str:
    return row.partition(b";")[0].decode()


def get(address: str, path: str) -> Any:
    status, body, _ = request(address, f"GET {path}")
    return json.loads(body) if status == 200 else None


def dump(address: str, consistency: str) -> list[tuple[str, str, int]]:
    """Key, value in Base64 and index of each row. Empty if a request fails."""
    rows: list[tuple[str, str, int]] = []
    query = {"prefix": "", "limit": "1000", "consistency": consistency}
    while page := get(address, f"/kv?{urllib.parse.urlencode(query)}"):
        rows += ((it["key"], it["value"], it["index"]) for it in page)
        query["after"] = page[-1]["key"]
    return [] if page is None else rows


def check(demo: Demo, rows: list[bytes]) -> None:
    expected = sorted((key_of(row), base64.b64encode(row).decode()) for row in rows)

    def holds_file(address: str, consistency: str) -> bool:
        return sorted(it[:2] for it in dump(address, consistency)) == expected

    demo.start_kv("import", *demo.addresses)
    for part in 4, 2:
        demo.await_row(rows[len(rows) // part - 1])
        demo.kill_and_restart_leader()
    demo.await_kv("import", 600)

    leader = demo.leader()
    follower = next(it for it in demo.addresses if it != leader)
    demo.start_kv("verify", follower)
    demo.await_kv("verify", 300)
    assert holds_file(follower, "linearizable"), f"the rows of {follower} differ from the file"
    for address in demo.addresses:
        demo.within(60, f"every row in the copy of {address}", lambda: holds_file(address, "stale"))

    before = dump(leader, "linearizable")
    assert before, f"{leader} does not list its rows"
    demo.start_kv("import", *demo.addresses)
    demo.await_kv("import", 600)
    assert dump(leader, "linearizable") == before, "the second import changed a value or an index"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=150_000, help="A shorter file is repeated with other keys. Default %(default)s.")
    parser.add_argument("--binary", help="The command `synod`. Default: a new release build.")
    parser.add_argument("--file", type=Path, default="/usr/share/unicode/UnicodeData.txt", help="Lines `key;…`. Default %(default)s.")
    options = parser.parse_args()
    if not options.file.is_file() or not (lines := options.file.read_bytes().splitlines()):
        parser.error(f"{options.file} is missing or empty: install the package unicode-data, or give --file")
    if options.rows < 1000:
        parser.error(f"{options.rows} rows are too few to kill a leader twice: take 1000 or more")
    copies = (b"%d-%s" % (copy, line) for copy in itertools.count(1) for line in lines)
    rows = list(itertools.islice(itertools.chain(lines, copies), options.rows))
    with sandbox() as box:
        (box.folder / "rows.txt").write_bytes(b"\n".join(rows) + b"\n")
        check(Demo(box, given_or_built(options.binary)), rows)
        box.stop("demo", 30)
    print(f"passed: {len(rows)} rows, two leaders killed, 3 nodes agree with the file and with each other")


main()
