"""Starts a node with the API gateway, nginx and HAProxy in front of one origin. All listen on loopback."""

import os
import socket
import subprocess
from dataclasses import dataclass
from pathlib import Path

from lib.sandbox import HOST, Sandbox, free_ports, request


@dataclass(frozen=True)
class Server:
    """A process that serves HTTP."""

    port: int
    process: "subprocess.Popen[bytes]"


def synod(box: Sandbox, program: str, origin: int, threads: int) -> Server:
    """A cluster of one node, with a route that sends everything to the origin."""
    [port] = free_ports(1)
    box.configure(program, ["node"], f'proxy = {{ listen = "{HOST}:{port}", workers = {threads} }}')
    (box.folder / "routes.toml").write_text(f"""
        [[route]]
        name = "all"
        path = "/{{*rest}}"
        methods = ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE", "PROPFIND"]
        auth = "none"
        rate_limit = false
        to = {{ addresses = ["{HOST}:{origin}"] }}
    """)
    box.start_node("node", program, "node")
    box.await_ready("node")
    box.run([program, "proxy", "apply", "routes.toml", "--addr", box.http("node")])
    box.until("the route", lambda: request(f"{HOST}:{port}", "GET /")[0] == 200)
    return Server(port, box.processes["node"])


def nginx(box: Sandbox, program: str, threads: int, upstream: str, server: str) -> Server:
    """nginx with these directives for `http` and for its one `server`."""
    [port] = free_ports(1)
    folder = box.folder / f"nginx-{port}"
    folder.mkdir()
    # Started by root, the workers run as another user.
    box.folder.chmod(0o755)
    paths = "".join(f"{it}_temp_path {folder}/{it};" for it in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (folder / "nginx.conf").write_text(f"""
        daemon off; pid {folder}/pid; error_log stderr; worker_processes {threads};
        events {{ worker_connections 1000; }}
        http {{
            {paths} access_log off; keepalive_requests 100000000; client_max_body_size 0;
            {upstream}
            server {{ listen {HOST}:{port} reuseport; {server} }}
        }}
    """)
    return listening(box, folder.name, port, [program, "-e", "stderr", "-c", f"{folder}/nginx.conf"])


def nginx_proxy(box: Sandbox, program: str, origin: int, threads: int) -> Server:
    """nginx set up for the gateway's job: pooled connections, streamed bodies, WebSocket, and the same added headers."""
    upstream = f"""
        upstream origin {{ server {HOST}:{origin} max_fails=0; keepalive 256; keepalive_requests 100000000; }}
        map $http_upgrade $hop {{ "" ""; default upgrade; }}
    """
    server = """location / {
        proxy_pass http://origin/; proxy_http_version 1.1; proxy_request_buffering off; proxy_max_temp_file_size 0;
        proxy_set_header Host $http_host; proxy_set_header Connection $hop; proxy_set_header Upgrade $http_upgrade;
        proxy_set_header Forwarded 'for=$remote_addr;proto=$scheme;host="$http_host"';
        proxy_set_header X-Forwarded-For $remote_addr; proxy_set_header X-Forwarded-Proto $scheme;
        proxy_set_header X-Forwarded-Host $http_host; proxy_set_header X-Request-Id $request_id;
        add_header X-Request-Id $request_id always;
    }"""
    return nginx(box, program, threads, upstream, server)


def haproxy(box: Sandbox, program: str, origin: int, threads: int) -> Server:
    """HAProxy with pooled connections and the same added headers."""
    [port] = free_ports(1)
    (box.folder / "haproxy.cfg").write_text(f"""
        global
            nbthread {threads}
            maxconn 400
        listen all
            mode http
            bind {HOST}:{port}
            timeout connect 3s
            timeout client 60s
            timeout server 60s
            http-reuse always
            unique-id-format %[uuid]
            http-request set-header Forwarded 'for=%[src];proto=http;host="%[req.hdr(host)]"'
            http-request set-header X-Forwarded-For %[src]
            http-request set-header X-Forwarded-Proto http
            http-request set-header X-Forwarded-Host %[req.hdr(host)]
            http-request set-header X-Request-Id %[unique-id]
            http-response set-header X-Request-Id %[unique-id]
            server origin {HOST}:{origin}\n""")
    return listening(box, "haproxy", port, [program, "-db", "-f", "haproxy.cfg"])


def listening(box: Sandbox, name: str, port: int, command: list[str]) -> Server:
    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((HOST, port)) == 0

    box.start_parent(name, command)
    box.until(name, listens)
    return Server(port, box.processes[name])


def processes(server: Server) -> list[Path]:
    """The folders in /proc of the server and its children."""
    own = server.process.pid
    children = Path(f"/proc/{own}/task/{own}/children").read_text().split()
    return [Path(f"/proc/{it}") for it in (own, *children)]


def processor_seconds(*chain: Server) -> tuple[float, float]:
    """User and system time of all their threads."""
    fields = [(it / "stat").read_text().rpartition(")")[2].split() for server in chain for it in processes(server)]
    ticks = os.sysconf("SC_CLK_TCK")
    return sum(int(it[11]) for it in fields) / ticks, sum(int(it[12]) for it in fields) / ticks
