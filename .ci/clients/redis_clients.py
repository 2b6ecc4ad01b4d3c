#!/usr/bin/env -S python3 -B
"""Real Redis clients at a real node: redis-cli, redis-benchmark, ioredis, and redis-py in both versions of the protocol.

Then replies and speed beside redis-server, a cache on two nodes, and libraries at three. Run `.ci/run packages` first.
"""

import argparse
import os
import shutil
import subprocess
import sys
from pathlib import Path

from lib.sandbox import HOST, Sandbox, free_ports, given_or_built, sandbox

LIBRARIES = ["redis>=5,<8", "django-redis>=6,<7", "limits>=5,<6", "celery>=5.5,<6"]
ROUNDS = int(os.environ.get("ROUNDS", 1))
IOREDIS = """
const assert = require("node:assert/strict");
const Redis = require("ioredis");

(async () => {
    for (const db of [0, 1]) {
        const client = new Redis({ host: "127.0.0.1", port: Number(process.argv[2]), db });
        const replies = await client.multi().set("js", 1, "EX", 100).incr("js").exec();
        assert.deepEqual(replies, [[null, "OK"], [null, 2]]);
        await client.hset("js-hash", { name: "ada" });
        assert.deepEqual(await client.hgetall("js-hash"), { name: "ada" });
        await client.quit();
    }
})();
"""


def install(folder: Path) -> None:
    """Runs outside the sandbox, because the installers need the user's settings."""
    subprocess.run([sys.executable, "-m", "venv", folder / "python"], check=True)
    subprocess.run([folder / "python/bin/pip", "install", "--quiet", "--disable-pip-version-check", *LIBRARIES], check=True)
    subprocess.run([*"npm install --silent --no-audit --no-fund --ignore-scripts --prefix".split(), folder, "ioredis@5"], check=True)


def start_node(box: Sandbox, synod: str, name: str, *settings: str) -> tuple[int, int]:
    """Returns its ports for QUIC and for Redis."""
    quic, port = free_ports(2)
    (box.folder / f"{name}.toml").write_text(f"""
        cluster = "shop"
        node = "{name}"
        directory = "{name}"
        listen = {{ quic = "{HOST}:{quic}", redis = "{HOST}:{port}" }}
        redis.caches = {{ 1 = "pages" }}
        tls = {{ authority = "ca/ca.pem", certificate = "ca/{name}.pem", key = "ca/{name}-key.pem" }}
    """)
    box.start_node(name, synod, "node", *(f"--set={it}" for it in settings))
    await_database(box, port, 1)
    return quic, port


def await_database(box: Sandbox, port: int, database: int) -> None:
    command = f"redis-cli -p {port} -n {database} dbsize"
    box.until(command, lambda: box.attempt(command).stdout.strip().isdigit(), 30, 0.1)


def expect(box: Sandbox, port: int, command: str, wanted: str, stdin: str = "") -> None:
    found = box.run(f"redis-cli -p {port} {command}", stdin).rstrip("\n")
    assert found == wanted, f"{command}: wanted {wanted}, got {found}"


def run_script(box: Sandbox, name: str, *arguments: object) -> None:
    box.start_job(name, [str(it) for it in (box.folder / "python/bin/python", Path(__file__).resolve().with_name(name), *arguments)])
    box.wait(name, 900)
    print(box.log(name), end="", flush=True)


def measure(box: Sandbox, what: str, port: int, requests: int) -> None:
    for line in box.run(f"redis-benchmark -p {port} --dbnum 1 -P 16 -r 100000 -t set,get -n {requests} --csv").splitlines()[-2:]:
        print(what, *line.split(",")[:2], sep=",", flush=True)


def check_clients(box: Sandbox, port: int) -> None:
    await_database(box, port, 0)
    expect(box, port, "set greeting hello", "OK")
    expect(box, port, "get greeting", "hello")
    expect(box, port, "-3 hset user name ada age 36", "2")
    expect(box, port, "", "OK\nQUEUED\nQUEUED\n1\n2", "MULTI\nINCR n\nINCR n\nEXEC\n")
    box.run(f"node - {port}", IOREDIS)
    run_script(box, "redis_protocols.py", port)
    print(box.run(f"redis-benchmark -p {port} -P 16 -t set,get,incr,hset -n 20000 -q --csv"), end="")


def compare_with_redis(box: Sandbox, port: int) -> None:
    # Debian's redis-server is a link to this program of redis-tools. Its own package would start a service.
    (box.folder / "redis-server").symlink_to(shutil.which("redis-check-rdb") or sys.exit("install redis-tools"))
    (peer,) = free_ports(1)
    box.start("redis-server", ["./redis-server", "--bind", HOST, "--port", str(peer), "--save", ""])
    await_database(box, peer, 1)
    run_script(box, "redis_compare.py", peer, port, os.environ.get("REDIS_SEED", 0))
    for _ in range(ROUNDS):
        measure(box, "synod", port, 1_000_000)
        measure(box, "redis-server", peer, 1_000_000)


def check_shared_cache(box: Sandbox, one: int, two: int) -> None:
    def numbers(first: int = 1, step: int = 1, prefix: str = "") -> str:
        return "\n".join(f"{prefix}{it}" for it in range(first, 201, step))

    expect(box, two, "-n 1 flushdb", "OK")
    expect(box, one, f"-n 1 mset {numbers()}", "OK")
    expect(box, two, f"-n 1 mget {numbers(1, 2)}", numbers(2, 2))
    assert sorted(keys := box.run(f"redis-cli -p {two} -n 1 --scan").split(), key=int) == numbers(1, 2).split(), keys
    expect(box, one, "exists 1", "0")
    assert (reply := box.run(f"redis-cli -p {one} -n 1 msetnx {numbers(prefix='x')}")).startswith("CROSSSLOT "), reply
    expect(box, one, "-n 1 msetnx " + numbers(prefix="{x}"), "1")
    expect(box, two, f"-n 1 del {numbers()}", "100")
    expect(box, one, "-n 1 dbsize", "100")
    count = "redis-benchmark -p {} --dbnum 1 -c 10 -n 2000 -q incr visits"
    box.start_job("count", count.format(one).split())
    box.run(count.format(two))
    box.wait("count")
    expect(box, two, "-n 1 get visits", "4000")
    print("the cache on two nodes: good")
    for _ in range(ROUNDS):
        measure(box, "synod on two nodes", one, 200_000)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", help="The command `synod`. Default: a new release build.")
    synod = given_or_built(parser.parse_args().binary)
    with sandbox() as box:
        install(box.folder)
        box.issue(synod, ["node-1", "node-2", "node-3"])
        quic, first = start_node(box, synod, "node-1")
        check_clients(box, first)
        compare_with_redis(box, first)
        # These two hold no data of the map.
        _, second = start_node(box, synod, "node-2", f"join={HOST}:{quic}")
        check_shared_cache(box, first, second)
        _, third = start_node(box, synod, "node-3", f"join={HOST}:{quic}", "redis.cache_splits_transactions=true")
        run_script(box, "redis_libraries.py", 1, first, second, third)


main()
