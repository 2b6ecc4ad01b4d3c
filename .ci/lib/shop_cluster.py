"""Runs the shop or another sample as three nodes on loopback, and reads their metrics."""

import collections
import json
import os
import re
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path

from lib.proxy_servers import Server, processor_seconds
from lib.sandbox import HOST, Sandbox, request, sandbox
from lib.shop_clients import Clients

# The credit of each user, and the stock of each item. An order has two items, which cost 1 each.
PLENTY = 1_000_000_000


class Cluster:
    """A program's cluster for development, which restarts a killed node."""

    def __init__(self, box: Sandbox, name: str, port: int) -> None:
        self.box = box
        self.name = name
        self.ports = [port, port + 1, port + 2]

    def start(self, program: str, **env: str) -> None:
        self.box.start_parent(self.name, [program, "--json", "--port", str(self.ports[0]), "--dir", "cluster"], **env)
        self.await_nodes()

    def nodes(self) -> dict[int, str]:
        """The operator's address of each node, by the id of its latest process."""
        return dict({it["node"]: (it["pid"], it["http"]) for it in self.box.events(self.name, "started")}.values())

    def await_nodes(self) -> None:
        self.box.until("three nodes", lambda: [request(it, "GET /readyz")[0] for it in self.nodes().values()] == [200] * 3)

    def terms(self) -> float:
        """Grows with each election in any Raft group."""
        return self.totals("synod_service_term")[0] / 3

    def totals(self, *names: str) -> list[float]:
        """The sums of these metrics over all nodes."""
        return [sum(column) for column in zip(*(metrics(address, *names) for address in self.nodes().values()))]

    def post(self, path: str) -> None:
        def is_done() -> bool:
            with closing(HTTPConnection(HOST, self.ports[0], timeout=600)) as connection:
                connection.request("POST", path)
                return connection.getresponse().status == 200

        self.box.until(path, is_done)

    def settle(self) -> None:
        """Waits until the snapshots leave the processor alone."""
        def is_quiet() -> bool:
            before = self.processor_seconds()
            time.sleep(1)
            return self.processor_seconds() - before < 0.3

        self.box.until("idle nodes", is_quiet)

    def processor_seconds(self) -> float:
        return sum(processor_seconds(Server(self.ports[0], self.box.processes[self.name])))

    def memory_bytes(self) -> float:
        """The mean of the nodes, without the page cache."""
        return sum(process_figure(pid, "status", "RssAnon") for pid in self.nodes()) * 1024 / 3

    def disk_bytes(self) -> float:
        total = 0
        for folder, _, names in os.walk(self.box.folder / "cluster"):
            for name in names:
                with suppress(FileNotFoundError):
                    total += Path(folder, name).stat().st_blocks * 512
        return total / 3


class Shop(Cluster):
    def __init__(self, box: Sandbox, port: int, items: int, users: int) -> None:
        super().__init__(box, "shop", port)
        self.items = items
        self.users = users
        self.unpaid: collections.deque[int] = collections.deque()

    def create_orders(self, count: int) -> None:
        """Replaces the earlier ones."""
        self.post(f"/orders/batch_init/{count}/{self.items}/{self.users}/1")
        self.unpaid = collections.deque(range(count))

    def clients(self, connections: int, nodes: int = 1) -> closing[Clients]:
        return closing(Clients(self.ports[:nodes], self.unpaid, connections))

    def taken(self, path: str, count: int, field: str) -> int:
        def left(number: int) -> int:
            status, body, _ = request(f"{HOST}:{self.ports[0]}", f"GET {path}/{number}")
            return int(json.loads(body)[field]) if status == 200 else 0

        return sum(PLENTY - self.box.until(path, lambda: left(number)) for number in range(count))


@contextmanager
def running_shop(program: str, port: int, shards: int, items: int, users: int, **env: str) -> Iterator[Shop]:
    with sandbox() as box:
        shop = Shop(box, port, items, users)
        shop.start(program, SHOP_SHARDS=str(shards), **env)
        shop.post(f"/stock/batch_init/{items}/{PLENTY}/1")
        shop.post(f"/payment/batch_init/{users}/{PLENTY}")
        yield shop


def process_figure(pid: int, file: str, name: str) -> int:
    return int(re.findall(rf"^{name}:\s+(\d+)", Path(f"/proc/{pid}/{file}").read_text(), re.MULTILINE)[0])


def metric(address: str, name: str) -> float:
    return metrics(address, name)[0]


def metrics(address: str, *names: str) -> list[float]:
    """For each name, the sum of its series."""
    status, body, _ = request(address, "GET /metrics")
    assert status == 200, (address, status)
    return [sum(map(float, re.findall(rf"\n{name}(?:{{.*}})? (\S+)", "\n" + body.decode()))) for name in names]
