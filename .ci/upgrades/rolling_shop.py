#!/usr/bin/env -S python3 -B
"""Upgrades three nodes of the shop from the last release, takes them back, and upgrades them again, while clients buy.

    .ci/upgrades/rolling_shop.py OLD_SHOP NEW_SHOP SYNOD
    .ci/run upgrade_e6ac6ae6                   builds them, and runs this

The release founds twelve shards. A replaced node gets no SHOP_SHARDS, so it has to take that number from its cluster.
Each node is replaced under load, after a long workflow has begun on it. In each round, one is killed.
Then each node has to host shards, and to serve new transactions, workflows, refusals and lists from the index.
Then the load pauses. Orders, credit, stock and live reads have to match exactly what the clients were told.
"""

import contextlib
import http.client
import itertools
import json
import random
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import quote

from lib.sandbox import TIMEOUT_SECONDS, Sandbox, request, sandbox
from lib.shop_cluster import PLENTY, metric

NAMES = ["node-1", "node-2", "node-3"]
ITEMS = ["0", "1", "2", "3", "4", "5"]
SOLD_OUT = "6"
PRICE = 7
# A checkout with so many lines does not fit into a transaction.
LONG_ORDER_LINES = 63
# A user's simultaneous checkouts.
BURST = 4
PAUSE_SECONDS = 0.3
KINDS = ["transactions", "workflows", "refusals"]


@dataclass
class Order:
    id: str
    items: list[str] = field(default_factory=list)
    # Lines whose request has an unknown outcome. Such an order is never checked out.
    unknown_lines: int = 0
    is_paid: bool = False


@dataclass
class User:
    id: str
    orders: list[Order] = field(default_factory=list)
    unknown_orders: int = 0


class LiveReader(threading.Thread):
    """Reads the stock of an item. It never reconnects, so its stream has to outlast the restarts of the other nodes."""

    def __init__(self, address: str, item: str) -> None:
        super().__init__(daemon=True)
        self.address, self.item = address, item
        self.answers: list[Any] = []
        self.start()

    def run(self) -> None:
        with contextlib.closing(http.client.HTTPConnection(self.address)) as connection, contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("GET", f"/stock/watch/{self.item}")
            for line in connection.getresponse():
                if line.startswith(b"data:"):
                    self.answers.append(json.loads(line.removeprefix(b"data:")))

    def shows(self, stock: int) -> bool:
        answers = self.answers.copy()
        assert self.is_alive(), f"the live read of item {self.item} at {self.address} ended after {answers[-3:]}"
        stocks = [int(str(pieces), 0) for pieces, _ in answers]
        assert stocks == sorted(stocks, reverse=True), f"the live read of item {self.item} went back: {stocks}"
        return stocks[-1:] == [stock]


class Shop:
    def __init__(self, box: Sandbox) -> None:
        self.box = box
        self.users: list[User] = []
        self.readers: dict[str, list[LiveReader]] = {}
        # The start, the answering node and the order of each checkout.
        self.checkouts: list[tuple[float, str, Order]] = []

    def address(self, name: str) -> str:
        return f"{self.box.host(name)}:8000"

    def start(self, name: str, program: str, **env: str) -> None:
        self.box.start_node(name, program, f"--set=listen.app={self.address(name)}", **env)

    def watch(self, name: str) -> None:
        self.readers[name] = [LiveReader(self.address(name), item) for item in ITEMS]

    def attempt(self, name: str, line: str, wanted: int = 200) -> Any:
        """Returns the answer, or None if the outcome is unknown."""
        status, body, _ = request(self.box.http(name) if " /admin/" in line else self.address(name), line)
        assert status in (wanted, 0, 503), f"{line} at {name}: {status} {body!r}"
        if status == wanted:
            return json.loads(body)
        time.sleep(0.2)
        return None

    def ask(self, name: str, line: str, wanted: int = 200) -> Any:
        """Repeats the request until this node answers it."""
        end = time.monotonic() + TIMEOUT_SECONDS
        while (answer := self.attempt(name, line, wanted)) is None:
            assert self.box.processes and time.monotonic() < end, f"no answer to {line} at {name}"
        return answer

    def create_order(self, name: str, user: User) -> Order | None:
        if not (answer := self.attempt(name, f"POST /orders/create/{user.id}")):
            user.unknown_orders += 1
            return None
        user.orders.append(Order(answer["order_id"]))
        return user.orders[-1]

    def add(self, name: str, order: Order, item: str) -> bool:
        if not self.attempt(name, f"POST /orders/addItem/{order.id}/{item}/1"):
            order.unknown_lines += 1
            return False
        order.items.append(item)
        return True

    def check_out(self, name: str, order: Order) -> None:
        start, is_payable = time.monotonic(), SOLD_OUT not in order.items
        self.ask(name, f"POST /orders/checkout/{order.id}", 200 if is_payable else 400)
        order.is_paid = is_payable
        self.checkouts.append((start, name, order))

    def buy(self, name: str, user: User, draw_carts: Callable[[], list[list[str]]], paused: threading.Event) -> None:
        while not paused.is_set():
            carts = draw_carts()
            random.shuffle(carts)
            orders = [order for cart in carts if (order := self.create_order(name, user)) and all(self.add(name, order, it) for it in cart)]
            with ThreadPoolExecutor(BURST) as pool:
                list(pool.map(lambda order: self.check_out(name, order), orders))
            self.check_list(name, user)
            paused.wait(PAUSE_SECONDS)

    def long_order(self, host: str, user: User) -> Order | None:
        for _ in range(20):
            order = self.create_order(host, user)
            if order and self.ask(host, f"GET /admin/entities/entity?kind=order&id={order.id}")["host"] == host:
                with ThreadPoolExecutor(8) as pool:
                    added = list(pool.map(self.add, itertools.repeat(host), [order] * LONG_ORDER_LINES, itertools.cycle(ITEMS)))
                return order if all(added) else None
        return None

    def workflows(self, query: str) -> set[str]:
        """The ids of their orders."""
        found, after = set[str](), ""
        while True:
            page = self.ask(NAMES[0], f"GET /admin/workflows?{query}{after}")
            if not page["incomplete"]:
                found.update(it["entity"] for it in page["workflows"])
                if not page["next"]:
                    return found
                after = f"&after={quote(page['next'])}"

    def work_since(self, start: float) -> Counter[tuple[str, str]]:
        checkouts = [(name, order) for began, name, order in self.checkouts if began > start]
        flows = self.workflows("state=ended")
        return Counter((name, "refusals" if not it.is_paid else "workflows" if it.id in flows else "transactions") for name, it in checkouts)

    def check_list(self, name: str, user: User) -> None:
        """The index has each acknowledged order at once."""
        rows = {it["order_id"]: (it["paid"], it["total_cost"]) for it in self.ask(name, f"GET /orders/list/{user.id}")["orders"]}
        for order in user.orders:
            row = rows.pop(order.id, None)
            possible = [(order.is_paid, PRICE * (len(order.items) + more)) for more in range(order.unknown_lines + 1)]
            assert row in possible, f"{name} lists {row} for {order}"
        assert len(rows) <= user.unknown_orders and set(rows.values()) <= {(False, 0)}, f"{name} lists further orders: {rows}"

    def audit(self, users: list[User]) -> None:
        self.box.until("the end of all workflows", lambda: not self.workflows(""))
        self.box.until("the end of all transactions", lambda: not self.ask(NAMES[0], "GET /admin/entities/transactions")["transactions"])
        for user, name in zip(users, itertools.cycle(NAMES)):
            self.check_list(name, user)
            spent = PLENTY - self.ask(name, f"GET /payment/find_user/{user.id}")["credit"]
            cost = PRICE * sum(len(it.items) for it in user.orders if it.is_paid)
            assert spent == cost, f"user {user.id} has spent {spent} on orders that cost {cost}"
        sold = Counter(item for user in self.users for order in user.orders if order.is_paid for item in order.items)
        for name in NAMES:
            for reader in self.readers[name]:
                item, stock = reader.item, self.ask(name, f"GET /stock/find/{reader.item}")["stock"]
                assert PLENTY - stock == sold[item], f"{PLENTY - stock} pieces of item {item} are gone, and {sold[item]} are sold"
                self.box.until(f"the live read of item {item} at {name}", lambda: reader.shows(stock))


def short_carts() -> list[list[str]]:
    """The item that is sold out comes first, so that no workflow puts stock back, and a live read only falls."""
    return [[SOLD_OUT, random.choice(ITEMS)], *(random.sample(ITEMS, 2) for _ in range(BURST - 1))]


def long_carts() -> list[list[str]]:
    """One workflow, which is sometimes refused at its first line."""
    return [[random.choice([SOLD_OUT, *ITEMS]), *random.choices(ITEMS, k=LONG_ORDER_LINES - 1)]]


def replace(shop: Shop, name: str, program: str, end: Callable[[str], None]) -> str:
    """Replaces a node under load, and returns a summary of the work that began afterwards."""
    box, paused = shop.box, threading.Event()
    buyers = list(itertools.product(NAMES, [short_carts, long_carts]))
    users = [User(str(len(shop.users) + number)) for number in range(len(buyers) + 1)]
    shop.users += users
    order = box.until(f"a long order at {name}", lambda: shop.long_order(name, users[-1]))
    pool = ThreadPoolExecutor(len(users))
    try:
        clients = [pool.submit(shop.buy, at, user, carts, paused) for (at, carts), user in zip(buyers, users)]
        clients.append(pool.submit(shop.check_out, name, order))

        def until(what: str, check: Callable[[], bool]) -> None:
            """Also raises the failure of a client."""
            box.until(what, lambda: any(it.done() and it.result() for it in clients) or check())

        until("the long workflow", lambda: order.is_paid or order.id in shop.workflows(""))
        end(name)
        shop.start(name, program)
        box.await_ready(name)
        shop.watch(name)
        until("shards on every node", lambda: all(metric(box.http(it), "synod_shards_hosted") for it in NAMES))
        start = time.monotonic()
        for work in itertools.product(NAMES, KINDS):
            until(f"work of {work}", lambda: work in shop.work_since(start))
    finally:
        paused.set()
    for client in clients:
        client.result()
    shop.audit(users)
    done = shop.work_since(start)
    return ", ".join(f"{sum(done[it, kind] for it in NAMES)} {kind}" for kind in KINDS)


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    old, new, synod = (str(Path(it).resolve(strict=True)) for it in sys.argv[1:])
    with sandbox() as box:
        box.configure(synod, NAMES, "raft = { election_timeout_ms = 1500, heartbeat_ms = 250 }")
        shop = Shop(box)
        for name in NAMES:
            shop.start(name, old, SHOP_SHARDS="12")
        for name in NAMES:
            box.await_ready(name)
        for batch in f"stock/batch_init/{len(ITEMS) + 1}/0/{PRICE}", f"stock/batch_init/{len(ITEMS)}/{PLENTY}/{PRICE}", f"payment/batch_init/100/{PLENTY}":
            shop.ask(NAMES[0], f"POST /{batch}")
        for name in NAMES:
            shop.watch(name)
        for killed, (words, program) in zip(NAMES, [("upgraded", new), ("taken back", old), ("upgraded again", new)]):
            for name in NAMES:
                print(f"{name} {words}: {replace(shop, name, program, box.kill if name == killed else box.stop)}", flush=True)
            shop.audit(shop.users)
        for command in "upgrade finish", "status":
            box.until(f"`synod {command}`", lambda: box.attempt([synod, *command.split(), "--addr", box.http(NAMES[0])]).returncode == 0)
        shop.audit(shop.users)
        print(f"orders, credit, stock and live reads match all {len(shop.checkouts)} checkouts")


if __name__ == "__main__":
    main()
