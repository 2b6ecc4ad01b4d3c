"""Runs a cluster from the archive of a release, and compares its answers with the expected ones. Its ports are part of the data."""

import contextlib
import http.client
import itertools
import json
import shutil
import socket
import sys
import threading
import time
import tomllib
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import quote

from lib.sandbox import HOST, TIMEOUT_SECONDS, Sandbox

CONNECTIONS = threading.local()
# The distance from a node's HTTP port to the port of the program's routes.
APP_PORT_OFFSET = 10
TIMEOUTS = ["--set=raft.election_timeout_ms=1500", "--set=raft.heartbeat_ms=250"]


def unpack(box: Sandbox, archive: str, synod: str) -> Any:
    """Returns the expected answers. The archive holds no certificates, so this issues them."""
    box.run(["tar", "-xJf", archive])
    box.issue(synod, sorted({file.stem for file in box.folder.glob("*/*.toml")}))
    return json.loads((box.folder / "expected.json").read_text())


class Cluster:
    def __init__(self, box: Sandbox, folder: str, program: str) -> None:
        self.box, self.folder, self.program, self.backup = box, folder, program, f"{folder}/all.backup"
        files = sorted(box.folder.glob(f"{folder}/*.toml"))
        self.names = [f"{folder}/{file.stem}" for file in files]
        settings = [tomllib.loads(file.read_text()) for file in files]
        self.quic = [port_of(it["listen"]["quic"]) for it in settings]
        self.http = [port_of(it["listen"]["http"]) for it in settings]
        # Says whether the node at this HTTP port has started.
        self.has_started: Callable[[int], bool] = is_ready
        # The program's own routes, or the gateway.
        self.public = [port_of(it["listen"].get("app") or it["proxy"]["listen"]) for it in settings]

    @contextlib.contextmanager
    def running(self, *arguments: str, **env: str) -> Iterator[None]:
        """Ends with `kill -9`. After a failure the sandbox does that, and prints the logs."""
        await_free(socket.SOCK_DGRAM, self.quic)
        await_free(socket.SOCK_STREAM, self.http + self.public)
        for name in self.names:
            self.box.start_node(name, self.program, *arguments, **env)
        for port in self.http:
            self.box.until(f"a ready node at port {port}", lambda: self.has_started(port))
        yield
        self.box.kill(*self.names)

    def migrate(self, *arguments: str, **env: str) -> None:
        """The start refuses the directories, and names the command. That command changes each directory once."""
        start = [self.program, *arguments, f"--config={self.names[0]}.toml"]
        self.box.refuses(" ".join(start), "migrate --config FILE --all-stopped", **env)
        for result, name in itertools.product(("migrated", "current"), self.names):
            answer = self.box.run([self.program, "migrate", f"--config={name}.toml", "--all-stopped", "--json"], **env)
            expect(f"the migration of {name}", json.loads(answer), {"result": result})

    def restore(self, *options: str) -> None:
        for directory in self.box.folder.glob(f"{self.folder}/data-*"):
            shutil.rmtree(directory)
        self.box.run([self.program, "restore", self.backup, *options, *(f"--config={name}.toml" for name in self.names)])


def is_ready(port: int) -> bool:
    return request(port, "GET", "/readyz")[0] == 200


def port_of(address: str) -> int:
    return int(address.removeprefix(f"{HOST}:"))


def attempts(what: str) -> Iterator[None]:
    """Yields until the caller leaves its loop, and fails the run after the timeout."""
    end = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < end:
        yield
        time.sleep(0.2)
    sys.exit(f"FAILED: waited {TIMEOUT_SECONDS} s for {what}")


def await_free(kind: socket.SocketKind, ports: list[int]) -> None:
    for port in ports:
        for _ in attempts(f"port {port} to be free"):
            with socket.socket(type=kind) as probe, contextlib.suppress(OSError):
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, kind == socket.SOCK_STREAM)
                probe.bind((HOST, port))
                break


def request(port: int, method: str, path: str, body: str | None = None, context: str | None = None) -> tuple[int, str]:
    """Sends one request. A broken connection counts as 503."""
    connection = vars(CONNECTIONS).setdefault(str(port), http.client.HTTPConnection(HOST, port, timeout=70))
    # A write gets a new connection, because the node may have closed an idle one.
    if method != "GET":
        connection.close()
    headers = {"Synod-Context": context} if context else {}
    # These can ask every shard, which takes longer than the default timeout on a busy machine.
    if method == "GET" and path.startswith(("/admin/", "/indexes/")):
        headers["Synod-Timeout-Ms"] = "60000"
    try:
        connection.request(method, path, body, headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    except (OSError, http.client.HTTPException) as error:
        connection.close()
        return 503, str(error)


def ask(port: int, path: str, method: str = "GET", body: str | None = None) -> Any:
    """The answer as JSON or text, or the status of a refusal. Repeats the request while the node is unavailable."""
    end = time.monotonic() + TIMEOUT_SECONDS
    while (answer := request(port, method, path, body))[0] >= 500 and time.monotonic() < end:
        time.sleep(0.2)
    status, text = answer
    if status >= (500 if method == "GET" else 300):
        sys.exit(f"FAILED: {method} {path} at port {port}: {status} {text}")
    if status >= 300:
        return status
    with contextlib.suppress(ValueError):
        return json.loads(text)
    return text


def send(port: int, line: str) -> Any:
    """Sends `METHOD PATH BODY`, and returns the answer or the status of a refusal."""
    method, path, *body = line.split(" ", 2)
    port += APP_PORT_OFFSET if path.startswith("/app/") else 0
    end = time.monotonic() + TIMEOUT_SECONDS
    while (answer := request(port, method, quote(path, safe="/?&="), *body))[0] >= 500:
        is_repeatable = method != "POST" or ".Read&" in path or "not_executed" in answer[1]
        assert is_repeatable and time.monotonic() < end, f"{line:.200} at port {port}: {answer}"
        time.sleep(0.2)
    return answer[0] if answer[0] >= 300 else json.loads(answer[1])


def matches(found: Any, wanted: Any) -> bool:
    """Whether both are equal, apart from fields that a later version added."""
    match found, wanted:
        case dict(), dict():
            return wanted.keys() <= found.keys() and all(matches(found[key], wanted[key]) for key in wanted)
        case list(), list():
            return len(found) == len(wanted) and all(map(matches, found, wanted))
    return bool(found == wanted)


def expect(what: str, found: Any, wanted: Any) -> None:
    if not matches(found, wanted):
        sys.exit(f"FAILED: {what}: found {found!r:.500}, expected {wanted!r:.500}")


def read(what: str, ports: list[int], wanted: dict[str, Any], get: Callable[[int, str], Any] = ask, threads: int = 8) -> None:
    """Reads each path at each port. The first answer has to be right."""
    places = list(itertools.product(ports, wanted))
    assert places, f"the archive has no {what}"
    pool = ThreadPoolExecutor(threads)
    try:
        for (port, path), found in zip(places, pool.map(lambda place: get(*place), places)):
            expect(f"{path} at port {port}", found, wanted[path])
    finally:
        pool.shutdown(cancel_futures=True)
    if len(places) > 1:
        print(f"  {what}: {len(places)} answers", flush=True)


def read_eventually(what: str, ports: list[int], wanted: dict[str, Any], get: Callable[[int, str], Any] = ask, threads: int = 8) -> None:
    """The same for answers that may lag."""
    end = time.monotonic() + TIMEOUT_SECONDS

    def settled(port: int, path: str) -> Any:
        while not matches(found := get(port, path), wanted[path]) and time.monotonic() < end:
            time.sleep(0.2)
        return found

    read(what, ports, wanted, settled, threads)
