"""The shop with a continuous backup, and its restore after the loss of all disks."""

import json
import shutil
import time
from collections.abc import Callable

from lib.proxy_servers import Server, processor_seconds
from lib.sandbox import HOST, Sandbox, consecutive_ports
from lib.shop_cluster import PLENTY, Shop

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
