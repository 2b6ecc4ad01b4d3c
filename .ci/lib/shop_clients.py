"""HTTP clients that check out orders of the shop. Unlike wrk, they can keep a rate, and repeat an order until it is paid."""

import collections
import math
import select
import socket
import time
from dataclasses import dataclass, field
from statistics import median

from lib.sandbox import HOST


@dataclass
class Answers:
    """The latencies in seconds of one period."""

    seconds: float = 0
    paid: list[float] = field(default_factory=list)
    refused: list[float] = field(default_factory=list)
    failed: int = 0
    # The number of successes in each whole second.
    timeline: list[int] = field(default_factory=list)

    def rate(self) -> float:
        return len(self.paid) / self.seconds

    def worst_second(self) -> float:
        """As a share of the median second."""
        return min(self.timeline) / max(median(self.timeline), 1)


def p99_ms(latencies: list[float]) -> float:
    return sorted(latencies)[len(latencies) * 99 // 100] * 1000 if latencies else math.nan


class Clients:
    """Takes orders from the queue, and puts back those that were not paid."""

    def __init__(self, ports: list[int], orders: collections.deque[int], connections: int) -> None:
        self.ports, self.orders, self.connections = collections.deque(ports), orders, connections
        self.poll = select.epoll()
        self.sockets: dict[int, socket.socket] = {}
        self.idle: collections.deque[int] = collections.deque()
        # The order and the start of each open request, and the part of its answer that has arrived.
        self.open: dict[int, tuple[int, float, bytes]] = {}

    def run(self, seconds: float, rate: float = 0) -> Answers:
        """Ends early once all orders are paid. Without a rate, each connection sends again as soon as it has its answer."""
        answers, start, sent = Answers(), time.monotonic(), 0
        while True:
            elapsed = time.monotonic() - start
            while len(answers.timeline) < int(min(elapsed, seconds)):
                answers.timeline.append(len(answers.paid) - sum(answers.timeline))
            if elapsed >= seconds or not (self.orders or self.open):
                break
            due = int(elapsed * rate) - sent if rate else self.connections
            sent += due
            # Requests that find no free connection are not made up for.
            for _ in range(min(due, len(self.orders), self.connections - len(self.open))):
                self.send(self.orders.popleft())
            if rate:
                time.sleep(0.005)
            for number, _ in self.poll.poll(0 if rate else 0.1):
                self.receive(number, answers)
        answers.seconds = elapsed
        return answers

    def close(self) -> None:
        """Waits for the open requests."""
        while self.open:
            ready = self.poll.poll(60)
            assert ready, f"{len(self.open)} requests got no answer"
            for number, _ in ready:
                self.receive(number, Answers())
        for connection in self.sockets.values():
            connection.close()
        self.poll.close()

    def send(self, order: int) -> None:
        try:
            # A single client calls the nodes in turn, as it would through a load balancer.
            number = self.idle.popleft() if self.idle and len(self.sockets) >= len(self.ports) else self.connect()
            start = time.monotonic()
            self.sockets[number].sendall(b"POST /orders/checkout/%d HTTP/1.1\r\nHost: shop\r\n\r\n" % order)
            self.open[number] = (order, start, b"")
        except OSError:
            self.orders.appendleft(order)

    def connect(self) -> int:
        self.ports.rotate()
        connection = socket.create_connection((HOST, self.ports[0]))
        self.poll.register(connection, select.EPOLLIN)
        self.sockets[connection.fileno()] = connection
        return connection.fileno()

    def receive(self, number: int, answers: Answers) -> None:
        try:
            part = self.sockets[number].recv(4096)
        except OSError:
            part = b""
        if not part or number not in self.open:
            self.sockets.pop(number).close()
            if number in self.open:
                self.orders.appendleft(self.open.pop(number)[0])
                answers.failed += 1
            elif number in self.idle:
                self.idle.remove(number)
            return
        order, start, text = self.open.pop(number)
        text += part
        # Each answer of this route is one flat JSON object.
        if not text.endswith(b"}"):
            self.open[number] = (order, start, text)
            return
        self.idle.append(number)
        if text.startswith(b"HTTP/1.1 200"):
            answers.paid.append(time.monotonic() - start)
            return
        assert text.startswith(b"HTTP/1.1 503"), text
        self.orders.appendleft(order)
        if b"retry-after" in text:
            answers.refused.append(time.monotonic() - start)
        else:
            answers.failed += 1
