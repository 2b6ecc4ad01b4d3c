"""A temporary folder, loopback addresses and processes for one check. Processes inherit no keys, endpoints or kubeconfig."""

import contextlib
import http.client
import http.server
import json
import os
import random
import signal
import socket
import socketserver
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
HOST = "127.0.0.1"
# Bounds a run that fails.
TIMEOUT_SECONDS = 180


class Sandbox:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.env = {"PATH": os.environ["PATH"], "HOME": str(folder), "NO_COLOR": "1", "GOGC": "400"}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.parents: set[str] = set()
        self.jobs: set[str] = set()
        self.network = f"127.{random.randint(100, 250)}.{random.randint(0, 250)}"
        self.hosts: dict[str, str] = {}

    def host(self, name: str) -> str:
        """Each name has a loopback address of its own, so fixed ports do not collide."""
        return self.hosts.setdefault(name, f"{self.network}.{len(self.hosts) + 1}")

    def start(self, name: str, command: list[str], **env: str) -> None:
        stdin = subprocess.PIPE if "--exit-with-stdin" in command else subprocess.DEVNULL
        with (self.folder / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(command, cwd=self.folder, env=self.env | env, stdin=stdin, stdout=log, stderr=log)

    def start_parent(self, name: str, command: list[str], **env: str) -> None:
        """Starts a process that has to end its children, so that it gets SIGTERM before SIGKILL."""
        self.parents.add(name)
        self.start(name, command, **env)

    def start_job(self, name: str, command: list[str], **env: str) -> None:
        """Starts a process that may end by itself, with success."""
        self.jobs.add(name)
        self.start(name, command, **env)

    def log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text()

    def events(self, name: str, event: str) -> list[Any]:
        """The events of one kind that a program with `--json` has printed so far."""
        printed = (json.loads(line) for line in self.log(name).split("\n")[:-1] if line.startswith("{"))
        return [it for it in printed if it.get("event") == event]

    def wait(self, name: str, seconds: float = TIMEOUT_SECONDS) -> None:
        code = self.processes[name].wait(seconds)
        assert code == 0, f"{name} ended with {code}"
        del self.processes[name]

    def stop(self, name: str, seconds: float = TIMEOUT_SECONDS) -> None:
        self.processes[name].terminate()
        self.wait(name, seconds)

    def kill(self, *names: str) -> None:
        for name in names:
            process = self.processes.pop(name)
            if name in self.parents:
                process.terminate()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(TIMEOUT_SECONDS)
            process.kill()
            process.wait()

    def ended(self) -> list[str]:
        """The processes that ended unexpectedly. Other threads may start and kill some meanwhile."""
        ended = [(name, it) for name, it in self.processes.copy().items() if it.poll() is not None]
        return [name for name, it in ended if self.processes.get(name) is it and (it.returncode or name not in self.jobs)]

    def attempt(self, command: str | list[str], stdin: str = "", /, **env: str) -> subprocess.CompletedProcess[str]:
        words = command.split() if isinstance(command, str) else command
        return subprocess.run(
            words, cwd=self.folder, env=self.env | env, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_SECONDS
        )

    def run(self, command: str | list[str], stdin: str = "", /, **env: str) -> str:
        done = self.attempt(command, stdin, **env)
        assert done.returncode == 0, done
        return done.stdout

    def refuses(self, command: str, cause: str, /, **env: str) -> None:
        done = self.attempt(command, **env)
        assert done.returncode == 1 and cause in done.stderr, (cause, done)

    def until(self, what: str, check: Callable[[], T | None], seconds: float = TIMEOUT_SECONDS, pause_max: float = 1) -> T:
        end, pause = time.monotonic() + seconds, 0.1
        while not (found := check()):
            ended = self.ended()
            assert not ended, f"{ended} ended during the wait for {what}"
            assert time.monotonic() < end, f"waited {seconds} s for {what}"
            time.sleep(pause := min(pause * 1.5, pause_max))
        return found

    def succeeds(self, command: str | list[str], text: str = "", /, **env: str) -> None:
        """Repeats a command that may fail at first, until it succeeds and prints the text."""
        try:
            self.until(str(command), lambda: (done := self.attempt(command, **env)).returncode == 0 and text in done.stdout)
        except AssertionError:
            print(self.attempt(command, **env))
            raise

    def certify(self, name: str) -> Path:
        """Creates NAME.pem and NAME.key for the address of that name."""
        self.run(
            f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -keyout {name}.key -out {name}.pem"
            f" -addext subjectAltName=IP:{self.host(name)} -addext basicConstraints=critical,CA:FALSE"
        )
        return self.folder / f"{name}.pem"

    def issue(self, synod: str, names: list[str]) -> None:
        """Creates the authority of the cluster `shop` and the certificates of its nodes, in the folder `ca`."""
        for line in "init --cluster shop", *(f"issue --name {name}" for name in names):
            self.run([synod, "ca", *line.split(), "--dir", "ca"])

    def configure(self, synod: str, names: list[str], settings: str) -> None:
        """Writes NAME.toml for each node of a new cluster, in a form that every release reads."""
        self.issue(synod, names)
        for name in names:
            peers = ", ".join(f'{peer} = "{self.host(peer)}:7000"' for peer in names if peer != name)
            (self.folder / f"{name}.toml").write_text(f"""
                cluster = "shop"
                node = "{name}"
                directory = "{name}"
                listen = {{ quic = "{self.host(name)}:7000", http = "{self.http(name)}" }}
                tls = {{ authority = "ca/ca.pem", certificate = "ca/{name}.pem", key = "ca/{name}-key.pem" }}
                peers = {{ {peers} }}
                {settings}
            """)

    def http(self, name: str) -> str:
        return f"{self.host(name)}:8080"

    def start_node(self, name: str, *command: str, **env: str) -> None:
        self.start(name, [*command, "--exit-with-stdin", "--config", str(self.folder / f"{name}.toml")], **env)

    def await_ready(self, name: str) -> None:
        self.until(f"{name} to be ready", lambda: request(self.http(name), "GET /readyz")[0] == 200)


@contextlib.contextmanager
def sandbox() -> Iterator[Sandbox]:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with tempfile.TemporaryDirectory() as folder:
        box = Sandbox(Path(folder))
        try:
            yield box
        except BaseException:
            for name in box.processes.copy():
                print(f"---- the end of {name}.log", *box.log(name).splitlines()[-15:], sep="\n")
            raise
        finally:
            box.kill(*box.processes)


def request(
    address: str, line: str, body: bytes = b"", headers: dict[str, str] | None = None, tls: ssl.SSLContext | None = None
) -> tuple[int, bytes, dict[str, str]]:
    """Sends a request such as "GET /". A broken connection has the status 0."""
    method, path = line.split()
    connection = http.client.HTTPSConnection(address, context=tls) if tls else http.client.HTTPConnection(address)
    connection.timeout = 70
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.request(method, path, body or None, headers or {})
        answer = connection.getresponse()
        return answer.status, answer.read(), {name.lower(): value for name, value in answer.getheaders()}
    return 0, b"", {}


class Handler(http.server.BaseHTTPRequestHandler):
    """The base of a mock that prints nothing."""

    def reply(self, body: bytes, status: int = 200) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        pass


def serve(handler: type[socketserver.BaseRequestHandler], port: int = 0) -> int:
    """Runs a mock until the script ends, and returns its port."""
    server = http.server.ThreadingHTTPServer((HOST, port), handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port


def free_ports(count: int) -> list[int]:
    """Ports that are free for both TCP and UDP."""
    ports: list[int] = []
    with contextlib.ExitStack() as stack:
        while len(ports) < count:
            tcp, udp = (stack.enter_context(socket.socket(type=it)) for it in (socket.SOCK_STREAM, socket.SOCK_DGRAM))
            tcp.bind((HOST, 0))
            try:
                udp.bind(tcp.getsockname())
            except OSError:
                continue
            ports.append(tcp.getsockname()[1])
    return ports


def consecutive_ports(count: int) -> range:
    """Free TCP ports, below those that the system hands out."""
    while True:
        first = random.randrange(25_000, 25_900)
        with contextlib.suppress(OSError):
            for port in range(first, first + count):
                socket.create_server((HOST, port)).close()
            return range(first, first + count)


def given_or_built(synod: str | None) -> str:
    """The absolute path of the command `synod`. Builds it if none is given."""
    if synod:
        return str(Path(synod).resolve(strict=True))
    root = Path(__file__).resolve().parents[2]
    subprocess.run("cargo build --release --locked --package synod-cli".split(), cwd=root, check=True)
    return str(root / os.environ.get("CARGO_TARGET_DIR", "target") / "release/synod")
