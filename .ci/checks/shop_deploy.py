#!/usr/bin/env python3
"""Deploys the shop behind nginx by the commands of docs/operations/operations.md. Then replaces each node under load, adds a machine,
renews, and kills a node.

    sudo .ci/checks/shop_deploy.py target/release/synod target/release/shop /usr/sbin/nginx

A machine is a network namespace with its own /etc, /var and /usr/local/bin, on a network without a way out.
Short scripts stand in for ssh, scp and systemctl: a node runs with its unit's command and user, but without systemd's sandbox.
It needs root, because install.sh creates a user.
"""

import argparse
import contextlib
import json
import os
import re
import resource
import shutil
import signal
import ssl
import sys
from pathlib import Path

from lib.sandbox import Sandbox, request, sandbox
from lib.shop_traffic import WRITE, traffic

PAGE = Path(__file__).resolve().parents[2] / "docs/operations/operations.md"
NODES = [f"10.0.0.{number}" for number in range(1, 5)]
BALANCER = "10.0.0.9"
COMMANDS_MAX = 5
OPEN_PAGES = 3000
# One address gets only a share of a node's connections.
VISITORS = [f"10.0.0.{number}" for number in range(100, 200)]
OWN_FOLDERS = ["etc", "var/lib", "var/log", "usr/local/bin"]
STAND_INS = {
    "ssh": """
        machine=$HOME/${1#root@}
        exec nsenter --net --mount --target "$(cat "$machine/pid")" sh -c "cd '$machine' && ${*:2}"
    """,
    "scp": """
        target=${!#}
        target=${target#root@}
        exec cp "${@:1:$#-1}" "$HOME/${target/://}"
    """,
    "systemctl": """
        if [ "$1" = stop ]; then
            pid=$(cat /var/lib/shop.pid)
            kill "$pid"
            # Nothing reaps the ended process.
            while grep -qsv ') Z ' /proc/"$pid"/task/*/stat; do sleep 0.05; done
        fi
        [ "$1" = enable ] || [ "$1" = start ] || exit 0
        key() { sed -n "s/^$1=//p" /etc/systemd/system/shop.service; }
        install -d -m "$(key StateDirectoryMode)" -o "$(key User)" "/var/lib/$(key StateDirectory)"
        cd /
        setpriv --reuid "$(key User)" --regid "$(key User)" --clear-groups $(key ExecStart) </dev/null >>/var/log/shop 2>&1 &
        echo $! >/var/lib/shop.pid
    """,
}
NGINX = """
daemon off; user root; pid /var/lib/nginx.pid; error_log stderr;
events { worker_connections 768; }
http { access_log off; add_header Node $upstream_addr; include conf.d/*.conf; include sites-enabled/*; }
"""
# For a machine that runs all nodes, and other checks beside them.
TIMEOUTS = {"SYNOD_RAFT_ELECTION_TIMEOUT_MS": "1500", "SYNOD_RAFT_HEARTBEAT_MS": "250"}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for program in "synod", "shop", "nginx":
        parser.add_argument(program, type=lambda it: Path(it).resolve())
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.inside:
        isolated = "unshare --net --pid --fork --kill-child --mount-proc".split()
        os.execvp("unshare", [*isolated, sys.executable, "-B", *sys.argv, "--inside"])
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with sandbox() as box:
        install(box, {"synod": options.synod, "shop": options.shop, "nginx": options.nginx})
        box.run("ip -batch -", "link add hub type bridge\naddr add 10.0.0.254/24 dev hub\nlink set hub up\n")
        for address in *NODES, BALANCER:
            start_machine(box, address)
        start_nginx(box)
        try:
            deploy(box)
            roll_out(box)
            check_rights(box)
            check_existing_users(box)
            add_machine(box)
            renew(box)
            lose_machine(box)
        except BaseException:
            for log in box.folder.glob("*/var/log/shop"):
                print(f"---- the end of {log}", *log.read_text().splitlines()[-15:], sep="\n")
            raise
        finally:
            for address in NODES:
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                    kill(box, address)


def install(box: Sandbox, programs: dict[str, Path]) -> None:
    """Stands in for the page's `cargo install`."""
    folder = box.folder / ".cargo/bin"
    folder.mkdir(parents=True)
    for name, path in programs.items():
        shutil.copy(path, folder / name)
    for name, script in STAND_INS.items():
        (folder / name).write_text(f"#!/bin/bash\nset -eu\n{script}")
        (folder / name).chmod(0o755)
    box.env |= TIMEOUTS | {"PATH": f"{folder}:/usr/sbin:/usr/bin:/sbin:/bin"}


def start_machine(box: Sandbox, address: str) -> None:
    root = box.folder / address
    for folder in *OWN_FOLDERS, "etc/systemd/system":
        (root / folder).mkdir(parents=True)
    (root / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\n")
    (root / "etc/group").write_text("root:x:0:\n")
    mounts = "".join(f"mount --bind {address}/{folder} /{folder}; " for folder in OWN_FOLDERS)
    box.start(address, ["unshare", "--net", "--mount", "sh", "-ec", f"{mounts}echo made; exec sleep infinity"])
    box.until("a machine", lambda: "made" in box.log(address))
    pid = box.processes[address].pid
    (root / "pid").write_text(str(pid))
    box.run("ip -batch -", f"link add to-{pid} type veth peer name eth0 netns {pid}\nlink set to-{pid} master hub up\n")
    box.run(f"ssh root@{address} ip -batch -", f"addr add {address}/24 dev eth0\nlink set eth0 up\nlink set lo up\n")


def start_nginx(box: Sandbox) -> None:
    """With a default site and 768 connections, as Debian installs it."""
    root = box.folder / BALANCER
    for folder in "etc/nginx/conf.d", "etc/nginx/sites-enabled", "var/lib/nginx", "var/log/nginx":
        (root / folder).mkdir(parents=True)
    (root / "etc/nginx/nginx.conf").write_text(NGINX)
    (root / "etc/nginx/sites-enabled/default").write_text("server { listen 80 default_server; return 404; }")
    box.start_parent("nginx", ["ssh", f"root@{BALANCER}", "exec nginx"])
    box.until("nginx", lambda: request(BALANCER, "GET /")[0] == 404)


def blocks(heading: str) -> list[str]:
    section = PAGE.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"```sh\n(.*?) *```", section, re.S)


def follow(box: Sandbox, heading: str) -> None:
    for block in blocks(heading):
        if "synod status" in block:
            box.succeeds(["bash", "-ec", block])
        else:
            print(box.run(["bash", "-ec", block]), end="", flush=True)


def as_operator(command: str) -> list[str]:
    return ["bash", "-ec", f". deployment/operator.env; {command}"]


def deploy(box: Sandbox) -> None:
    headings = ["Deploy your program", "Put a load balancer in front"]
    lines = [line.strip() for heading in ["Install", *headings] for block in blocks(heading) for line in block.splitlines()]
    commands = [it for it in lines if not it.startswith(("for ", "done", "scp ", "ssh "))]
    assert len(commands) <= COMMANDS_MAX, commands
    for heading in headings:
        follow(box, heading)
    box.until("a write through nginx", lambda: request(BALANCER, "POST /stock/batch_init/1/7/1")[0] == 200)
    await_answers(box, NODES[:3])
    print(f"==== deployed with {len(commands)} commands besides copying and starting", flush=True)


def roll_out(box: Sandbox) -> None:
    """The steps of "Deploy a new version", without a pause between them."""
    box.until("a user", lambda: request(BALANCER, "POST /payment/batch_init/1/0")[0] == 200)
    tls = ssl.create_default_context(cafile=box.folder / "deployment/ca/ca.pem")
    box.run("ip -batch -", "".join(f"addr add {address}/24 dev hub\n" for address in VISITORS))
    with traffic(BALANCER, VISITORS * (OPEN_PAGES // len(VISITORS))) as clients:
        box.until("the pages to open", lambda: clients.open_pages == OPEN_PAGES)
        for number, address in enumerate(NODES[:3], 1):
            box.run(as_operator(f"synod nodes may-stop node-{number} --wait"))
            box.run(["ssh", f"root@{address}", "systemctl stop shop && systemctl start shop"])
            box.until(f"{address} to be ready", lambda: request(f"{address}:8080", "GET /readyz", tls=tls)[0] == 200, pause_max=0.1)
        box.until("the pages to open again", lambda: clients.open_pages == OPEN_PAGES)
    assert not clients.failures(), clients.answers
    assert clients.stored_writes() == clients.successes(WRITE) > 0, clients.answers
    print(f"==== none of {clients.answers.total()} requests failed in a rolling deploy with {OPEN_PAGES} open pages", flush=True)
    await_answers(box, NODES[:3])


def await_answers(box: Sandbox, nodes: list[str]) -> None:
    """Waits until each node passes its probe, and has answered a read through nginx."""

    def is_answered_by(address: str) -> bool:
        status, body, headers = request(BALANCER, "GET /stock/find/0")
        return status == 200 and json.loads(body)["stock"] == 7 and headers["node"].endswith(f"{address}:8000")

    for address in nodes:
        box.until(f"the probe of {address}", lambda: probe(address) == 200)
        box.until(f"an answer of {address}", lambda: is_answered_by(address))


def probe(address: str) -> int:
    return request(f"{address}:8000", "GET /servingz")[0]


def check_rights(box: Sandbox) -> None:
    deployment = box.folder / "deployment"
    tls = ssl.create_default_context(cafile=deployment / "ca/ca.pem")
    monitor = {"Authorization": f"Bearer {(deployment / 'monitor.token').read_text().strip()}"}
    secrets = [(deployment / name).read_text().strip() for name in ("ca/ca-key.pem", "operator.token")]
    for address in NODES[:3]:
        api = f"{address}:8080"
        assert request(api, "GET /healthz", tls=tls)[0] == 200
        assert request(api, "GET /metrics", tls=tls)[0] == 401
        assert request(api, "GET /metrics", headers=monitor, tls=tls)[0] == 200
        assert request(api, "PUT /kv/a", b"1", monitor, tls)[0] == 403
        copied = "".join(it.read_text() for it in (box.folder / address).glob("node-?/*"))
        assert copied.count("BEGIN PRIVATE KEY") == 1 and not any(it in copied for it in secrets)
    box.succeeds(as_operator("synod backup shop.backup"))
    box.succeeds(as_operator("shop check"))
    box.run(f"scp -rp deployment/node-2 root@{NODES[0]}:")
    box.refuses(f"ssh root@{NODES[0]} sh node-2/install.sh", "is not overwritten")


def check_existing_users(box: Sandbox) -> None:
    """On the fourth machine, which has no node yet. It keeps the last user, whose group is its own."""
    machine = box.folder / NODES[3]
    box.run(f"scp -rp deployment/node-1 root@{NODES[3]}:")
    box.run(f"scp .cargo/bin/shop root@{NODES[3]}:/usr/local/bin/shop")

    def set_accounts(users: str, groups: str) -> None:
        (machine / "etc/passwd").write_text(f"root:x:0:0::/:/bin/sh\nshop:x:900:900::/:/bin/sh\n{users}")
        (machine / "etc/group").write_text(f"root:x:0:\n{groups}")

    for users, groups, cause in [
        ("", "users:x:900:\n", "a group of its own"),
        ("", "", "a group of its own"),
        ("ann:x:901:0::/:/bin/sh\n", "shop:x:900:shop,ann\n", "the user ann could read"),
        ("bob:x:901:900::/:/bin/sh\n", "shop:x:900:\n", "the user bob could read"),
    ]:
        set_accounts(users, groups)
        box.refuses(f"ssh root@{NODES[3]} sh node-1/install.sh", cause)
        assert not (machine / "etc/shop").exists()
    set_accounts("ann:x:901:9000::/:/bin/sh\n", "shop:x:900:shop\n")


def add_machine(box: Sandbox) -> None:
    follow(box, "Add a machine")
    await_answers(box, NODES)
    box.succeeds(as_operator("synod status"), "node-4")
    print("==== a fourth machine serves", flush=True)


def renew(box: Sandbox) -> None:
    follow(box, "Renew the certificates")
    for address in NODES:
        log = box.folder / address / "var/log/shop"
        for text in "the identity was renewed", "a port uses a new certificate":
            box.until(f"{text} at {address}", lambda: text in log.read_text())
    box.succeeds(as_operator("synod status"))
    print("==== all nodes use their new certificates", flush=True)


def lose_machine(box: Sandbox) -> None:
    routes = "".join(f"route add blackhole {address}\n" for address in NODES[1:])
    box.run(f"ssh root@{NODES[0]} ip -batch -", routes)
    box.until("a node that is cut off to fail its probe", lambda: probe(NODES[0]) == 503)
    kill(box, NODES[0])
    await_answers(box, NODES[1:])
    statuses = [request(BALANCER, "GET /stock/find/0")[0] for _ in range(20)]
    assert 502 not in statuses, statuses
    print(f"==== with a dead node, {statuses.count(200)} of {len(statuses)} reads through nginx succeed")


def kill(box: Sandbox, address: str) -> None:
    os.kill(int((box.folder / address / "var/lib/shop.pid").read_text()), signal.SIGKILL)


if __name__ == "__main__":
    main()
