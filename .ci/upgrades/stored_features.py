#!/usr/bin/env -S python3 -B
"""Starts two stored clusters of a release with today's programs, and reads everything back at every node.

    .ci/upgrades/stored_features.py ARCHIVE SYNOD SHOP

Both clusters were ended by `kill -9`. Each has a full backup, which is then restored and read in the same way.

    nodes/          four `synod node`: stores of each level with siblings, tombstones and hints, documents with versions,
                    instances, routes of the gateway, and a Byzantine group in its second epoch
    shop/           three nodes of the shop: entities, lists of orders, and checkouts that wait for the payment provider
    expected.json   the answers

The ports are part of the stored data. They are on 127.0.0.1, from 24200 to 24390, and the script waits until they are free.
"""

import base64
import json
import socket
import sys
from pathlib import Path
from typing import Any

from lib.sandbox import Handler, sandbox, serve
from lib.stored_cluster import Cluster, ask, attempts, await_free, expect, is_ready, read, read_eventually, request, unpack

UPSTREAM_PORT = 24390


class Upstream(Handler):
    """The service behind the gateway, which echoes the path, and the payment provider, which records each charge."""

    charges: set[str] = set()

    def do_GET(self) -> None:
        self.reply(self.path.encode())

    def do_POST(self) -> None:
        charge = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.charges.add(json.dumps({"path": self.path, "key": self.headers["Idempotency-Key"]} | charge, sort_keys=True))
        self.reply(b"{}")


def siblings(port: int, path: str) -> Any:
    # At the level eventual, the one node without a replica answers when the replicas are slow. Of two answers, one is a replica's.
    quorum = "&r=2" if path.startswith("/stores/eventual") else ""
    answer = ask(port, f"{path}?format=json{quorum}")
    return answer if isinstance(answer, int) else sorted(base64.b64decode(it).decode() for it in answer["values"])


def cell(port: int, key: str) -> Any:
    return ask(port, "/cells", "PUT", json.dumps([key, "Read", ""]))


def synchronise(port: int, stores: list[str]) -> None:
    for store in stores:
        for _ in attempts(f"all replicas of {store}"):
            if not ask(port, f"{store}?action=sync&timeout_ms=30000", "POST")["missed"]:
                break


def asks_for_mark(port: int, path: str = "/readyz") -> bool:
    status, text = request(port, "GET", path)
    return status == 503 and "strict = true" in text


def mark_routes(nodes: Cluster, stored: str) -> None:
    """The stored routes rely on the lax rules, so the gateways refuse them until the operator has done the step of the upgrade."""
    read("refusals of lax routes", nodes.public, {"/api/a/b": True}, asks_for_mark)
    ask(nodes.http[0], "/admin/upgrade/finish", "POST")
    routes = stored.replace("[[route]]", '[[route]]\nmethods = ["GET"]\nauth = "none"')
    ask(nodes.http[0], "/config/synod-proxy?format=toml&timeout_ms=30000", "PUT", f"strict = true\n{routes}")
    read_eventually("readiness", nodes.http, {"/readyz": True}, lambda port, _: is_ready(port))


def check_nodes(nodes: Cluster, wanted: Any) -> None:
    stores = [f"/stores/{name}" for name in wanted["reads"]["/stores"]["stores"]]
    synchronise(nodes.http[0], stores)
    read("keys", nodes.http, wanted["keys"], siblings)
    read_eventually("definitions, documents and services", nodes.http, wanted["reads"])
    # A context that a client got from the release replaces its value. A repeated write would add a sibling.
    replaced = {f"{store}/kept": ["new"] for store in stores}
    for path in replaced:
        status, text = request(nodes.http[-1], "PUT", f"{path}?timeout_ms=30000", "new", wanted["contexts"].get(path))
        expect(f"success of PUT {path} ({status} {text})", status < 300, True)
    synchronise(nodes.http[0], stores)
    read("new writes", nodes.http, replaced, siblings)
    read_eventually("health of stores", nodes.http, dict.fromkeys(stores, {"state": "ready", "problems": []}))
    mark_routes(nodes, wanted["reads"]["/config/synod-proxy"])
    read_eventually("routes", nodes.public, wanted["routed"])


def check_group(nodes: Cluster, wanted: Any) -> None:
    # A Byzantine group signs each message. On a busy machine, concurrent commands would all miss their deadline.
    read("cells of the group", nodes.http, wanted["cells"], cell, threads=1)
    # Large commands cause a checkpoint, at which the members compare their states.
    before = ask(nodes.http[0], "/bft")[0]["checkpoint"]
    for port in nodes.http:
        ask(port, "/cells", "PUT", json.dumps([300_000 * "x", {"Write": port}, f"at-{port}"]))
    for port in nodes.http:
        for _ in attempts(f"a checkpoint at port {port}"):
            if ask(port, "/bft")[0]["checkpoint"] > before:
                break
    read("status of the group", nodes.http, {"/bft": wanted["group"]})


def is_unfinished(port: int, path: str) -> bool:
    return "awaiting_upgrade" in ask(port, path)


def check_shop(shop: Cluster, wanted: Any) -> None:
    Upstream.charges.clear()
    with shop.running():
        # This activates no entity, so it shows that the checkouts resume without a request.
        read_eventually("running workflows", shop.http, {"/admin/workflows": {"workflows": [], "incomplete": []}})
        # Until the index is built, a list scans all orders. Concurrent requests share a scan.
        read_eventually("lists of orders", shop.public, wanted["lists"], threads=50)
        read("entities", shop.public, wanted["reads"])
        expect("charges and their idempotency keys", sorted(Upstream.charges), wanted["charges"])
        read("fixes that wait", shop.http, {"/status": True}, is_unfinished)
        for _ in attempts("the end of the upgrade"):
            if request(shop.http[0], "POST", "/admin/upgrade/finish")[0] == 200:
                if not any(is_unfinished(port, "/status") for port in shop.http):
                    break
        read("lists from the index", shop.public, wanted["lists"])
        ask(shop.public[1], f"/orders/checkout/{wanted['spare']}", "POST")
        read("a new checkout", shop.public, {f"/orders/find/{wanted['spare']}": {"paid": True}})


def check(nodes: Cluster, shop: Cluster, wanted: Any) -> None:
    print("the nodes")
    nodes.has_started = asks_for_mark
    nodes.migrate("node")
    with nodes.running("node", "--chaos-workload", "byzantine", "--set", "liar.lie=silent"):
        check_nodes(nodes, wanted["nodes"]["stored"])
        check_group(nodes, wanted["nodes"]["stored"])
    print("their backup")
    # The group of `synod chaos` cannot take a higher incarnation, so its part is only verified.
    expect("the group in the backup", "bft/cells" in nodes.box.run([nodes.program, "backup", nodes.backup, "--check"]), True)
    nodes.restore("--skip", "bft/cells")
    with nodes.running("node"):
        check_nodes(nodes, wanted["nodes"]["backup"])
    print("the shop")
    shop.migrate()
    check_shop(shop, wanted["shop"])
    print("its backup")
    shop.restore()
    check_shop(shop, wanted["shop"])


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    archive, synod, shop = (str(Path(it).resolve(strict=True)) for it in sys.argv[1:])
    # The server holds its port to the end, so two runs on one machine take turns.
    await_free(socket.SOCK_STREAM, [UPSTREAM_PORT])
    serve(Upstream, UPSTREAM_PORT)
    with sandbox() as box:
        wanted = unpack(box, archive, synod)
        check(Cluster(box, "nodes", synod), Cluster(box, "shop", shop), wanted)


main()
