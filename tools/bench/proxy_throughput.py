#!/usr/bin/env python3
"""Measures the API gateway beside nginx and HAProxy with wrk, in turns, and passes a large body through each. For Linux.

    tools/bench/proxy_throughput.py target/release/synod

It needs nginx, haproxy and wrk on PATH. The origin is another nginx. All three proxies add the same headers.
Rates and latencies need a quiet machine. Processor time for each request depends less on other load.
"""

import argparse
import http.client
import re
import shutil
import socketserver
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from lib import proxy_servers as servers
from lib.proxy_servers import Server, processes, processor_seconds
from lib.sandbox import HOST, TIMEOUT_SECONDS, Sandbox, sandbox, serve

BLOCK = bytes(1_000_000)
MILLISECONDS = {"us": 0.001, "ms": 1.0, "s": 1000.0}


@dataclass(frozen=True)
class Run:
    rate: float
    p99_ms: float
    user_us: float
    system_us: float


class LargeOrigin(socketserver.StreamRequestHandler):
    """Reads a body, and answers with one of the same size."""

    def handle(self) -> None:
        head = b"".join(iter(lambda: self.rfile.readline().rstrip(b"\r\n"), b""))
        length = re.search(rb"content-length: (\d+)", head, re.IGNORECASE)
        blocks = sum(len(self.rfile.read(len(BLOCK))) for _ in range(int(length[1]) // len(BLOCK))) // len(BLOCK) if length else 0
        self.wfile.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n" % (blocks * len(BLOCK)))
        for _ in range(blocks):
            self.wfile.write(BLOCK)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("synod", type=lambda it: str(Path(it).resolve()), help="an optimised build")
    for name, default, text in [
        ("threads", 1, "of each proxy"), ("connections", 64, "of wrk"), ("seconds", 5, "of each run"),
        ("rounds", 5, "runs of each proxy"), ("megabytes", 1000, "of the large body; 0 skips it"),
    ]:
        parser.add_argument(f"--{name}", type=int, default=default, help=f"{text} (default {default})")
    options = parser.parse_args()
    for program in ("nginx", "haproxy", "wrk"):
        if not shutil.which(program):
            parser.error(f"{program} is not on PATH")
    measure_rates(options)
    if options.megabytes:
        measure_large_body(options)


def proxies(box: Sandbox, options: argparse.Namespace, origin: int) -> dict[str, Server]:
    starts = {"nginx": (servers.nginx_proxy, "nginx"), "haproxy": (servers.haproxy, "haproxy"), "synod": (servers.synod, options.synod)}
    return {name: start(box, program, origin, options.threads) for name, (start, program) in starts.items()}


def measure_rates(options: argparse.Namespace) -> None:
    with sandbox() as box:
        origin = servers.nginx(box, "nginx", 1, "", f"return 200 {'x' * 100};")
        compare({name: [server] for name, server in proxies(box, options, origin.port).items()}, options)


def compare(started: dict[str, list[Server]], options: argparse.Namespace) -> None:
    """Measures chains of proxies in turns. wrk calls the first of each."""
    runs: dict[str, list[Run]] = {name: [] for name in started}
    names = list(started)
    for chain in started.values():
        run_wrk(chain, options.connections, 1)
    for turn in range(options.rounds):
        first = turn % len(names)
        for name in names[first:] + names[:first]:
            runs[name].append(run_wrk(started[name], options.connections, options.seconds))
    print(f"{options.threads} thread(s), {options.connections} connections, medians of {options.rounds} runs of {options.seconds} s")
    print(f"{'':8} {'requests/s':>10} {'(min-max)':>15} {'of nginx':>8} {'p99, ms':>8} {'of nginx':>8}   processor for each request, µs")
    for name, own in runs.items():
        rates, rate, p99 = [it.rate for it in own], median(it.rate for it in own), median(it.p99_ms for it in own)
        user, system = median(it.user_us for it in own), median(it.system_us for it in own)
        print(
            f"{name:8} {rate:10.0f} {f'({min(rates):.0f}-{max(rates):.0f})':>15} {rate / median(it.rate for it in runs['nginx']):8.2f}"
            f" {p99:8.2f} {p99 / median(it.p99_ms for it in runs['nginx']):8.2f}   {user + system:.1f} = {user:.1f} user + {system:.1f} system"
        )


def run_wrk(chain: list[Server], connections: int, seconds: int) -> Run:
    before = processor_seconds(*chain)
    command = ["wrk", "-t1", f"-c{connections}", f"-d{seconds}s", "--latency", f"http://{HOST}:{chain[0].port}/api/items/7"]
    text = subprocess.check_output(command, text=True)
    user, system = (after - earlier for after, earlier in zip(processor_seconds(*chain), before))
    found = re.search(r"99%\s+([\d.]+)(\w+)\s+(\d+) requests in.*Requests/sec:\s+([\d.]+)", text, re.DOTALL)
    if not found or "Non-2xx" in text or "Socket errors" in text:
        raise AssertionError(f"requests failed:\n{text}")
    each_us = 1e6 / int(found[3])
    return Run(float(found[4]), float(found[1]) * MILLISECONDS[found[2]], user * each_us, system * each_us)


def measure_large_body(options: argparse.Namespace) -> None:
    print(f"\n{options.megabytes} MB up, then down\n{'':8} {'seconds':>8} {'processor, s':>13} {'growth of peak memory, MB':>26}")
    with sandbox() as box:
        for name, server in proxies(box, options, serve(LargeOrigin)).items():
            pass_body(server, 0)
            for process in processes(server):
                # Sets the peak to the present size.
                (process / "clear_refs").write_text("5")
            memory, processor, start = peak_megabytes(server), sum(processor_seconds(server)), time.monotonic()
            pass_body(server, options.megabytes)
            print(
                f"{name:8} {time.monotonic() - start:8.1f} {sum(processor_seconds(server)) - processor:13.2f}"
                f" {peak_megabytes(server) - memory:26.1f}"
            )


def pass_body(server: Server, blocks: int) -> None:
    client = http.client.HTTPConnection(HOST, server.port, timeout=TIMEOUT_SECONDS)
    client.request("POST", "/", (BLOCK for _ in range(blocks)), {"Content-Length": str(blocks * len(BLOCK))})
    response = client.getresponse()
    size = sum(map(len, iter(lambda: response.read(len(BLOCK)), b"")))
    client.close()
    if (response.status, size) != (200, blocks * len(BLOCK)):
        raise AssertionError(f"status {response.status} with {size} bytes")


def peak_megabytes(server: Server) -> float:
    lines = [line for it in processes(server) for line in (it / "status").read_text().splitlines()]
    return sum(int(line.split()[1]) for line in lines if line.startswith("VmHWM:")) * 1024 / 1e6


if __name__ == "__main__":
    main()
