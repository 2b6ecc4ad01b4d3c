"""One load generator for HTTP and PostgreSQL. It uses one thread and callbacks, since it shares the processor with the servers."""

import collections
import itertools
import math
import select
import socket
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial

from lib.sandbox import HOST

TICK_SECONDS = 0.001
# Nodes close a connection that has been idle for 5 s.
IDLE_SECONDS_MAX = 3


class Outcome(Enum):
    DONE = auto()
    # Not executed, and with Retry-After.
    REFUSED = auto()
    NOT_EXECUTED = auto()
    UNKNOWN = auto()
    # The client's pool had no free connection in time.
    UNSENT = auto()


@dataclass(slots=True)
class Call:
    """Its latency counts from the time at which it was due, so a late generator hides no wait."""

    text: str
    due: float
    outcome: Outcome = Outcome.UNKNOWN
    seconds: float = math.inf


Callback = Callable[[Outcome], None]


@dataclass(slots=True)
class Exchange:
    connection: socket.socket
    callback: Callback
    sent: float
    received: bytes = b""


class Pool(ABC):
    """A bounded number of connections to one port. A request waits at most 200 ms for one."""

    def __init__(self, port: int, size: int, timeout_seconds: float = 30) -> None:
        self.port = port
        self.size = size
        self.timeout_seconds = timeout_seconds
        self.poll = select.epoll()
        self.waiting: collections.deque[tuple[float, str, Callback]] = collections.deque()
        self.idle: list[tuple[float, socket.socket]] = []
        self.open: collections.OrderedDict[int, Exchange] = collections.OrderedDict()

    @abstractmethod
    def encode(self, text: str) -> bytes: ...

    @abstractmethod
    def decode(self, answer: bytes) -> Outcome | None:
        """None while the answer is incomplete."""

    def connect(self) -> socket.socket:
        return socket.create_connection((HOST, self.port))

    def submit(self, text: str, callback: Callback) -> None:
        self.waiting.append((time.monotonic() + 0.2, text, callback))

    def advance(self) -> None:
        for number, _ in self.poll.poll(0, self.size):
            self.receive(number)
        now = time.monotonic()
        for number in list(itertools.takewhile(lambda it: now - self.open[it].sent > self.timeout_seconds, self.open)):
            self.abandon(number)
        while self.waiting and self.waiting[0][0] < now:
            _, _, callback = self.waiting.popleft()
            callback(Outcome.UNSENT)
        while self.waiting and len(self.open) < self.size:
            _, text, callback = self.waiting.popleft()
            connection = self.take_connection()
            self.open[connection.fileno()] = Exchange(connection, callback, now)
            self.poll.register(connection, select.EPOLLIN)
            # The next read reports a broken connection.
            with suppress(ConnectionError):
                connection.sendall(self.encode(text))

    def take_connection(self) -> socket.socket:
        while self.idle:
            since, connection = self.idle.pop()
            if time.monotonic() - since < IDLE_SECONDS_MAX:
                return connection
            connection.close()
        return self.connect()

    def receive(self, number: int) -> None:
        exchange = self.open[number]
        try:
            part = exchange.connection.recv(4096)
        except ConnectionError:
            part = b""
        exchange.received += part
        if not part:
            self.abandon(number)
        elif outcome := self.decode(exchange.received):
            del self.open[number]
            self.poll.unregister(number)
            if b"connection: close" in exchange.received:
                exchange.connection.close()
            else:
                self.idle.append((time.monotonic(), exchange.connection))
            exchange.callback(outcome)

    def abandon(self, number: int) -> None:
        exchange = self.open.pop(number)
        exchange.connection.close()
        exchange.callback(Outcome.UNKNOWN)


class HttpPool(Pool):
    def encode(self, text: str) -> bytes:
        return f"{text} HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode()

    def decode(self, answer: bytes) -> Outcome | None:
        head, separator, body = answer.partition(b"\r\n\r\n")
        if not separator or len(body) < int(head.partition(b"content-length:")[2].split()[0]):
            return None
        if head.startswith(b"HTTP/1.1 200"):
            return Outcome.DONE
        assert head.startswith((b"HTTP/1.1 5", b"HTTP/1.1 429", b"HTTP/1.1 408")), answer
        if b'"not_executed"' not in body:
            return Outcome.UNKNOWN
        return Outcome.REFUSED if b"retry-after" in head else Outcome.NOT_EXECUTED


class PostgresPool(Pool):
    """Sends simple queries in version 3 of the protocol, to a server that asks for no password."""

    READY_FOR_QUERY = b"Z\0\0\0\5I"

    def connect(self) -> socket.socket:
        connection = super().connect()
        connection.sendall(with_length(b"\0\3\0\0user\0postgres\0\0"))
        greeting = b""
        while not greeting.endswith(self.READY_FOR_QUERY):
            part = connection.recv(4096)
            assert part, greeting
            greeting += part
        return connection

    def encode(self, text: str) -> bytes:
        return b"Q" + with_length(text.encode() + b"\0")

    def decode(self, answer: bytes) -> Outcome | None:
        assert b"SERROR\0" not in answer, answer
        return Outcome.DONE if answer.endswith(self.READY_FOR_QUERY) else None


def with_length(payload: bytes) -> bytes:
    return (len(payload) + 4).to_bytes(4, "big") + payload


class Load:
    """Sends numbered requests to the pools in turn. A failed attempt is repeated at once."""

    def __init__(self, pools: list[Pool], text_of: Callable[[int], str], attempts: int = 1) -> None:
        self.pools = collections.deque(pools)
        self.texts = map(text_of, itertools.count())
        self.attempts = attempts
        self.unanswered = 0

    def at_rate(self, rate: float, seconds: float) -> list[Call]:
        """An open loop: answers do not change the rate. The calls are complete after `drain`."""
        start = time.monotonic()
        calls: list[Call] = []
        for number in range(round(rate * seconds)):
            due = start + number / rate
            while time.monotonic() < due:
                self.tick()
            calls.append(self.begin(due))
        return calls

    def with_clients(self, clients: int, seconds: float = math.inf, count: float = math.inf) -> list[Call]:
        """A closed loop: each client sends again when it has its answer."""
        end = time.monotonic() + seconds
        calls: list[Call] = []
        while time.monotonic() < end and len(calls) < count:
            if self.unanswered < clients:
                calls.append(self.begin(time.monotonic()))
            else:
                self.tick()
        self.drain()
        return calls

    def drain(self) -> None:
        while self.unanswered:
            self.tick()

    def tick(self) -> None:
        time.sleep(TICK_SECONDS)
        for pool in list(self.pools):
            pool.advance()

    def begin(self, due: float) -> Call:
        call = Call(next(self.texts), due)
        self.unanswered += 1
        self.send(call, 1)
        return call

    def send(self, call: Call, attempt: int) -> None:
        self.pools.rotate()
        self.pools[0].submit(call.text, partial(self.end_attempt, call, attempt))

    def end_attempt(self, call: Call, attempt: int, outcome: Outcome) -> None:
        if outcome != Outcome.DONE and attempt < self.attempts:
            self.send(call, attempt + 1)
            return
        call.outcome = outcome
        call.seconds = time.monotonic() - call.due
        self.unanswered -= 1
