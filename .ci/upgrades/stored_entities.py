#!/usr/bin/env -S python3 -B
"""Starts the stored clusters of a release's ledger with today's build of it, reads everything back, and goes on writing.

    .ci/upgrades/stored_entities.py ARCHIVE SYNOD LEDGER [FOLDER...]    Default both ledgers.

LEDGER is the program `stored_ledger`. Its clusters were ended by `kill -9`, with undecided transactions and running workflows.
Each has a full backup, which is then restored and checked in the same way.

    tables/         12 shards and a budget of 1 MiB: collections, indexes, versions of states, erasures, reminders and cursors
    defaults/       less of the same, with the default shards and budget
    mesh/           one `synod node` with rules of the mesh
    expected.json   for each ledger, steps of requests with their answers, and with those that differ after a restore

The ports are on 127.0.0.1, from 27000 to 27199, and the script waits until they are free.
"""

import itertools
import json
import socket
import sys
import time
from pathlib import Path
from typing import Any

from lib.sandbox import HOST, TIMEOUT_SECONDS, sandbox
from lib.stored_cluster import TIMEOUTS, Cluster, ask, attempts, await_free, expect, read, read_eventually, send, unpack

LEDGERS = ["tables", "defaults"]
LOCK_PORT = 27199
# A key of release 0.2.1 recognises another order of so many messages. With more, that is a conflict.
SEARCHED_MAX = 8
# One transaction across many shards. It ran again and again during the backup.
CHAIN = "POST /app/all " + json.dumps({"pay": [None, [], [[f"chain{n}", 1] for n in range(9)], []]})


def send_or_read_feed(port: int, line: str) -> Any:
    method, path, *body = line.split(" ", 2)
    # The key of this index begins with an enum whose variants are not declared alphabetically.
    line += "&order=any" if path.startswith("/indexes/account/by_mix?") else ""
    return read_feed(port, path, json.loads(body[0])) if method == "FEED" else send(port, line)


def read_feed(port: int, path: str, offsets: list[str]) -> Any:
    items, resets = [], 0
    for shard, offset in enumerate(offsets):
        while (page := send(port, f"GET {path}/{shard}?offset={offset}"))["offset"] != offset:
            items += page["items"]
            resets, offset = resets + bool(page["reset"]), page["offset"]
    return {"resets": resets, "items": sorted(items, key=lambda it: it["id"])}


def with_reversed(answers: dict[str, Any]) -> dict[str, Any]:
    """Adds a retry of each of the oldest payments, whose accounts are in the other order."""
    start, retries = "PUT /app/all ", dict[str, Any]()
    for line, answer in answers.items():
        if line.startswith(start + '{"pay": ["') and isinstance(answer, list) and isinstance(answer[0], list):
            key, accounts, wallets, deals = json.loads(line.removeprefix(start))["pay"]
            if key.startswith("old ") and len(dict(accounts)) == len(accounts) > 1:
                wanted = [answer[0][::-1], *answer[1:]] if len(accounts + wallets + deals) <= SEARCHED_MAX else 422
                retries[start + json.dumps({"pay": [key, accounts[::-1], wallets, deals]})] = wanted
    return answers | retries


def play(ledger: Cluster, number: int, mode: str, answers: dict[str, Any]) -> None:
    """Spreads the requests of a step over the nodes. Only in the mode `soon` may an answer be wrong at first."""
    answers = with_reversed(answers) if mode == "all" else answers
    ports = {line: ledger.http[turn % len(ledger.http)] for turn, line in enumerate(answers, number)}
    compare = read_eventually if mode == "soon" else read
    for port in sorted(set(ports.values())):
        compare(f"step {number} at port {port}", [port], {line: it for line, it in answers.items() if ports[line] == port}, send_or_read_feed)


def write_runs(ledger: Cluster, label: str) -> None:
    """Adds rows to one account, until each node has flushed its shard as two sorted runs or more."""
    folders, numbers = list(ledger.box.folder.glob(f"{ledger.folder}/data-*/snapshots")), itertools.count()
    expect("directories", len(folders), len(ledger.http))
    for _ in attempts("sorted runs"):
        if all(len(list(folder.glob("*.run"))) >= 2 for folder in folders):
            return
        body = json.dumps({"removed": [], "rows": [[[label, next(numbers)], "x" * 30_000] for _ in range(8)]})
        expect("new labels", send(ledger.http[0], f"POST /entities/account/a1/account.Label?timeout_ms=30000 {body}"), None)


def check(ledger: Cluster, synod: str, plan: Any, steps: list[tuple[str, dict[str, Any]]]) -> None:
    first, second, third = ledger.http
    with ledger.running(*TIMEOUTS, LEDGER=ledger.folder):
        for number, step in enumerate(steps):
            play(ledger, number, *step)
        expect("different sums in the chain", len(set(send(first, CHAIN)[1])), 1)
        plan["ids"] += send(second, "POST /entities/account/a0/account.Draw?timeout_ms=30000")
        expect("different unique ids", len(set(plan["ids"])), len(plan["ids"]))
        far = ask(third, "/admin/entities/entity?kind=deal&id=far")["reminders"]
        days = sorted((it["message"]["body"]["note"], round(it["due_in_ms"] / 86_400_000)) for it in far)
        expect("far reminders, with their days", days, [(note, 400) for note in plan["notes"][:-1]])
        # A machine's clock may be behind that of the archive.
        if time.time() > plan["date_s"]:
            read_eventually("reminders with a date", ledger.public, {"/app/deal/dated": [0, plan["notes"], 0]})
        for command in "upgrade finish", "entities purge":
            ledger.box.run([synod, *command.split(), f"--addr={HOST}:{first}", f"--timeout={TIMEOUT_SECONDS}"])
            # The purge merges the first runs with the release's data. The last step reads it below the later ones.
            if ledger.folder == "tables":
                write_runs(ledger, command)
    with ledger.running(*TIMEOUTS, LEDGER=ledger.folder):
        play(ledger, len(steps), *steps[-1])


def try_backup(ledger: Cluster) -> None:
    """Today's ledger reads all of the backup. Its first version cannot read the wallets of the second."""
    command = [ledger.program, "check", "--backup", ledger.backup, "--json"]
    report = json.loads(ledger.box.run(command, LEDGER=ledger.folder))
    parts = sorted({it["part"] for it in report["counts"] if it["tried"]})
    expect("tried parts", parts, ["entities", "keys", "messages", "rows", "workflows"])
    done = ledger.box.attempt(command, LEDGER="old")
    assert done.returncode == 1 and "it has version 2" in done.stdout, done


def main() -> None:
    if len(sys.argv) < 4 or set(sys.argv[4:]) - set(LEDGERS):
        sys.exit(__doc__)
    archive, synod, program = (str(Path(it).resolve(strict=True)) for it in sys.argv[1:4])
    # Two runs on one machine take turns.
    await_free(socket.SOCK_STREAM, [LOCK_PORT])
    with socket.create_server((HOST, LOCK_PORT)), sandbox() as box:
        plans = unpack(box, archive, synod)
        print("mesh")
        mesh, explain = Cluster(box, "mesh", synod), "/mesh/explain?from=web&to=stock&method=GET&path="
        mesh.migrate("node")
        with mesh.running("node"):
            read_eventually("rules", mesh.http, {f"{explain}/items/7": {"rule": "read"}, f"{explain}/admin": {"rule": None}})
        for folder in sys.argv[4:] or LEDGERS:
            plan = plans[LEDGERS.index(folder)]
            print(folder)
            ledger = Cluster(box, folder, program)
            ledger.migrate(LEDGER=folder)
            check(ledger, synod, plan, [(mode, answers) for mode, answers, _ in plan["steps"]])
            print("its backup")
            try_backup(ledger)
            ledger.restore()
            check(ledger, synod, plan, [(mode, answers | restored) for mode, answers, restored in plan["steps"]])


main()
