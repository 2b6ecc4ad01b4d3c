#!/usr/bin/env -S python3 -B
"""Starts the stored cluster of a release's library with today's build of it, reads everything back, and goes on writing.

    .ci/upgrades/stored_library.py ARCHIVE SYNOD LIBRARY [SEGMENTS]

LIBRARY is the program `stored_library`. Its cluster was ended by `kill -9`, with half-done jobs and running workflows.
Its full backup is then restored and checked in the same way. For both, expected.json has a model with these parts:

    shelves               rows in sorted runs, with removals and deleted entities
    volume                books: a renamed kind and collection, old states, partly converted rows, and histories
    member, emails        a unique value, imports, patches and histories
    workflows             strict workflows whose ids were used before
    machines, registers   those that the program declares
    kept                  requests with idempotency keys, and their answers

SEGMENTS has the place of a continuous backup of the same program, and a model for each of three points.
The script restores each point and reads it. One member was erased after the second point, so no point may have it.

The ports are on 127.0.0.1, from 27200 to 27229, and the script waits until they are free.
"""

import json
import re
import socket
import sys
from pathlib import Path
from typing import Any

from lib.sandbox import HOST, TIMEOUT_SECONDS, sandbox
from lib.stored_cluster import TIMEOUTS, Cluster, await_free, expect, read, read_eventually, send, unpack

LOCK_PORT = 27229
ERASED_MEMBER = "m1"
# Each point of the continuous backup has one more of these keys in the map.
POINT_KEYS = ["first", "second", "third"]


def route(name: str, operation: str, method: str = "PUT", **fields: Any) -> str:
    return f"{method} /app/{name} {json.dumps({operation: fields})}"


def message(kind: str, name: str, method: str, **fields: Any) -> str:
    body = json.dumps(fields) if fields else ""
    return f"POST /admin/entities/call?kind={kind}&id={name}&message={kind}.{method}&timeout_ms=30000 {body}"


def states_of(model: Any) -> dict[str, Any]:
    """Requests that read the shelves, the members and the machines, or repeat a kept request, and their answers."""
    answers = dict(model["kept"])
    answers |= {route(name, "query"): it for name, it in model["machines"].items()}
    answers |= {message("member", name, "Read"): it["state"] for name, it in model["member"].items()}
    for name, shelf in model["shelves"].items():
        rows = sorted([int(key), word * 100] for key, word in shelf["words"].items())
        answers[message("shelf", name, "Read")] = [shelf["changes"], rows]
    return answers


def answers_of(model: Any) -> dict[str, Any]:
    """Requests that change nothing, and their answers."""
    owners = {it["state"]["email"]: name for name, it in model["member"].items()}
    answers = {route(email, "owner"): owners.get(email) for email in model["emails"]}
    answers |= states_of(model)
    answers |= {route(name, "register"): it for name, it in model["registers"].items()}
    answers |= {f"GET /workflows/member/m0/{name}": it["status"] for name, it in model["workflows"].items()}
    answers |= {message("book", name, "Read"): [it["state"], it["loans"], it["notes"]] for name, it in model["volume"].items()}
    for kind in "volume", "member":
        for name, entity in model[kind].items():
            answers[f"GET /admin/entities/history?kind={kind}&id={name}"] = {"events": entity["history"]}
            answers[f"GET /admin/entities/rebuild?kind={kind}&id={name}"] = {"last": entity["number"], "differs": False}
    rooms = sorted((it["state"]["room"], name) for name, it in model["volume"].items())
    entries = [{"key": room, "id": name} for room, name in rooms]
    return answers | {"GET /admin/entities/index?kind=book&index=by_room&limit=1000": {"entries": entries}}


class Library:
    """Makes each change both in the cluster and in its model."""

    def __init__(self, cluster: Cluster, model: Any) -> None:
        self.cluster = cluster
        self.model = model
        self.port = cluster.http[0]

    def do(self, line: str, wanted: Any = None) -> None:
        expect(f"{line:.200}", send(self.port, line), wanted)

    def run(self, *command: str) -> str:
        return self.cluster.box.run([*command, f"--addr={HOST}:{self.port}", f"--timeout={TIMEOUT_SECONDS}"])

    def read_all(self) -> None:
        read("the model", self.cluster.http, answers_of(self.model), send)
        # `read` would take a withdrawn title for a field of a later version.
        for name, machine in self.model["machines"].items():
            expect(f"titles of {name}", sorted(send(self.port, route(name, "query"))["titles"]), sorted(machine["titles"]))

    def record(self, kind: str, name: str, method: str, event: Any) -> Any:
        """Adds an event to an entity's history, and returns its state."""
        entity = self.model[kind][name]
        entity["number"] += 1
        entity["history"].append({"number": entity["number"], "message": f"{kind}.{method}", "caller": None, "event": event})
        return entity["state"]

    def end_jobs(self) -> None:
        """Each job visits each of its entities once. A member without an email refuses the fee."""
        paying = [name for name, it in self.model["member"].items() if it["state"]["email"]]
        for name in paying:
            self.record("member", name, "Charge", {"Charged": {"cents": 7}})["cents"] += 7
        self.await_job("fees", cents=7, visited=len(paying), total=len(self.model["member"]))
        cellar = [name for name in self.model["volume"] if name.startswith("cellar")]
        for name in cellar:
            self.record("volume", name, "Mend", {"Mended": {"cents": 11}})["cents"] += 11
        self.await_job("cellar", cents=11, visited=len(cellar), total=len(cellar))

    def await_job(self, job: str, cents: int, visited: int, total: int) -> None:
        progress = {"state": "Finished", "total": total, "visited": visited, "skipped": 0, "failed": total - visited}
        read_eventually(job, [self.port], {route(job, "progress"): progress}, send)
        self.model["kept"][route(job, "start", cents=cents)] = progress

    def end_workflow(self, name: str, workflow: Any) -> None:
        """A call that had begun keeps its key. No call gets a key of an earlier workflow with this id."""
        path = f"/workflows/member/m0/{name}"
        if name.startswith("cancelled"):
            self.do(f"DELETE {path}", {})
            workflow["status"] = {"state": "failed", "failure": {"cancelled": True}}
            read_eventually(name, [self.port], {f"GET {path}": workflow["status"]}, send)
            return
        has_expired = name.startswith("expired")
        if has_expired:
            self.do(f"PUT {path}?workflow=member.Borrow {json.dumps({'title': workflow['title']})}", {})
        self.do(f'POST {path}?signal=arrived "desk"', {})
        read_eventually(name, [self.port], {f"GET {path}": {"state": "done"}}, send)
        workflow["status"] = send(self.port, f"GET {path}")
        title, desk, *keys = workflow["status"]["result"]
        expect(f"argument and signal of {name}", [title, desk], [workflow["title"], "desk"])
        expect(f"repeated keys of {name}", set(keys) & set(workflow["used"]), set())
        if not has_expired:
            expect(f"the first key of {name}", keys[0], workflow["key"])

    def write_members(self) -> None:
        for taken in "first-9@é.example", "imported-flushed@example.org", "patched-logged@example.org":
            self.do(route("m8", "claim", "POST", email=taken), 409)
        released = "first-1@é.example"
        self.do(route("m8", "claim", "POST", email=released))
        self.record("member", "m8", "Address", {"Addressed": {"email": released}})["email"] = released
        change = {"email": "patched-today@example.org", "cents": 5}
        patch = [self.cluster.program, "patch", "member", "m6", json.dumps(change)]
        version = self.run(*patch).split("--write ")[1].split()[0]
        self.run(*patch, "--write", version)
        self.model["emails"].append(change["email"])
        self.model["member"]["m6"]["state"] = change
        self.model["member"]["m6"]["number"] += 1

    def write_declared(self) -> None:
        for name, machine in self.model["machines"].items():
            source, target, *_ = machine["titles"]
            machine["titles"][source]["bought"] -= 3
            machine["titles"][target]["bought"] += 3
            machine["commands"] += 1
            line = route(name, "execute", key="today", change={"Transfer": {"to": target, "from": source, "copies": 3}})
            self.do(line, machine["commands"])
            self.model["kept"][line] = machine["commands"]
        for name, register in self.model["registers"].items():
            version = send(self.port, route(name, "write", "POST", value="today", version=register["version"] or None))
            assert version and version > register["version"], f"{name} was {register}, and a write gave {version}"
            register.update(value="today", version=version)

    def write_shelves(self) -> None:
        """Hides rows of the release's runs, and then writes more than the memory budget, so that new runs lie above them."""
        shelves = self.model["shelves"]
        cleared, deleted, *changed = [name for name, it in shelves.items() if len(it["words"]) > 100][:10]
        self.do(message("shelf", cleared, "Clear"))
        shelves[cleared]["words"] = {}
        self.do(message("shelf", deleted, "Remove"))
        shelves[deleted] = {"changes": 0, "words": {}}
        for name in changed:
            removed = list(shelves[name]["words"])[:10]
            words = {key: f"today {key} " for key in range(200, 340)}
            self.do(message("shelf", name, "Change", removed=list(map(int, removed)), words=list(words.items())))
            for key in removed:
                del shelves[name]["words"][key]
            shelves[name]["words"] |= {str(key): word for key, word in words.items()}
            shelves[name]["changes"] += 1


def check(cluster: Cluster, synod: str, model: Any) -> None:
    library = Library(cluster, model)
    with cluster.running(*TIMEOUTS):
        schemas = send(library.port, "GET /admin/entities/schemas")["kinds"]["volume"]["schemas"]
        expect("schemas of books that have `Mended`", ["Mended" in it for it in schemas[:2]], [False, True])
        library.end_jobs()
        library.read_all()
        for name, workflow in model["workflows"].items():
            library.end_workflow(name, workflow)
        library.write_members()
        library.write_declared()
        library.write_shelves()
        library.run(synod, "upgrade", "finish")
    with cluster.running(*TIMEOUTS):
        library.read_all()
        library.do("GET /admin/workflows", {"workflows": []})


def check_schemas(cluster: Cluster) -> None:
    """The backup's schemas accept today's build, and refuse a version with a new field that has no default."""
    command = [cluster.program, "check", "--backup", cluster.backup]
    cluster.box.run(command)
    done = cluster.box.attempt(command, LIBRARY="careless")
    assert done.returncode == 1 and re.search("misreads +shelf/state/floor", done.stdout), done


def check_points(cluster: Cluster, archive: str) -> None:
    cluster.box.run(["tar", "-xJf", archive])
    cluster.backup = "place"
    for moment, model in json.loads((cluster.box.folder / "expected.json").read_text()).items():
        print(f"the point {moment}")
        cluster.restore("--at", moment, "--accept-loss")
        model["member"][ERASED_MEMBER]["state"] = {"email": None, "cents": 0}
        with cluster.running(*TIMEOUTS):
            read("the model", cluster.http, states_of(model), send)
            read("the map", cluster.http, {f"/kv/{key}": model["map"].get(key, 404) for key in POINT_KEYS})


def main() -> None:
    if len(sys.argv) not in (4, 5):
        sys.exit(__doc__)
    archive, synod, program, *segments = (str(Path(it).resolve(strict=True)) for it in sys.argv[1:])
    # Two runs on one machine take turns.
    await_free(socket.SOCK_STREAM, [LOCK_PORT])
    with socket.create_server((HOST, LOCK_PORT)), sandbox() as box:
        models = unpack(box, archive, synod)
        cluster = Cluster(box, "library", program)
        print("the directories")
        # Only the last release has segments, and its directories open as they are.
        if not segments:
            cluster.migrate()
        check(cluster, synod, models["the directories"])
        print("the backup")
        check_schemas(cluster)
        cluster.restore()
        check(cluster, synod, models["the backup"])
        if segments:
            check_points(cluster, segments[0])


main()
