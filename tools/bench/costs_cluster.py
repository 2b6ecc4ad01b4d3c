"""Runs the program of tools/costs as three nodes, and measures the processor time of its work."""

import json
import random
import resource
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path

from lib.sandbox import HOST, Sandbox, consecutive_ports, request, sandbox
from lib.shop_cluster import Cluster, metric

ORDERS_PER_CUSTOMER = 100
WORDS = "please ring twice leave it at the door gift wrap call first no onions second floor".split()


class CostsCluster(Cluster):
    def __init__(self, box: Sandbox, program: str) -> None:
        # The operator's ports are 80 higher.
        super().__init__(box, "costs", consecutive_ports(83)[0])
        self.program = program
        self.caller = 0
        self.idle_share = 0.0

    def choose_caller(self) -> None:
        """Takes a node that does not host the shard, and measures what idle nodes use."""
        self.run("entity.event", 2_000, 1_000)
        rounds = [metric(f"{HOST}:{port + 80}", "synod_entity_commit_seconds_count") for port in self.ports]
        self.caller = rounds.index(max(rounds)) + 1
        self.run("entity.event", 2_000, 1_000)
        before = self.processor_seconds()
        time.sleep(1)
        self.idle_share = self.processor_seconds() - before

    def run(self, work: str, calls: int, size: int = 1, first: int = 0, window: int = 64, node: int = 0) -> float:
        """`node` counts from the caller. Gives the figure that the work has measured itself."""
        with closing(HTTPConnection(HOST, self.ports[(self.caller + node) % 3], timeout=1_800)) as connection:
            load = json.dumps({"first": first, "calls": calls, "size": size, "window": window})
            connection.request("POST", f"/run/{work}", load, {"Content-Type": "application/json"})
            answer = connection.getresponse()
            text = answer.read()
            assert answer.status == 200, (work, text)
            return float(text)

    def cost(
        self, work: str, calls: int, size: int = 1, first: int = 0, window: int = 64, node: int = 0, deliveries: int = 0, pause: float = 0
    ) -> float:
        """Microseconds for each call, until so many deliveries have followed and the pause has passed."""
        awaited = self.delivered() + deliveries
        with self.measuring() as seconds:
            self.run(work, calls, size, first, window, node)
            self.box.until(f"the deliveries of {work}", lambda: not deliveries or self.delivered() >= awaited, pause_max=0.2)
            time.sleep(pause)
        return seconds[0] * 1e6 / calls

    def command_cost(self, count: int, command: str) -> float:
        """Microseconds of the nodes and of one of the program's commands, for each of so many entities."""
        address = [] if "--backup" in command else ["--addr", f"{HOST}:{self.ports[self.caller % 3] + 80}"]
        before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        with self.measuring() as seconds:
            self.box.run([self.program, *command.split(), *address])
        return (seconds[0] + sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before) * 1e6 / count

    @contextmanager
    def measuring(self) -> Iterator[list[float]]:
        """Afterwards the list has the nodes' processor time, with the flushes that the work has begun, and without their idle time."""
        self.settle()
        seconds: list[float] = []
        before, began = self.processor_seconds(), time.monotonic()
        yield seconds
        self.settle()
        seconds.append(self.processor_seconds() - before - self.idle_share * (time.monotonic() - began))

    def settle(self) -> None:
        """Waits until the nodes use less than a fifth of a core."""

        def is_quiet() -> bool:
            before = self.processor_seconds()
            time.sleep(0.2)
            return self.processor_seconds() - before < 0.04 + 0.2 * self.idle_share

        self.box.until("idle nodes", is_quiet)

    def delivered(self) -> int:
        return sum(int(request(f"{HOST}:{port}", "GET /delivered")[1]) for port in self.ports)


@contextmanager
def running_costs(program: str, settings: dict[str, str]) -> Iterator[CostsCluster]:
    with sandbox() as box:
        nodes = CostsCluster(box, program)
        nodes.start(program, **settings)
        nodes.choose_caller()
        yield nodes


def write_orders(path: Path, count: int) -> None:
    """A CSV file with random ids, amounts and notes, in no order of its customers."""
    draw = random.Random(count)
    with path.open("w") as file:
        print("id,customer,cents,note,visits", file=file)
        for number in draw.sample(range(count), count):
            note = " ".join(draw.choices(WORDS, k=draw.randrange(1, 8)))
            print(f"{draw.getrandbits(64):016x},customer {number // ORDERS_PER_CUSTOMER:06},{draw.randrange(100, 50_000)},{note},0", file=file)
