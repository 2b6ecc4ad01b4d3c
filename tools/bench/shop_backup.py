#!/usr/bin/env python3
"""Measures the continuous backup of the sample shop on three processes. For Linux, on a quiet machine.

    tools/bench/shop_backup.py target/release                 # all modes, with backups in a folder
    tools/bench/shop_backup.py target/release loss --s3       # with `minio` from the PATH

loss  seconds of checkouts that are lost when all disks fail under load, just before the next segment; then an audit of the money
rate  checkouts a second and their p99, with and without the continuous backup
fold  the time and memory of `backup --at latest`, beside the time in which the entries were written
idle  bytes that an idle cluster adds to the place
"""

import argparse
import json
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median

from lib.s3_store import Store
from lib.sandbox import sandbox
from lib.saved_shop import NODES, SavedShop, lose_all_disks
from lib.shop_clients import p99_ms
from shop_throughput import run_clients


def main() -> None:
    modes = {"loss": measure_loss, "rate": measure_rate, "fold": measure_fold, "idle": measure_idle}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=lambda it: Path(it).resolve(), help="the folder with optimised builds of shop and synod")
    parser.add_argument("mode", nargs="?", choices=modes)
    parser.add_argument("--s3", action="store_true", help="keep the backups in MinIO")
    for name, default, text in [
        ("interval", 10, "between segments, in seconds"), ("shards", 1, "of the pool"), ("orders", 500_000, "of each run"),
        ("seconds", 30, "of each run of rate, and of idle"), ("runs", 3, "of rate"), ("rounds", 1, "of fold, which each pay all orders"),
    ]:
        parser.add_argument(f"--{name}", type=int, default=default, help=f"{text} (default {default})")
    options = parser.parse_args()
    os.environ["PATH"] = f"{options.programs}:{os.environ['PATH']}"
    for mode in [options.mode] if options.mode else modes:
        print(f"\n{mode}", flush=True)
        modes[mode](options)


@contextmanager
def saved_shop(options: argparse.Namespace, interval: int) -> Iterator[SavedShop]:
    with sandbox() as box:
        if options.s3:
            box.env |= Store(box).env
        yield SavedShop(box, "s3://backups/shop" if options.s3 else "backups", interval, options.shards)


def measure_loss(options: argparse.Namespace) -> None:
    with saved_shop(options, options.interval) as shop:
        lose_all_disks(shop, options.orders, rate=options.orders / options.interval / 10)


def measure_rate(options: argparse.Namespace) -> None:
    print("interval  checkouts/s  p99, ms")
    runs: dict[int, list[tuple[float, float]]] = {0: [], options.interval: []}
    for interval in [*runs] * options.runs:
        with saved_shop(options, interval) as shop:
            shop.create_orders(options.orders)
            answers = run_clients(shop, 64, options.seconds)
            assert not interval or shop.latest_point() > time.time() - options.seconds, "no segment was written"
        runs[interval].append((answers.rate(), p99_ms(answers.paid)))
        print(f"{interval or 'off':>8} {answers.rate():12.0f} {p99_ms(answers.paid):8.1f}", flush=True)
    off, on = ([median(column) for column in zip(*it)] for it in runs.values())
    print(f"medians, with / without: {on[0] / off[0]:.2f} of the rate, {on[1] / off[1]:.2f} of the p99")


def measure_fold(options: argparse.Namespace) -> None:
    with saved_shop(options, options.interval) as shop:
        start = time.monotonic()
        for _ in range(options.rounds):
            shop.create_orders(options.orders)
            with shop.clients(64) as clients:
                clients.run(3600)
        written = time.monotonic() - start
        shop.await_saved()
        shop.box.kill(*NODES)
        bases = [it for it in map(json.loads, shop.listed().splitlines()) if "file" in it]
        assert len(bases) == 1, f"a later full backup shortens the fold: {bases}"
        start = time.monotonic()
        fold = subprocess.Popen(f"shop backup {shop.place} --at latest point".split(), cwd=shop.box.folder, env=shop.box.env)
        _, status, usage = os.wait4(fold.pid, 0)
        folded = time.monotonic() - start
        assert status == 0, status
    print(f"written in {written:.1f} s, folded in {folded:.1f} s: {written / folded:.1f} times as fast, in {usage.ru_maxrss / 1024:.0f} MiB")


def measure_idle(options: argparse.Namespace) -> None:
    with sandbox() as box:
        shop = SavedShop(box, "backups", options.interval, options.shards)

        def size() -> int:
            return sum(it.stat().st_size for it in (box.folder / "backups").rglob("*") if it.is_file())

        time.sleep(3 * options.interval)
        before = size()
        time.sleep(options.seconds)
        print(f"{size() - before} bytes in {options.seconds} s, with {len(shop.nodes())} nodes")


if __name__ == "__main__":
    main()
