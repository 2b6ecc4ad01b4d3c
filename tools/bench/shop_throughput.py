#!/usr/bin/env python3
"""Measures checkouts of the sample shop on three processes. For Linux, on a quiet machine.

    tools/bench/shop_throughput.py target/release/shop                      # rate, growth and overload
    tools/bench/shop_throughput.py target/release/shop rate --chart docs/reference/checkouts.svg
    tools/bench/shop_throughput.py target/release/shop rate --shards 1 --clients 64 --no-postgres --timeline
    tools/bench/shop_throughput.py target/release/shop counts --clients 1 64
    tools/bench/shop_throughput.py target/release/shop soak --minutes 30
    tools/bench/shop_throughput.py target/release/synod transfers

rate      checkouts a second beside a stored function of PostgreSQL: 1, 64 and 256 clients with one shard, and 64 with 12.
          PostgreSQL runs under pgbench, to which the ratios refer, and behind an HTTP service. All runs again with slower syncs.
counts    wake-ups of threads, system calls and allocations of the three nodes for each checkout. It needs perf, and root.
growth    memory of a node for each further checkout
overload  a multiple of the best rate, from clients that ignore Retry-After
soak      memory, disk and p99 over time, with short retention and kills; then write amplification, and a check of the money
transfers `synod bench entities --measure transfers` beside PostgreSQL: 64 and 256 clients, 1 and 12 shards, random and hot accounts

In rate, each row has new servers, and the clients call all three nodes. "worst" is the worst second divided by the median second.
Flushes, merges, wake-ups and the nodes' processor time are sums over the nodes. Memory is that of one node at the end.
"""

import argparse
import json
import math
import os
import resource
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path
from statistics import linear_regression

from lib.shop_clients import Answers, Clients, p99_ms
from lib.shop_cluster import Shop, metric, process_figure, running_shop
from postgres_baseline import ACCOUNTS, CHECKOUT, TABLES, TRANSFERS, WARM_UP_SECONDS, measure_postgres, measure_service
from process_counts import SYSTEM_CALLS, allocation_probes, counting, wake_ups
from shop_chart import chart
from slow_syncs import check_preloaded, slow_syncs

# Users and items in the modes that do not depend on their number.
FEW = 1000
# A node needs three seconds to tell an overload from a burst.
OVERLOAD_ONSET_SECONDS = 5
USERS = 100_000
# The shop's limit for `batch_init`.
ORDERS_MAX = 1_000_000
# The modes that compare with PostgreSQL choose their own shards and orders.
COMPARISONS = ("rate", "transfers")
OTHER_DEFAULTS = {"seconds": 8, "orders": 200_000, "shards": 12}
SERVICE = Path(__file__).parents[1] / "versus/postgres"


def main() -> None:
    modes = {
        "rate": measure_rate, "counts": measure_counts, "growth": measure_growth, "overload": measure_overload, "soak": soak,
        "transfers": measure_transfers,
    }
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("shop", type=lambda it: str(Path(it).resolve()), help="an optimised build; for transfers, of synod")
    parser.add_argument("mode", nargs="?", choices=modes)
    parser.add_argument("--seconds", type=int, help="of each run (default 60; 8 in overload and for each count)")
    parser.add_argument("--shards", type=int, help="of the pool (default 12; rate and transfers also take 1, and counts only that)")
    parser.add_argument("--orders", type=int, help="in rate, enough for the run by default; else 200000, of which overload has half more, a round of the soak a third")
    parser.add_argument("--clients", type=int, nargs="+", help="in rate, counts and transfers")
    parser.add_argument("--sync-delays", type=float, nargs="+", default=[0, 1], metavar="MS", help="added to each sync in rate (default 0 1)")
    parser.add_argument("--chart", type=Path, metavar="FILE", help="writes an SVG of each second of rate, for 64 clients or else the first number")
    parser.add_argument("--timeline", action="store_true", help="prints each second of rate")
    for name, default, text in [
        ("items", 100_000, "in rate, where 10 makes them hot; accounts in transfers"),
        ("factor", 10, "of the overload"), ("rate", 0, "of the soak; 0 is as fast as 64 clients can"),
        ("retention", 60, "of results in the soak, in seconds"), ("kill-every", 3, "rounds of the soak"), ("port", 23500, "of the first node"),
    ]:
        parser.add_argument(f"--{name}", type=int, default=default, help=f"{text} (default {default})")
    parser.add_argument("--minutes", type=float, default=30, help="of the soak (default 30)")
    newest = max(Path("/usr/lib/postgresql").glob("*/bin"), default=None)
    parser.add_argument("--postgres", type=Path, default=newest, help="the folder of initdb and pgbench")
    parser.add_argument("--service", type=Path, default=SERVICE / "target/release/versus-postgres", help="the HTTP service before PostgreSQL")
    parser.add_argument("--no-postgres", action="store_true", help="measures only synod")
    options = parser.parse_args()
    if options.mode in (None, *COMPARISONS) and not options.postgres and not options.no_postgres:
        parser.error("PostgreSQL was not found: give --postgres or --no-postgres")
    if options.mode in (None, "rate") and not options.no_postgres and not options.service.exists():
        parser.error(f"{options.service} does not exist: run `cargo build --release` in {SERVICE}")
    if (options.orders or 0) > ORDERS_MAX:
        parser.error(f"--orders: the shop creates at most {ORDERS_MAX}")
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    for mode in [options.mode] if options.mode else ["rate", "growth", "overload"]:
        print(f"\n{mode}", flush=True)
        defaults = {"seconds": 60} if mode in COMPARISONS else {"seconds": 8, "shards": 1} if mode == "counts" else OTHER_DEFAULTS
        modes[mode](argparse.Namespace(**vars(options) | {name: getattr(options, name) or it for name, it in defaults.items()}))


def measure_rate(options: argparse.Namespace) -> None:
    print(f"runs of {options.seconds} s, {options.items} items, {USERS} users")
    for delay_ms in options.sync_delays:
        print(f"\nsyncs take {delay_ms:g} ms longer" if delay_ms else "\nsyncs as the disk has them")
        print("clients  system       orders  checkouts/s  ratio  p99, ms  worst  client, µs  nodes, µs  wake-ups  memory, MB  flushes  merges  not paid")
        with slow_syncs(delay_ms) as server_env:
            compare_rates(options, server_env, options.chart if delay_ms == options.sync_delays[0] else None)


def compare_rates(options: argparse.Namespace, server_env: dict[str, str], chart_file: Path | None) -> None:
    counts = options.clients or [1, 64, 256]
    for count in counts:
        orders = options.orders or enough_orders(count, WARM_UP_SECONDS + options.seconds)
        peer = None if options.no_postgres else measure_peers(options, count, orders, server_env)
        pools = [options.shards] if options.shards else [1, 12] if count == 64 else [1]
        runs = [measure_shop(options, shards, count, orders, peer, server_env) for shards in pools]
        if chart_file and count == (64 if 64 in counts else counts[0]):
            title = f"Checkouts in each second, with {counted(count, 'client')} and {counted(pools[0], 'shard')}"
            chart_file.write_text(chart(title, *runs[0], peer))


def enough_orders(clients: int, seconds: int) -> int:
    """For 5,000 checkouts a second of one client, and for 20,000 of many."""
    return min(min(5000 * clients, 20_000) * seconds, ORDERS_MAX)


def measure_peers(options: argparse.Namespace, count: int, orders: int, server_env: dict[str, str]) -> Answers:
    """Prints the rows of PostgreSQL. Gives the answers under pgbench."""
    sizes = {"items": options.items, "users": USERS, "orders": orders}
    peer, client_seconds = measure_postgres(options.postgres, TABLES, [CHECKOUT], count, options.seconds, sizes, server_env)
    print(f"{count:7}  PostgreSQL {orders:8} {rate_columns(peer, peer)} {client_seconds * 1e6:11.0f}", flush=True)
    if options.timeline:
        print("  checkouts:", *peer.timeline)
    served, client_seconds = measure_service(options.postgres, options.service, count, options.seconds, sizes, server_env)
    print(f"{count:7}  with HTTP  {orders:8} {rate_columns(served, peer)} {client_seconds * 1e6:11.0f}", flush=True)
    return peer


def measure_shop(
    options: argparse.Namespace, shards: int, count: int, orders: int, peer: Answers | None, server_env: dict[str, str]
) -> tuple[Answers, list[int]]:
    """Prints one row. Gives the answers, and the flushes of each second."""
    with running_shop(options.shop, options.port, shards, options.items, USERS, **server_env) as shop:
        pids = list(shop.nodes())
        for pid in pids:
            check_preloaded(pid, server_env)
        shop.create_orders(orders)
        shop.settle()
        with shop.clients(count, nodes=3) as clients:
            clients.run(WARM_UP_SECONDS)
            client_start, nodes_start = time.process_time(), shop.processor_seconds()
            earlier_wake_ups = wake_ups(pids)
            with sampling(shop, "synod_entity_merges_total", "synod_entity_run_merges_total") as samples:
                run = clients.run(options.seconds)
            client_seconds, nodes_seconds = time.process_time() - client_start, shop.processor_seconds() - nodes_start
            woken = wake_ups(pids) - earlier_wake_ups
        flushes, merges = ([round(after - before) for before, after in pairwise(column)] for column in zip(*samples))
        assert run.timeline and run.paid, "the run has no second with checkouts: raise --orders"
        print(
            f"{count:7}  {counted(shards, 'shard'):10} {orders:8} {rate_columns(run, peer)} {client_seconds / len(run.paid) * 1e6:11.0f}"
            f" {nodes_seconds / len(run.paid) * 1e6:10.0f} {woken / len(run.paid):9.1f} {shop.memory_bytes() / 1e6:11.0f} {sum(flushes):8} {sum(merges):7}"
            f" {run.failed + len(run.refused):9}{'' if shop.unpaid else f'   the orders ran out after {run.seconds:.0f} s'}", flush=True,
        )
    if options.timeline:
        for second, (paid, flushed, merged) in enumerate(zip(run.timeline, flushes, merges), 1):
            print(f"{second:5} s {paid:7}{' flush' * flushed}{' merge' * merged}")
    return run, flushes


def measure_counts(options: argparse.Namespace) -> None:
    """Each count has a period of its own, so that counting one does not change another."""
    print(f"periods of {options.seconds} s, {counted(options.shards, 'shard')}, {options.items} items, {USERS} users")
    print("clients   orders  wake-ups  system calls  allocations")
    for count in options.clients or [1, 64]:
        orders = options.orders or ORDERS_MAX
        with running_shop(options.shop, options.port, options.shards, options.items, USERS) as shop, allocation_probes(options.shop) as allocated:
            shop.create_orders(orders)
            shop.settle()
            pids = list(shop.nodes())
            with shop.clients(count, nodes=3) as clients:
                clients.run(WARM_UP_SECONDS)
                earlier = wake_ups(pids)
                paid = len(clients.run(options.seconds).paid)
                woken = (wake_ups(pids) - earlier) / paid
                system_calls, allocations = (count_for_each(clients, pids, event, options.seconds) for event in (SYSTEM_CALLS, allocated))
            assert shop.unpaid, "the orders ran out: raise --orders"
        print(f"{count:7} {orders:8} {woken:9.1f} {system_calls:13.1f} {allocations:12.0f}", flush=True)


def count_for_each(clients: Clients, pids: list[int], event: str, seconds: int) -> float:
    """The number of these events of perf for each checkout."""
    with counting(pids, event) as events:
        paid = len(clients.run(seconds).paid)
    return events.value / paid


@contextmanager
def sampling(shop: Shop, *names: str) -> Iterator[list[list[float]]]:
    """Collects the totals of these metrics at the start, after each second, and at the end."""
    samples, has_ended = [shop.totals(*names)], threading.Event()
    start = time.monotonic()

    def sample() -> None:
        while not has_ended.wait(start + len(samples) - time.monotonic()):
            samples.append(shop.totals(*names))
        samples.append(shop.totals(*names))

    with ThreadPoolExecutor() as threads:
        sampler = threads.submit(sample)
        try:
            yield samples
        finally:
            has_ended.set()
        sampler.result()


def measure_transfers(options: argparse.Namespace) -> None:
    accounts, counts = options.items, options.clients or [64, 256]
    command = [options.shop, "bench", "entities", "--json", "--measure=transfers", "--runs=1", f"--clients={','.join(map(str, counts))}"]
    pools: dict[int, dict[str, float]] = {}
    for shards in [options.shards] if options.shards else [1, 12]:
        text = subprocess.check_output([*command, f"--shards={shards}", f"--entities={accounts}", f"--seconds={options.seconds}"], text=True)
        pools[shards] = {figure["name"]: figure["median"] for figure in map(json.loads, text.splitlines())}
    print(f"runs of {options.seconds} s, {accounts} accounts")
    print("work          clients  system      transfers/s  ratio  p99, ms  worst")
    for name, draw in [("transfer", f"random(1, {accounts})"), ("hot_transfer", f"random_zipfian(1, {accounts}, 1.5)")]:
        scripts = [f"\\set payer {draw}\n\\set payee {draw}\n{statement}" for statement in TRANSFERS]
        for count in counts:
            peer = None
            if not options.no_postgres:
                peer, _ = measure_postgres(options.postgres, ACCOUNTS, scripts, count, options.seconds, {"accounts": accounts}, {})
                print(f"{name:13} {count:7}  PostgreSQL {rate_columns(peer, peer)}")
            for shards, figures in pools.items():
                # A short run has no worst second.
                rate, p99, worst = (figures.get(f"{name}_{count}{it}", math.nan) for it in ("", "_p99", "_worst_second"))
                print(f"{name:13} {count:7}  {counted(shards, 'shard'):10} {columns(rate, p99 / 1000, worst, peer)}", flush=True)


def rate_columns(run: Answers, peer: Answers | None) -> str:
    return columns(run.rate(), p99_ms(run.paid), run.worst_second(), peer)


def columns(rate: float, p99: float, worst_second: float, peer: Answers | None) -> str:
    ratio = f"{rate / peer.rate():.2f}" if peer else "-"
    return f"{rate:12.0f} {ratio:>6} {p99:8.1f} {worst_second:6.2f}"


def counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def run_clients(shop: Shop, count: int, seconds: float) -> Answers:
    shop.settle()
    with shop.clients(count) as clients:
        clients.run(seconds / 8)
        answers = clients.run(seconds)
    assert shop.unpaid, "the orders ran out: raise --orders"
    return answers


def measure_growth(options: argparse.Namespace) -> None:
    """Caches fill at first, so only the second half counts."""
    with running_shop(options.shop, options.port, options.shards, FEW, FEW) as shop:
        shop.create_orders(options.orders)
        shop.settle()
        samples = [(0, shop.memory_bytes())]
        with shop.clients(256) as clients:
            while shop.unpaid:
                samples.append((samples[-1][0] + len(clients.run(0.5).paid), shop.memory_bytes()))
    for paid, memory in samples[:: -max(len(samples) // 8, 1)][::-1]:
        print(f"{paid:9} checkouts {memory / 1e6:6.0f} MB a node")
    later = samples[(len(samples) - 1) // 2 :]
    slope = linear_regression([it[0] for it in later], [it[1] for it in later]).slope
    print(f"{slope:.0f} bytes a node for each checkout of the second half")


def measure_overload(options: argparse.Namespace) -> None:
    with running_shop(options.shop, options.port, options.shards, FEW, FEW) as shop:
        shop.create_orders(options.orders * 3 // 2)
        best = max(run_clients(shop, count, options.seconds / 2).rate() for count in (256, 512))
        shop.settle()
        terms = shop.terms()
        # A node accepts no more.
        connections = min(10_000, resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 4) * 9 // 10
        with shop.clients(connections) as clients:
            onset = clients.run(OVERLOAD_ONSET_SECONDS, options.factor * best)
            before = time.process_time()
            steady = clients.run(options.seconds, options.factor * best)
            cores = (time.process_time() - before) / steady.seconds
        assert shop.unpaid, "the orders ran out: raise --orders"
        print(f"best rate of 256 and 512 clients: {best:.0f} a second")
        print("        answers/s  checkouts/s  of the best  p99, ms  p99 of refusals, ms  failed")
        for name, run in [("onset", onset), ("steady", steady)]:
            print(
                f"{name:6} {run.rate() + len(run.refused) / run.seconds:10.0f} {run.rate():12.0f} {run.rate() / best:12.0%}"
                f" {p99_ms(run.paid):8.0f} {p99_ms(run.refused):20.0f} {run.failed:7}"
            )
        print(f"{shop.terms() - terms:.0f} elections; the clients used {cores:.2f} cores")


def soak(options: argparse.Namespace) -> None:
    """Each round replaces the same orders and pays them all, so the live data has a fixed size."""
    with running_shop(options.shop, options.port, options.shards, FEW, FEW, SHOP_RESULTS_KEPT_SECONDS=str(options.retention)) as shop:
        start, rounds, orders = time.monotonic(), 0, options.orders // 3
        written: dict[int, tuple[float, float, float]] = {}
        print("minute  checkouts/s  p99, ms  repeated  memory, MB  disk, MB   (of a node)")
        while time.monotonic() - start < options.minutes * 60:
            rounds += 1
            kills = options.kill_every > 0 and rounds % options.kill_every == 0
            shop.create_orders(orders)
            with shop.clients(512 if options.rate else 64, nodes=3) as clients:
                first = clients.run(1, options.rate)
                if kills:
                    written |= bytes_written(shop)
                    os.kill(list(shop.nodes())[rounds // options.kill_every % 3], signal.SIGKILL)
                rest = clients.run(600 + orders / (options.rate or 100), options.rate)
            assert not shop.unpaid, f"{len(shop.unpaid)} orders stay unpaid"
            shop.await_nodes()
            print(
                f"{(time.monotonic() - start) / 60:6.1f} {orders / (first.seconds + rest.seconds):12.0f} {p99_ms(first.paid + rest.paid):8.0f}"
                f" {sum(it.failed + len(it.refused) for it in (first, rest)):9} {shop.memory_bytes() / 1e6:11.0f}"
                f" {shop.disk_bytes() / 1e6:9.0f}{'   kill -9' if kills else ''}", flush=True,
            )
        paid = rounds * orders
        log, files, device = (sum(column) / 3 / paid for column in zip(*(written | bytes_written(shop)).values()))
        print(f"creating and paying an order adds {log:.0f} bytes to a node's log")
        print(f"write amplification: {files / log:.1f} with snapshots and copies, {device / log:.1f} as the kernel counts pages")
        credit, stock = shop.taken("/payment/find_user", FEW, "credit"), shop.taken("/stock/find", FEW, "stock")
        assert credit == stock == 2 * paid, f"{paid} checkouts took {credit} of credit and {stock} pieces"
        print(f"{paid} checkouts took exactly their credit and stock")


def bytes_written(shop: Shop) -> dict[int, tuple[float, float, float]]:
    """For each process: new records of the log, all bytes of logs and snapshots, and the kernel's count."""
    written = {}
    for pid, address in shop.nodes().items():
        log, copied, snapshots = (metric(address, f"synod_{it}_bytes_total") for it in ("log", "log_copied", "snapshot"))
        written[pid] = (log - copied, log + snapshots, float(process_figure(pid, "io", "write_bytes")))
    return written


if __name__ == "__main__":
    main()
