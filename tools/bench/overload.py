#!/usr/bin/env python3
"""Offers three processes more requests than they can serve, and prints a line of JSON for each run. For Linux.

    cargo build --release --workspace --bin busy --bin shop
    tools/bench/overload.py target/release hot many postgres-hot postgres-many | tee runs.jsonl
    tools/bench/overload_chart.py <runs.jsonl >docs/operations/overload.svg

hot, many                      writes of 5 ms to one entity, or to 1,000 entities of one shard
postgres-hot, postgres-many    the same with rows, behind a pool of 32 connections
reads                          cheap reads of other entities beside a hot one
burst                          0.7 times the capacity after 10 s at 3 times; clients wait 1 s and try three times
tells, asks                    10,000 tells; 512 asks kept open
actor, machine, map, register  the other services
shop                           checkouts, and a check of the money
"""

import argparse
import collections
import gc
import json
import resource
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from lib.sandbox import HOST, request, sandbox
from lib.shop_clients import p99_ms
from lib.shop_cluster import Cluster, running_shop
from overload_clients import Call, HttpPool, Load, Outcome, PostgresPool
from postgres_baseline import running_postgres

# Of one thread whose handlers take 5 ms, if nothing else took time.
CAPACITY = 200
KEYS = 1000
ONSET_SECONDS = 10
MEASURED_SECONDS = 10
IN_TIME_SECONDS = 1
POSTGRES_CONNECTIONS = 32
FILES_MAX = resource.getrlimit(resource.RLIMIT_NOFILE)[1]

COUNTERS = f"""
create table counters (id int primary key, total bigint);
insert into counters select generate_series(0, {KEYS}), 0;
create function increment(chosen int) returns void language plpgsql as $$
begin
  update counters set total = total + 1 where id = chosen;
  perform pg_sleep(0.005);
end $$;
analyze;
"""

Figures = dict[str, object]
Case = Callable[[argparse.Namespace, float], Figures]


def main() -> None:
    curve = [0.7, 1.3, 3, 10]
    # Each case has its multiples of the capacity. A closed loop runs at the capacity.
    cases: dict[str, tuple[Case, list[float]]] = {
        "hot": (partial(measure_route, "POST /ask/hot"), curve),
        "many": (partial(measure_route, "POST /ask/{}"), curve),
        "postgres-hot": (partial(measure_postgres, 1), curve),
        "postgres-many": (partial(measure_postgres, KEYS), curve),
        "reads": (measure_reads, [1.3, 3]),
        "burst": (measure_burst, [3]),
        "tells": (measure_tells, [1]),
        "asks": (measure_asks, [1]),
        # Each node has an actor of its own.
        "actor": (partial(measure_route, "POST /actor", nodes=1), [1.3, 3]),
        "machine": (partial(measure_route, "POST /machine"), [1.3, 3]),
        "map": (partial(measure_route, "POST /map/{}", capacity=None), [1.3, 3]),
        "register": (partial(measure_route, "POST /register/{}", capacity=None), [1.3, 3]),
        "shop": (measure_shop, [3]),
    }
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=lambda it: Path(it).resolve(), help="the folder of busy and shop")
    parser.add_argument("cases", nargs="+", choices=cases, metavar="case")
    parser.add_argument("--port", type=int, default=27000, help="of the first node (default 27000)")
    newest = max(Path("/usr/lib/postgresql").glob("*/bin"), default=None)
    parser.add_argument("--postgres", type=Path, default=newest, help="the folder of initdb")
    options = parser.parse_args()
    for name in options.cases:
        program = options.programs / ("shop" if name == "shop" else "busy")
        if name.startswith("postgres"):
            if not options.postgres:
                parser.error("PostgreSQL was not found: give --postgres")
        elif not program.is_file():
            parser.error(f"{program} does not exist: build it first")
    resource.setrlimit(resource.RLIMIT_NOFILE, (FILES_MAX, FILES_MAX))
    # Its pauses would count as latency.
    gc.disable()
    for name in options.cases:
        measure, factors = cases[name]
        for factor in factors:
            print(json.dumps({"case": name, "factor": factor, **measure(options, factor)}), flush=True)


def measure_route(route: str, options: argparse.Namespace, factor: float, nodes: int = 3, capacity: int | None = CAPACITY) -> Figures:
    with running_busy(options) as cluster, counting_elections(cluster) as figures:
        load = http_load(cluster.ports[:nodes], lambda number: route.format(number % KEYS))
        figures |= overload(load, factor, capacity or best_rate(load, 256))
    return figures


def measure_postgres(rows: int, options: argparse.Namespace, factor: float) -> Figures:
    with running_postgres(options.postgres, POSTGRES_CONNECTIONS) as (port, run):
        run("psql", "--set=ON_ERROR_STOP=1", stdin=COUNTERS)
        load = Load([PostgresPool(port, POSTGRES_CONNECTIONS)], lambda number: f"select increment({number % rows})")
        return overload(load, factor, best_rate(load, 2 * POSTGRES_CONNECTIONS))


def measure_reads(options: argparse.Namespace, factor: float) -> Figures:
    """One read follows each ten writes. Only the reads count."""
    with running_busy(options) as cluster, counting_elections(cluster) as figures:
        load = http_load(cluster.ports, lambda number: "POST /ask/hot" if number % 11 else f"GET /read/{number % KEYS}")
        calls = steady_calls(load, 1.1 * factor * CAPACITY)
        figures |= summary([it for it in calls if it.text.startswith("GET")])
    return figures


def measure_burst(options: argparse.Namespace, factor: float) -> Figures:
    with running_busy(options) as cluster, counting_elections(cluster) as figures:
        load = http_load(cluster.ports, lambda number: f"POST /ask/{number % KEYS}", timeout_seconds=1, attempts=3)
        load.at_rate(factor * CAPACITY, 10)
        figures |= summary(steady_calls(load, 0.7 * CAPACITY))
    return figures


def measure_tells(options: argparse.Namespace, _factor: float) -> Figures:
    with running_busy(options) as cluster, counting_elections(cluster) as figures:
        figures |= summary(http_load(cluster.ports, lambda _: "POST /tell/hot").with_clients(64, count=10_000))

        def read_after_tells(port: int) -> bytes | None:
            status, body, _ = request(f"{HOST}:{port}", "GET /read/hot")
            return body if status == 200 else None

        figures["handled"] = max(int(cluster.box.until("the tells", partial(read_after_tells, it))) for it in cluster.ports)
    return figures


def measure_asks(options: argparse.Namespace, _factor: float) -> Figures:
    with running_busy(options) as cluster, counting_elections(cluster) as figures:
        load = http_load(cluster.ports, lambda number: f"POST /ask/{number % KEYS}")
        figures |= summary(load.with_clients(512, ONSET_SECONDS + MEASURED_SECONDS))
    return figures


def measure_shop(options: argparse.Namespace, factor: float) -> Figures:
    """Each request pays another order."""
    with running_shop(str(options.programs / "shop"), options.port, 1, KEYS, KEYS) as shop:
        checkout = "POST /orders/checkout/{}".format
        orders = 5000
        shop.create_orders(orders)
        capacity = success_rate(http_load(shop.ports, checkout).with_clients(256, count=orders))
        shop.create_orders(round(factor * capacity * (ONSET_SECONDS + MEASURED_SECONDS + IN_TIME_SECONDS + 1)))
        shop.settle()
        with counting_elections(shop) as figures:
            figures |= overload(http_load(shop.ports, checkout), factor, capacity)
        shop.settle()
        credit = shop.taken("/payment/find_user", KEYS, "credit")
        stock = shop.taken("/stock/find", KEYS, "stock")
        assert credit == stock, f"the checkouts took {credit} of credit, but {stock} pieces"
    return figures


@contextmanager
def running_busy(options: argparse.Namespace) -> Iterator[Cluster]:
    with sandbox() as box:
        cluster = Cluster(box, "busy", options.port)
        cluster.start(str(options.programs / "busy"))
        for path in "/ask/first", "/machine", "/register/first":
            cluster.post(path)

        def has_stable_leaders() -> bool:
            before = cluster.terms()
            time.sleep(3)
            return cluster.terms() == before

        box.until("stable leaders", has_stable_leaders)
        yield cluster


@contextmanager
def counting_elections(cluster: Cluster) -> Iterator[Figures]:
    figures: Figures = {}
    before = cluster.terms()
    yield figures
    figures["elections"] = round(cluster.terms() - before)


def http_load(ports: list[int], text_of: Callable[[int], str], timeout_seconds: float = 30, attempts: int = 1) -> Load:
    # Stays below a node's limit of connections.
    connections = min(8000, FILES_MAX // 5)
    return Load([HttpPool(port, connections, timeout_seconds) for port in ports], text_of, attempts)


def best_rate(load: Load, clients: int) -> int:
    load.with_clients(clients, seconds=1)
    return success_rate(load.with_clients(clients, seconds=4))


def success_rate(calls: list[Call]) -> int:
    seconds = max(it.due + it.seconds for it in calls) - calls[0].due
    return round(sum(it.outcome == Outcome.DONE for it in calls) / seconds)


def overload(load: Load, factor: float, capacity: int) -> Figures:
    calls = steady_calls(load, factor * capacity)
    in_time = sum(it.outcome == Outcome.DONE and it.seconds <= IN_TIME_SECONDS for it in calls)
    return {"capacity": capacity, "in_time": round(in_time / MEASURED_SECONDS / capacity, 2), **summary(calls)}


def steady_calls(load: Load, rate: float) -> list[Call]:
    """The load goes on after the measured calls, so that the last of them have no advantage."""
    calls = load.at_rate(rate, ONSET_SECONDS + MEASURED_SECONDS + IN_TIME_SECONDS)
    load.drain()
    return calls[round(rate * ONSET_SECONDS) : -round(rate * IN_TIME_SECONDS)]


def summary(calls: list[Call]) -> Figures:
    """The number and the p99 of the calls with each outcome."""
    latencies = collections.defaultdict(list)
    for call in calls:
        latencies[call.outcome.name.lower()].append(call.seconds)
    return {outcome: {"count": len(it), "p99_ms": round(p99_ms(it))} for outcome, it in sorted(latencies.items())}


if __name__ == "__main__":
    main()
