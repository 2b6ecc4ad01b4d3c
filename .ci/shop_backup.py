#!/usr/bin/env python3
"""Measures the continuous backup of the sample shop on three processes. For Linux, on a quiet machine.

    .ci/shop_backup.py target/release                 # all modes, with backups in a folder
    .ci/shop_backup.py target/release loss --s3       # with `minio` from the PATH

loss  seconds of checkouts that are lost when all disks fail under load, just before the next segment; then an audit of the money
rate  checkouts a second and their p99, with and without the continuous backup
fold  the time and memory of `backup --at latest`, beside the time in which the entries were written
idle  bytes that an idle cluster adds to the place
"""

import argparse
import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median

from proxy_measure import processor_seconds
from proxy_servers import Server
from s3_store import Store
from sandbox import HOST, Sandbox, consecutive_ports, sandbox
from shop_clients import p99_ms
from shop_measure import run_clients
from shop_servers import PLENTY, Shop

NODES = ["east", "north", "west"]
# Users, and items.
FEW = 100


class SavedShop(Shop):
    """Three nodes with their own files, which stay down when they are killed. An interval of 0 leaves only the full backups."""

    def __init__(self, box: Sandbox, place: str, interval: float, shards: int) -> None:
        super().__init__(box, consecutive_ports(3)[0], FEW, FEW)
        self.place, self.interval, self.shards = place, interval, shards
        box.configure("synod", NODES, f"backup = {{ directory = '{place}', log_interval_ms = {interval * 1000:.0f} }}")
        self.start_nodes()
        self.post(f"/stock/batch_init/{FEW}/{PLENTY}/1")
        self.post(f"/payment/batch_init/{FEW}/{PLENTY}")
        if interval:
            self.await_saved()

    def start_nodes(self) -> None:
        for name, port in zip(NODES, self.ports):
            self.box.start_node(name, "shop", "--set", f"listen.app={HOST}:{port}", SHOP_SHARDS=str(self.shards))
        self.await_nodes()

    def nodes(self) -> dict[int, str]:
        return {self.box.processes[name].pid: self.box.http(name) for name in NODES}

    def processor_seconds(self) -> float:
        return sum(sum(processor_seconds(Server(port, self.box.processes[name]))) for name, port in zip(NODES, self.ports))

    def listed(self) -> str:
        return self.box.attempt(f"synod backup {self.place} --list --json").stdout

    def latest_point(self) -> float:
        """In seconds since 1970, or 0."""
        return max((int(it["to_ms"]) for it in map(json.loads, self.listed().splitlines()) if it["state"] == "covered"), default=0) / 1000

    def await_saved(self) -> None:
        await_point(self.box, self.latest_point, lambda: self.post("/payment/create_user"))

    def audit(self) -> int:
        """The number of checkouts, once those that were open at the restored point have ended."""
        def balanced() -> list[int]:
            credit, stock = self.taken("/payment/find_user", FEW, "credit"), self.taken("/stock/find", FEW, "stock")
            return [credit // 2] if credit == stock else []

        return self.box.until("as much credit as stock to be taken", balanced)[0]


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


def await_point(box: Sandbox, latest: Callable[[], float], write: Callable[[], object]) -> tuple[float, float]:
    """Waits for a point with all earlier writes, and gives the times of a point before it and of itself.

    An idle cluster takes no point, so this writes. The time of a point is the end of its cut, so the first new one may lack some.
    """
    def point_after(start: float) -> float:
        def is_listed() -> float | None:
            write()
            return point if (point := latest()) > start else None

        return box.until("a new point", is_listed, pause_max=0)

    earlier = point_after(time.time())
    return earlier, point_after(earlier)


def measure_loss(options: argparse.Namespace) -> None:
    with saved_shop(options, options.interval) as shop:
        lose_all_disks(shop, options.orders, rate=options.orders / options.interval / 10)


def lose_all_disks(shop: SavedShop, orders: int, rate: float) -> None:
    """Kills the nodes under load, deletes their directories, restores each by itself, and audits the money."""
    box = shop.box
    shop.create_orders(orders)
    shop.await_saved()
    # How many checkouts were acknowledged by each time.
    paid = [(time.time(), 0)]
    with shop.clients(64, nodes=3) as clients:
        def sell() -> None:
            count = len(clients.run(0.1, rate).paid)
            paid.append((time.time(), paid[-1][1] + count))

        def sell_more() -> None:
            for _ in range(5):
                sell()

        while not paid[-1][1]:
            sell()
        earlier, listed = await_point(box, shop.latest_point, sell_more)
        while time.time() < listed + shop.interval * 0.98:
            sell()
        assert shop.unpaid, "the orders ran out: raise --orders"
        for name in NODES:
            box.processes[name].kill()
        end = time.time()
        box.kill(*NODES)
    for name in NODES:
        shutil.rmtree(box.folder / name)
    restored = (box.run(f"shop restore {shop.place} --newest --partly --json --config {name}.toml") for name in NODES)
    [point] = {int(json.loads(it)["taken_ms"]) / 1000 for it in restored}
    assert point >= earlier, f"the restore went back to {point}, and the list had {listed}"
    shop.start_nodes()
    kept, due = shop.audit(), max(count for at, count in paid if at < point)
    assert kept >= due > 0, f"{due} checkouts were acknowledged before the point, and {kept} are restored"
    lost = end - next((at for at, count in paid if count > kept), end)
    print(f"{kept} of {paid[-1][1]} checkouts are restored; those of the last {lost:.1f} s are lost", flush=True)
    with shop.clients(64, nodes=3) as clients:
        shop.unpaid.clear()
        shop.unpaid.extend(range(min(orders, paid[-1][1] + 1000)))
        total = len(shop.unpaid)
        clients.run(600)
    assert shop.audit() == total, "an order that is sent again after the restore has to be paid exactly once"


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
