#!/usr/bin/env python3
"""The processor time of each feature on three nodes, at two sizes, beside a plain event and beside PostgreSQL or Redis.

    tools/bench/feature_costs.py target/release/costs             all groups of features, in about seven minutes
    tools/bench/feature_costs.py target/release/costs orders      one group
    tools/bench/feature_costs.py target/release/costs lists       delay, cost and memory of live lists
    tools/bench/feature_costs.py target/release/costs retention   memory and disk under a steady flow of entities that expire
    tools/bench/feature_costs.py target/release/costs growth      the rate of writes while a shard grows beyond its memory

The calls come from a node that does not host the shard, 64 at a time unless a row says otherwise. A time is that of all three nodes,
and of the command for an import or an export. A peer's time is that of its servers, without its clients.
"""

import argparse
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path

from costs_cluster import CostsCluster, running_costs, write_orders
from costs_peers import postgres_costs, redis_costs

# The microseconds of each operation, by the name of its row.
Costs = Iterator[tuple[str, float]]
CALLS = 20_000


def entities(nodes: CostsCluster, size: int) -> Costs:
    yield "new entity", nodes.cost("entity.create", size)
    yield "event", nodes.cost("entity.event", CALLS, size)
    yield "read", nodes.cost("entity.read", CALLS, size)
    yield "event with an idempotency key", nodes.cost("entity.keyed", size, size)
    yield "transaction of two events", nodes.cost("entity.pair", CALLS, size)
    yield "send", nodes.cost("entity.send", CALLS, size, deliveries=CALLS)
    yield "reminder, set and fired", nodes.cost("entity.remind", size // 2, deliveries=size // 2)
    nodes.run("entity.grow", 1, size // 20)
    yield "`Err` after `persist`; 1,000 and 10,000 lines of state", nodes.cost("entity.refuse_late", 500, size // 20, window=1)
    part = size // 4
    yield "deletion; 200 and 2,000 at a time", nodes.cost("entity.delete", part, window=size // 100)
    yield "erasure; 200 and 2,000 at a time", nodes.cost("entity.erase", part, first=part, window=size // 100)
    yield "expiry, set and fired", nodes.cost("entity.expire", part, first=2 * part, pause=2)


def orders(nodes: CostsCluster, size: int) -> Costs:
    write_orders(nodes.box.folder / "orders.csv", size)
    yield "imported order", nodes.command_cost(size, "import orders.csv --kind order")
    yield "order in a backup", nodes.command_cost(size, "backup orders.backup")
    yield "order exported from a backup", nodes.command_cost(size, "export orders.jsonl --backup orders.backup")
    yield "page of 50 from an index", nodes.cost("list.page", 5_000, size)
    nodes.run("list.columns", 200, 2_000)
    yield "the same with columns, of awake entities", nodes.cost("list.columns", 5_000, 2_000)
    yield "the same with `load`", nodes.cost("list.load", 1_000, 2_000)
    scans = 4_000_000 // size
    yield "counted entry", nodes.cost("list.count", scans, window=1) / size
    yield "entry in a sum", nodes.cost("list.sum", scans, size, window=1) / size
    yield "visit of a job", nodes.cost("list.job", 1) / size
    yield "new entity with an index", nodes.cost("list.place", CALLS, size, first=1)


def rows(nodes: CostsCluster, size: int) -> Costs:
    yield "new row", nodes.cost("entity.put_row", size, size)
    yield "page of 50 rows", nodes.cost("entity.rows", 5_000, size)
    yield "event with a history", nodes.cost("entity.book", size, size)
    yield "event read from a history", nodes.cost("entity.history", 500, size, window=1) / 1_000
    yield "claim of a unique value", nodes.cost("entity.claim", size // 2)


def workflows(nodes: CostsCluster, size: int) -> Costs:
    steps = size // 2_000
    yield "step; workflows of 10 and 100", nodes.cost("entity.steps", CALLS // steps, steps) / steps
    yield "update of a call's progress; 10 and 100", nodes.cost("entity.progress", CALLS // steps, steps) / steps
    yield "workflow with one limited call", nodes.cost("entity.limited", size // 4)
    readers = size // 20
    nodes.run("entity.watch", readers)
    yield "event that reaches its live reader; 1,000 and 10,000", nodes.cost("entity.create", readers, deliveries=readers)


def services(nodes: CostsCluster, size: int) -> Costs:
    yield "spawned actor", nodes.cost("service.spawn", size // 4, node=1)
    yield "ask of an actor on another node", nodes.cost("service.ask", size)
    yield "item of its stream", nodes.cost("service.stream", 10 * size)
    yield "insert into a cache", nodes.cost("service.insert", size)
    yield "read of a cache", nodes.cost("service.get", size, size)
    nodes.run("service.receive", 1, size, node=1)
    yield "message through a durable queue", nodes.cost("service.enqueue", size // 5, size, deliveries=size // 5)
    readers = size // 20
    nodes.run("service.listen", readers, size, node=1)
    yield "reader of a topic's message; 1,000 and 10,000", nodes.cost("service.publish", 200, size, deliveries=200 * readers) / readers


GROUPS = {it.__name__: it for it in (entities, orders, rows, workflows, services)}


def print_costs(start: Callable[[], AbstractContextManager[CostsCluster]], groups: list[str], sizes: list[int], peers: dict[str, float]) -> None:
    print(f"| µs for each | {sizes[0]:,} | {sizes[1]:,} | plain event | peer | ÷ peer |\n|---|---|---|---|---|---|")
    for group in groups:
        table: dict[str, list[float]] = {}
        for size in sizes:
            with start() as nodes:
                plain = nodes.cost("entity.event", CALLS, 1_000)
                for name, cost in GROUPS[group](nodes, size):
                    table.setdefault(name, []).append(cost)
        for name, (small, large) in table.items():
            peer = f"{rounded(peers[name])} | {large / peers[name]:.1f}" if name in peers else "|"
            print(f"| {name} | {rounded(small)} | {rounded(large)} | {rounded(plain)} | {peer} |", flush=True)


def print_lists(start: Callable[[], AbstractContextManager[CostsCluster]], count: int) -> None:
    """No write touches the 10,000 lists, of which each has 20 entries.

    Writes slow down as a shard grows, so a second cluster is the control. A rate spans several flushes, which would otherwise fall into only one of the runs.
    """
    rates = []
    for lists in (0, 10_000):
        with start() as nodes:
            write_orders(nodes.box.folder / "orders.csv", count)
            nodes.command_cost(count, "import orders.csv --kind order")
            delay = nodes.run("list.delay", 50, 1_000, first=1)
            nodes.run("list.page", 20_000, count)
            memory = nodes.memory_bytes()
            nodes.run("list.watch", lists)
            growth = 3 * (nodes.memory_bytes() - memory)
            nodes.settle()
            began = time.monotonic()
            nodes.run("list.place", count // 3, 1_000, first=100_000)
            rates.append(count // 3 / (time.monotonic() - began))
        print(f"writes a second beside {lists:,} lists: {rates[-1]:,.0f}", flush=True)
    print(f"their ratio: {rates[1] / rates[0]:.2f}")
    print(f"a write reaches 99 % of 1,000 readers of its list: {delay:.1f} ms")
    print(f"memory of an idle list, on all nodes: {growth / lists / 1_000:.1f} kB")


def print_retention(nodes: CostsCluster, count: int) -> None:
    """Each entity runs a workflow with a call, and expires a second later. The figures are the means of five samples under load."""
    step = count // 50
    for first in range(0, count, 5 * step):
        samples = []
        for part in range(5):
            nodes.run("entity.life", step, first=first + part * step, window=512)
            samples.append((nodes.memory_bytes() / 1e6, nodes.disk_bytes() / 1e6, nodes.totals("synod_entity_memory_bytes")[0] / 3e6))
        memory, disk, counted = (sum(it) / 5 for it in zip(*samples))
        print(f"up to {first + 5 * step:,} entities, for each node: memory {memory:.0f} MB, of entities {counted:.1f} MB, disk {disk:.0f} MB", flush=True)


def print_growth(nodes: CostsCluster, count: int) -> None:
    """Rows of about 1,000 bytes, for 1,000 entities in turn."""
    rates = []
    for first in range(0, count, count // 10):
        began = time.monotonic()
        nodes.run("entity.put_text", count // 10, 1_000, first=first)
        rates.append(round(count // 10 / (time.monotonic() - began)))
    print(f"rows a second in each tenth: {rates}; last ÷ first: {rates[-1] / rates[0]:.2f}")


def rounded(micros: float) -> str:
    return f"{micros:,.0f}" if micros >= 10 else f"{micros:.2g}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, help="a release build of tools/costs")
    parser.add_argument("groups", nargs="*", help=f"of {', '.join(GROUPS)}; or one of lists, retention and growth")
    parser.add_argument("--size", type=int, default=20_000, help="the smaller size; growth takes 30 times as many, lists 50, and retention 100")
    parser.add_argument("--shards", type=int, default=1)
    parser.add_argument("--postgres", type=Path, default=max(Path("/usr/lib/postgresql").glob("*/bin"), default=None), help="the folder of initdb")
    parser.add_argument("--redis", default="redis-server", help="the program, with redis-benchmark beside it")
    parser.add_argument("--no-peers", action="store_true")
    given = parser.parse_args()
    program, settings = str(given.program.resolve(strict=True)), {"COSTS_SHARDS": str(given.shards)}
    if given.groups == ["lists"]:
        print_lists(lambda: running_costs(program, settings), 50 * given.size)
    elif given.groups == ["retention"]:
        with running_costs(program, settings | {"COSTS_KEPT_S": "5", "COSTS_BUDGET_MIB": "32"}) as nodes:
            print_retention(nodes, 100 * given.size)
    elif given.groups == ["growth"]:
        with running_costs(program, settings | {"COSTS_BUDGET_MIB": "32"}) as nodes:
            print_growth(nodes, 30 * given.size)
    elif unknown := set(given.groups) - set(GROUPS):
        parser.error(f"there is no group {unknown.pop()}")
    else:
        sizes, groups = [given.size, 10 * given.size], given.groups or list(GROUPS)
        peers = {} if given.no_peers else postgres_costs(given.postgres, sizes[1])
        if not given.no_peers and "services" in groups:
            peers |= redis_costs(given.redis, sizes[1])
        print_costs(lambda: running_costs(program, settings), groups, sizes, peers)


if __name__ == "__main__":
    main()
