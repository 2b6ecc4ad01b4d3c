#!/usr/bin/env python3
"""Measures checkouts of the sample shop on three processes. For Linux, on a quiet machine.

    .ci/shop_measure.py target/release/shop                      # rate, growth and overload
    .ci/shop_measure.py target/release/shop soak --minutes 30
    .ci/shop_measure.py target/release/synod transfers

rate      checkouts a second beside a stored function of PostgreSQL: 64 and 256 clients, and 10 hot items
growth    memory of a node for each further checkout
overload  a multiple of the best rate, from clients that ignore Retry-After
soak      memory, disk and p99 over time, with short retention and kills; then write amplification, and a check of the money
transfers `synod bench entities --measure transfers` beside PostgreSQL: 64 and 256 clients, random and hot accounts
"""

import argparse
import json
import os
import resource
import signal
import subprocess
import time
from pathlib import Path
from statistics import linear_regression

from shop_clients import Answers, p99_ms
from shop_servers import ACCOUNTS, TABLES, TRANSFERS, Shop, metric, postgres_rates, process_figure, running_shop

# Users and items in the modes that do not depend on their number.
FEW = 1000
# A node needs three seconds to tell an overload from a burst.
OVERLOAD_ONSET_SECONDS = 5


def main() -> None:
    modes = {"rate": measure_rate, "growth": measure_growth, "overload": measure_overload, "soak": soak, "transfers": measure_transfers}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("shop", type=lambda it: str(Path(it).resolve()), help="an optimised build; for transfers, of synod")
    parser.add_argument("mode", nargs="?", choices=modes)
    for name, default, text in [
        ("seconds", 8, "of each run"), ("orders", 200_000, "of rate and growth; overload has half more, a round of the soak a third"), ("items", 100_000, "and users, in rate; accounts in transfers"),
        ("shards", 12, "of the pool"), ("factor", 10, "of the overload"), ("rate", 0, "of the soak; 0 is as fast as 64 clients can"),
        ("retention", 60, "of results in the soak, in seconds"), ("kill-every", 3, "rounds of the soak"), ("port", 23500, "of the first node"),
    ]:
        parser.add_argument(f"--{name}", type=int, default=default, help=f"{text} (default {default})")
    parser.add_argument("--minutes", type=float, default=30, help="of the soak (default 30)")
    newest = max(Path("/usr/lib/postgresql").glob("*/bin"), default=None)
    parser.add_argument("--postgres", type=Path, default=newest, help="the folder of initdb and pgbench")
    options = parser.parse_args()
    if options.mode in (None, "rate", "transfers") and not options.postgres:
        parser.error("PostgreSQL was not found: give --postgres")
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    for mode in [options.mode] if options.mode else ["rate", "growth", "overload"]:
        print(f"\n{mode}", flush=True)
        modes[mode](options)


def measure_rate(options: argparse.Namespace) -> None:
    print("  items  clients  checkouts/s  p99, ms  not paid  PostgreSQL  ratio")
    for items, counts in [(options.items, [64, 256]), (10, [64])]:
        with running_shop(options.shop, options.port, options.shards, items, options.items) as shop:
            shop.create_orders(options.orders)
            runs = [run_clients(shop, count, options.seconds) for count in counts]
        orders = max(options.orders, 15_000 * options.seconds * len(counts))
        peers = postgres_rates(options.postgres, TABLES, ["select checkout();"], counts, options.seconds, items=items, users=options.items, orders=orders)
        for count, run, peer in zip(counts, runs, peers):
            print(
                f"{items:7} {count:8} {run.rate():12.0f} {p99_ms(run.paid):8.0f} {run.failed + len(run.refused):9}"
                f" {peer:11.0f} {run.rate() / peer:6.2f}", flush=True,
            )


def measure_transfers(options: argparse.Namespace) -> None:
    accounts, counts = options.items, [64, 256]
    command = [options.shop, "bench", "entities", "--json", "--measure=transfers", f"--shards={options.shards}", "--runs=1"]
    lines = subprocess.check_output([*command, f"--entities={accounts}", f"--seconds={options.seconds}"], text=True).splitlines()
    figures = {figure["name"]: figure["median"] for figure in map(json.loads, lines)}
    print("work          clients  transfers/s  p99, ms  PostgreSQL  ratio")
    for name, draw in [("transfer", f"random(1, {accounts})"), ("hot_transfer", f"random_zipfian(1, {accounts}, 1.5)")]:
        scripts = [f"\\set payer {draw}\n\\set payee {draw}\n{statement}" for statement in TRANSFERS]
        for count, peer in zip(counts, postgres_rates(options.postgres, ACCOUNTS, scripts, counts, options.seconds, accounts=accounts)):
            rate, p99 = figures[f"{name}_{count}"], figures[f"{name}_{count}_p99"] / 1000
            print(f"{name:13} {count:7} {rate:12.0f} {p99:8.0f} {peer:11.0f} {rate / peer:6.2f}", flush=True)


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
