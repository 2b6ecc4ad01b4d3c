#!/usr/bin/env python3
"""Cuts one link among five shops under load, and checks that the others serve, that `status` names it, and that all heals.

    .ci/checks/shop_broken_link.py target/release/synod target/release/shop

It runs in a network namespace of its own, with a bridge to one more for each node. It needs curl, ip, nft, nsenter and unshare.
"""

import argparse
import itertools
import json
import os
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from lib.sandbox import Sandbox, request, sandbox
from lib.shop_cluster import PLENTY

NAMES = [f"node-{number}" for number in range(1, 6)]
ENDS = NAMES[1:3]
# After this time, fewer than 1 % of the requests fail at the nodes that serve.
BOUND_SECONDS = 20
# The checkouts at each node that are judged.
SAMPLE = 100
ORDERS, ITEMS = 10_000, 200
PAUSE_SECONDS = 0.1


class Checkout(NamedTuple):
    node: str
    begun: float
    is_paid: bool


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for program in "synod", "shop":
        parser.add_argument(program, type=lambda it: str(Path(it).resolve()))
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.inside:
        os.execvp("unshare", ["unshare", "-rn", sys.executable, *sys.argv, "--inside"])
    with sandbox() as box:
        start_shops(box, options.synod, options.shop)
        status = f"{options.synod} status --addr 127.0.0.1:8080"
        box.succeeds(within(box, NAMES[0], status))
        with load(box) as checkouts:
            judge(box, checkouts, NAMES, "before the cut")
            cut(box)
            time.sleep(BOUND_SECONDS)
            serving = serving_nodes(box)
            assert set(NAMES) - set(serving) in [{end} for end in ENDS], f"{serving} serve"
            judge(box, checkouts, serving, "with the link cut")
            assert serving_nodes(box) == serving, "the fence has moved"
            for name in serving:
                check_finding(box, name, status)
            rows = box.attempt(within(box, serving[0], f"{options.synod} nodes --addr 127.0.0.1:8080")).stdout.splitlines()
            assert any(row.split()[:1] == [ENDS[0]] and row.split()[-1] == ENDS[1] for row in rows), rows
            box.run(within(box, ENDS[0], "nft delete table inet cut"))
            box.until("all nodes to serve", lambda: serving_nodes(box) == NAMES)
            box.succeeds(within(box, NAMES[0], status))
            judge(box, checkouts, NAMES, "after healing")


def start_shops(box: Sandbox, synod: str, shop: str) -> None:
    box.network = "10.77.0"
    box.run("ip -batch -", f"link add hub type bridge\naddr add {box.network}.254/24 dev hub\nlink set hub up\n")
    box.configure(synod, NAMES, f"members = {{ voters = {json.dumps(NAMES[:3])} }}")
    for name in NAMES:
        box.start(f"{name}-net", ["unshare", "-n", "sh", "-c", "echo made; exec sleep infinity"])
        box.until("a namespace", lambda: "made" in box.log(f"{name}-net"))
        pid = box.processes[f"{name}-net"].pid
        box.run("ip -batch -", f"link add {name} type veth peer name eth0 netns {pid}\nlink set {name} master hub up\n")
        box.run(within(box, name, "ip -batch -"), f"addr add {box.host(name)}/24 dev eth0\nlink set eth0 up\nlink set lo up\n")
        # Only on loopback does the operator's port need no token.
        listen = f"--set listen.http=127.0.0.1:8080 --set listen.app={box.host(name)}:3000"
        box.start_node(name, *within(box, name, f"{shop} {listen}").split(), SHOP_SHARDS="12")
    box.until("all nodes to serve", lambda: serving_nodes(box) == NAMES)
    for path in (
        f"/stock/batch_init/{ITEMS}/{PLENTY}/1",
        f"/payment/batch_init/{ITEMS}/{PLENTY}",
        f"/orders/batch_init/{ORDERS}/{ITEMS}/{ITEMS}/1",
    ):
        box.until(path, lambda: post(box, NAMES[0], path))


def within(box: Sandbox, name: str, command: str) -> str:
    """The command line that runs a command in the namespace of a node."""
    return f"nsenter --net --target {box.processes[f'{name}-net'].pid} {command}"


def post(box: Sandbox, name: str, path: str) -> bool:
    return request(f"{box.host(name)}:3000", f"POST {path}")[0] == 200


def operator_get(box: Sandbox, name: str, path: str) -> str | None:
    done = box.attempt(within(box, name, f"curl --silent --fail --max-time 10 http://127.0.0.1:8080{path}"))
    return None if done.returncode else done.stdout


def serving_nodes(box: Sandbox) -> list[str]:
    return [name for name in NAMES if operator_get(box, name, "/servingz") is not None]


def cut(box: Sandbox) -> None:
    """Drops packets at one end, so that the other gets no error."""
    peer = box.host(ENDS[1])
    box.run(within(box, ENDS[0], "nft -f -"), f"""
        table inet cut {{
            chain inbound {{ type filter hook input priority 0; ip saddr {peer} drop; }}
            chain outbound {{ type filter hook output priority 0; ip daddr {peer} drop; }}
        }}
    """)


@contextmanager
def load(box: Sandbox) -> Iterator[list[Checkout]]:
    """Runs a client for each node. The list grows while they run."""
    checkouts: list[Checkout] = []
    orders, stop = itertools.count(), threading.Event()

    def client(name: str) -> None:
        while not stop.wait(PAUSE_SECONDS):
            begun = time.monotonic()
            checkouts.append(Checkout(name, begun, post(box, name, f"/orders/checkout/{next(orders) % ORDERS}")))

    with ThreadPoolExecutor(len(NAMES)) as pool:
        clients = pool.map(client, NAMES)
        try:
            yield checkouts
        finally:
            stop.set()
        list(clients)


def judge(box: Sandbox, checkouts: list[Checkout], names: list[str], when: str) -> None:
    """Checks the checkouts that begin at these nodes from now on."""
    since = time.monotonic()

    def results(name: str) -> list[bool]:
        return [it.is_paid for it in checkouts.copy() if it.node == name and it.begun >= since]

    box.until(f"checkouts {when}", lambda: all(len(results(name)) >= SAMPLE for name in names))
    paid = [is_paid for name in names for is_paid in results(name)]
    print(f"{when}: {paid.count(False)} of {len(paid)} checkouts failed at {len(names)} nodes", flush=True)
    assert 100 * paid.count(False) < len(paid)


def check_finding(box: Sandbox, name: str, status: str) -> None:
    verdict = box.until("a verdict", lambda: operator_get(box, name, "/status/verdict"))
    first = json.loads(verdict)["findings"][0]
    assert first["kind"] == "network" and all(end in first["what"] for end in ENDS), (name, first)
    done = box.attempt(within(box, name, status))
    assert done.returncode == 1 and first["what"] in done.stdout and "synod recover" not in done.stdout, done


if __name__ == "__main__":
    main()
