#!/usr/bin/env python3
"""Measures two sidecars beside two nginx with mutual TLS, with wrk, in turns, and prints the memory of idle sidecars. For Linux.

    tools/bench/mesh_throughput.py target/release/synod

It needs nginx and wrk on PATH. The origin is another nginx. Both pairs use the same certificates, TLS 1.3 and pooled
HTTP/1.1. Both check caller and path, and add the same headers. Rates need a quiet machine.
Each run begins with new handshakes, which cost nginx more, so short runs favour the sidecars.
"""

import argparse
import json
import shutil
import time
from pathlib import Path

from lib import proxy_servers as servers
from lib.mesh_cluster import Mesh
from lib.proxy_servers import Server
from lib.sandbox import HOST, Sandbox, free_ports, request, sandbox
from proxy_throughput import compare

RULES = '[[allow]]\nname = "items"\nfrom = ["web"]\nto = "stock"\npaths = ["/api/items/{id}"]'


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("synod", type=lambda it: str(Path(it).resolve()), help="an optimised build")
    for name, default, text in [
        ("threads", 1, "of each proxy"), ("connections", 64, "of wrk"), ("seconds", 15, "of each run"), ("rounds", 3, "runs of each pair"),
    ]:
        parser.add_argument(f"--{name}", type=int, default=default, help=f"{text} (default {default})")
    options = parser.parse_args()
    for program in ("nginx", "wrk"):
        if not shutil.which(program):
            parser.error(f"{program} is not on PATH")
    with sandbox() as box:
        origin = servers.nginx(box, "nginx", 1, "", f"return 200 {'x' * 100};")
        sidecars = start_sidecars(box, options, origin.port)
        print_idle_memory("after one request", sidecars)
        compare({"nginx": nginx_pair(box, options.threads, origin.port), "synod": sidecars}, options)
        print_idle_memory("after the load", sidecars)


def start_sidecars(box: Sandbox, options: argparse.Namespace, origin: int) -> list[Server]:
    mesh, (call, listen) = Mesh(box, options.synod, ["web", "stock"], 86_400_000), free_ports(2)
    mesh.apply(RULES)
    mesh.sidecar("stock", f"--listen {HOST}:{listen} --app {origin} --workers {options.threads}")
    mesh.sidecar("web", f"--call stock={call} --workers {options.threads}")
    box.until("the sidecars", lambda: request(f"{HOST}:{call}", "GET /api/items/7")[0] == 200)
    return [Server(call, box.processes["web"]), Server(listen, box.processes["stock"])]


def nginx_pair(box: Sandbox, threads: int, origin: int) -> list[Server]:
    work = box.folder
    for name in ("web", "stock"):
        own = json.loads((work / name / "sidecar.json").read_text())["own"]
        (work / f"{name}.pem").write_text(own["certificate"] + own["key"])
    [port] = free_ports(1)
    upstream = "upstream next { server %s:%d max_fails=0; keepalive 256; keepalive_requests 100000000; }"
    common = 'proxy_http_version 1.1; proxy_request_buffering off; proxy_set_header Host $http_host; proxy_set_header Connection "";'
    receiving = f"""
        listen {HOST}:{port} ssl reuseport; ssl_protocols TLSv1.3; ssl_certificate {work}/stock.pem; ssl_certificate_key {work}/stock.pem;
        ssl_verify_client on; ssl_client_certificate {work}/mesh.pem;
        location /api/items/ {{
            if ($ssl_client_s_dn != "CN=web") {{ return 403; }}
            proxy_pass http://next; {common} proxy_set_header Synod-Caller $ssl_client_s_dn;
        }}
    """
    calling = f"""location / {{
        proxy_pass https://next; {common} proxy_set_header X-Request-Id $request_id; add_header X-Request-Id $request_id always;
        proxy_ssl_protocols TLSv1.3; proxy_ssl_certificate {work}/web.pem; proxy_ssl_certificate_key {work}/web.pem;
        proxy_ssl_verify on; proxy_ssl_trusted_certificate {work}/mesh.pem; proxy_ssl_name stock.mesh.internal;
    }}"""
    second = servers.nginx(box, "nginx", threads, upstream % (HOST, origin), receiving)
    return [servers.nginx(box, "nginx", threads, upstream % (HOST, port), calling), second]


def print_idle_memory(when: str, sidecars: list[Server]) -> None:
    # Pooled connections close after 4 s.
    time.sleep(6)
    for side, server in zip(("calling", "receiving"), sidecars):
        lines = Path(f"/proc/{server.process.pid}/status").read_text().splitlines()
        whole, own = (int(it.split()[1]) * 1024 / 1e6 for it in lines if it.startswith(("VmRSS:", "RssAnon:")))
        print(f"idle {side} sidecar, {when}: {whole:.1f} MB resident, {own:.1f} MB without the pages of files")


if __name__ == "__main__":
    main()
