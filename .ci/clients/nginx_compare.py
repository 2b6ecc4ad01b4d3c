#!/usr/bin/env python3
"""Sends the same requests through nginx and through the API gateway, and compares what the origin and the client see.

    .ci/clients/nginx_compare.py SYNOD NGINX

A case has to be the same, or differ exactly as it says here and have its name in docs/reference/proxy-behaviour.md.
"""

import re
import socket
import socketserver
import sys
import threading
from contextlib import suppress
from dataclasses import dataclass, field
from io import BufferedIOBase
from pathlib import Path

from lib import proxy_servers as servers
from lib.sandbox import HOST, TIMEOUT_SECONDS, sandbox, serve

MANUAL = Path(__file__).resolve().parents[2] / "docs/reference/proxy-behaviour.md"
OK = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
CHUNKED = "Transfer-Encoding: chunked"
CHUNKS = "3\r\none\r\n3;x=y\r\ntwo\r\n0\r\n"
# Each hop has its own framing, and each proxy its own name and time.
IGNORED = {"content-length", "transfer-encoding", "date", "server"}

# What one side saw, such as {"origin line": "GET / HTTP/1.1", "client status": "200"}.
Seen = dict[str, str]


@dataclass(frozen=True)
class Case:
    request: str
    response: str = OK
    # The origin answers after the head, and the client sends no more than `request`.
    is_early: bool = False
    # The origin closes only when the client has the head. Before that, a proxy may as well answer 502.
    dies_later: bool = False
    # What the client sends after a 100 or a 101.
    then: str = ""
    # The row of the manual, and for each key that differs the values of nginx and of the gateway.
    row: str = ""
    differences: dict[str, tuple[str | None, str | None]] = field(default_factory=dict)


def request(line: str, *headers: str, body: str = "") -> str:
    return "\r\n".join([f"{line} HTTP/1.1", "Host: shop.example", *headers, "", body])


def response(status: str, *headers: str, body: str = "") -> str:
    return "\r\n".join([f"HTTP/1.1 {status}", *headers, "", body])


def other_path(row: str, sent: str, of_nginx: str, ours: str) -> Case:
    lines = (f"GET {of_nginx} HTTP/1.1", f"GET {ours} HTTP/1.1")
    return Case(request(f"GET {sent}"), row=row, differences={"origin line": lines})


def only_we_refuse(row: str, text: str, status: str = "400") -> Case:
    return Case(text, row=row, differences={"client status": ("200", status)})


SAME_PATHS = [
    "/", "/a/b?c=d&e=%2f..//", "//a///b/", "/a/./b/../c", "/a/b/..", "/a/%2e%2E/b", "/%61%7e", "/a%20b", "/a%3fb",
    "/%c3%a4", "/%252e%252e/a", "/a;b=c", "/.../.a", "/..", "/a/../../b", "/%2e%2e/a", "/%zz", "/%", "/a%00b", "a",
    "http://shop.example/a/../b?c",
]

CASES = [
    *(Case(request(f"GET {path}")) for path in SAME_PATHS),
    *(Case(request(f"{method} /", "Content-Length: 4", body="body")) for method in ("POST", "PUT", "GET", "PROPFIND")),
    Case(request("POST /", "Content-Length: 300000", body="x" * 300_000)),
    Case(request("POST /", CHUNKED, body=f"{CHUNKS}\r\n")),
    Case(request("POST /", CHUNKED, body="0\r\n\r\n")),
    Case(request("POST /", CHUNKED, body=f"{CHUNKS}Sum: 7\r\n\r\n")),
    Case(request("POST /", "Expect: 100-continue", "Content-Length: 4"), then="body"),
    Case(request("GET /", "Cookie: a=1", "X-A: 1", "X-A: 2", "X-Empty:", "Authorization: Bearer a", "Range: bytes=0-")),
    Case(request("GET /", "Keep-Alive: 5", "TE: gzip", "X-Forwarded-For: 192.0.2.1", "Forwarded: for=192.0.2.1")),
    Case("GET / HTTP/1.0\r\nHost: shop.example\r\n\r\n", response("200 OK", CHUNKED, body=f"{CHUNKS}\r\n")),
    # Ambiguous and malformed requests.
    Case(request("POST /", "Content-Length: 5", CHUNKED, body="0\r\n\r\n")),
    Case(request("POST /", CHUNKED, "Content-Length: 5", body="0\r\n\r\n")),
    Case(request("POST /", "Content-Length: 1", "Content-Length: 2", body="ab")),
    Case(request("POST /", "Content-Length: 2", "Content-Length: 2", body="ab")),
    Case(request("POST /", CHUNKED, CHUNKED, body="0\r\n\r\n")),
    Case(request("POST /", "Transfer-Encoding: gzip, chunked", body="0\r\n\r\n")),
    *(Case(request("POST /", f"Content-Length: {it}", body="ab")) for it in ("+2", "-2", "2, 2", "0x2")),
    *(Case(request("GET /", it)) for it in ("Host: other", "X-A : 1", "X-A: 1\r\n folded", "X-A: \0")),
    Case("GET / HTTP/1.1\r\n\r\n"),
    Case(request("OPTIONS *")),
    Case(request("CONNECT shop.example:443"), row="CONNECT", differences={"client status": ("400", "405")}),
    # Responses.
    Case(request("HEAD /"), response("200 OK", "Content-Length: 1000")),
    Case(request("HEAD /"), response("200 OK", CHUNKED)),
    Case(request("DELETE /"), response("204 No Content")),
    Case(request("GET /", 'If-None-Match: "a"'), response("304 Not Modified", 'ETag: "a"', "Content-Length: 9")),
    Case(request("GET /"), response("302 Found", "Location: /b", "Set-Cookie: a=1", "Set-Cookie: b=2", "Content-Length: 0")),
    Case(request("GET /"), response("404 Not Found", "Keep-Alive: timeout=5", "Content-Length: 2", body="no")),
    Case(request("GET /"), response("200 OK", CHUNKED, body=f"{CHUNKS}\r\n")),
    Case(request("GET /"), "HTTP/1.0 200 OK\r\n\r\nuntil the close"),
    Case(request("POST /", "Content-Length: 1000000", body="x" * 100_000), response("413 Large", "Content-Length: 2", body="no"), True),
    Case(request("GET /", "Connection: upgrade", "Upgrade: websocket"),
         response("101 Switching Protocols", "Connection: upgrade", "Upgrade: websocket"), then="ping\n"),
    # The origin dies before its answer, or in the middle of the body.
    Case(request("POST /", "Content-Length: 0"), ""),
    Case(request("GET /"), response("200 OK", "Content-Length: 100000", body="x" * 50_000), dies_later=True),
    Case(request("GET /"), response("200 OK", CHUNKED, body=f"c350\r\n{'x' * 50_000}\r\n"), dies_later=True),
    # Differences.
    only_we_refuse("`%2F` or a backslash", request("GET /a%2Fb")),
    only_we_refuse("`%2F` or a backslash", request("GET /a\\b")),
    only_we_refuse("`/a/..;/b`", request("GET /a/..;/b")),
    other_path("`%3A`", "/a%3Ab%2B", "/a:b+", "/a%3Ab%2B"),
    other_path("an empty query", "/a?", "/a", "/a?"),
    Case(request("GET /"), response("200 OK", "Content-Length: 1", "Content-Length: 2", body="ab"),
         row="a response with two different lengths", differences={"client status": ("200", "502")}),
    only_we_refuse("more than 100 headers", request("GET /", *["A: b"] * 101), "431"),
    Case(request("GET /", f"A: {'b' * 40_000}"), row="head too large", differences={"client status": ("400", "431")}),
    Case(request("TRACE /"), row="`TRACE`", differences={"client status": ("405", "200")}),
    Case(request("GET /", "A_B: c"), row="`_` in a header's name", differences={"origin a_b": (None, "c")}),
    Case(request("GET /", "Connection: x-a", "X-A: 1", "Proxy-Authorization: b", "X-Real-IP: 192.0.2.1"),
         row="headers that `Connection` names",
         differences={"origin x-a": ("1", None), "origin proxy-authorization": ("b", None), "origin x-real-ip": ("192.0.2.1", None)}),
    Case(request("POST /", "Trailer: Sum", CHUNKED, body=f"{CHUNKS}Sum: 7\r\n\r\n"),
         row="announced trailers", differences={"origin trailers": (None, "sum: 7")}),
    Case(request("GET /", "TE: trailers"), response("200 OK", "Trailer: Sum", CHUNKED, body=f"{CHUNKS}Sum: 7\r\n\r\n"),
         row="announced trailers", differences={"origin te": (None, "trailers"), "client trailers": (None, "sum: 7")}),
]


class Origin(socketserver.StreamRequestHandler):
    """Serves one request of the current case, and closes the connection."""

    case = Case("")
    seen: Seen = {}
    client_has_head = threading.Event()

    def handle(self) -> None:
        case, seen, client_has_head = Origin.case, Origin.seen, Origin.client_has_head
        line, headers = read_head(self.rfile)
        if not line:
            return
        seen["origin line"] = line
        note_headers(seen, "origin", headers)
        if not case.is_early:
            read_body(seen, "origin", self.rfile, headers, is_until_close=False)
        is_tunnel = " 101 " in case.response[:20]
        # Without the header, a proxy could send the next case on this connection.
        text = case.response if is_tunnel else case.response.replace("\r\n", "\r\nConnection: close\r\n", 1)
        self.wfile.write(text.encode())
        if is_tunnel:
            self.wfile.write(self.rfile.readline().upper())
        if case.is_early:
            with suppress(ConnectionResetError):
                self.rfile.read()
        if case.dies_later:
            client_has_head.wait(TIMEOUT_SECONDS)


def main() -> None:
    synod, nginx = (str(Path(it).resolve()) for it in sys.argv[1:])
    port, manual = serve(Origin), MANUAL.read_text()
    with sandbox() as box:
        theirs, ours = servers.nginx_proxy(box, nginx, port, 1), servers.synod(box, synod, port, 1)
        failures = 0
        for case in CASES:
            found = differences(send(case, theirs.port), send(case, ours.port))
            if found != case.differences or case.row not in manual:
                failures += 1
                print(f"FAILED {case.request[:150]!r}, answered with {case.response[:100]!r}")
                print(f"  (nginx, ours): {found}\n  expected: {case.differences} in the row {case.row!r}")
    print(f"{len(CASES)} cases: {sum(not it.row for it in CASES)} the same, the others as the manual says; {failures} failed")
    sys.exit(failures != 0)


def differences(theirs: Seen, ours: Seen) -> dict[str, tuple[str | None, str | None]]:
    """If the statuses differ, nothing else is compared."""
    keys = ["client status"] if theirs["client status"] != ours["client status"] else sorted(theirs | ours)
    return {key: (theirs.get(key), ours.get(key)) for key in keys if theirs.get(key) != ours.get(key)}


def send(case: Case, port: int) -> Seen:
    seen: Seen = {}
    Origin.case, Origin.seen, Origin.client_has_head = case, seen, threading.Event()
    with socket.create_connection((HOST, port), TIMEOUT_SECONDS) as client, client.makefile("rb") as reader:
        client.sendall(case.request.encode())
        line, headers = read_head(reader)
        if " 100 " in line:
            seen["client continue"] = "yes"
            client.sendall(case.then.encode())
            line, headers = read_head(reader)
        status = seen["client status"] = line[9:12]
        Origin.client_has_head.set()
        # The proxies word their own errors differently.
        if "origin line" not in seen or status == "502":
            return seen
        note_headers(seen, "client", headers)
        if status == "101":
            client.sendall(case.then.encode())
            seen["client tunnel"] = reader.readline().decode()
        elif case.request.startswith("HEAD"):
            seen["client length"] = headers.get("content-length", "none")
        elif status not in ("204", "304"):
            read_body(seen, "client", reader, headers, is_until_close=True)
    return seen


def read_head(reader: BufferedIOBase) -> tuple[str, dict[str, str]]:
    return reader.readline().decode().strip(), read_fields(reader)


def read_fields(reader: BufferedIOBase) -> dict[str, str]:
    fields: dict[str, str] = {}
    while line := reader.readline().decode().strip():
        name, _, value = line.partition(":")
        name, value = name.lower(), value.strip()
        fields[name] = f"{fields[name]} | {value}" if name in fields else value
    return fields


def note_headers(seen: Seen, side: str, headers: dict[str, str]) -> None:
    for name, value in headers.items():
        if name not in IGNORED and (name != "connection" or value == "upgrade"):
            seen[f"{side} {name}"] = re.sub("^[0-9a-f]{32}$", "an id", value)


def read_body(seen: Seen, side: str, reader: BufferedIOBase, headers: dict[str, str], *, is_until_close: bool) -> None:
    """Of a body that breaks off, it notes only that. A proxy need not pass on its last bytes."""
    body, is_complete = b"", True
    if "transfer-encoding" in headers:
        while (line := reader.readline()) and (size := int(line.split(b";")[0], 16)):
            body += reader.read(size + 2)[:size]
        is_complete = bool(line)
        if trailers := read_fields(reader):
            seen[f"{side} trailers"] = ", ".join(f"{name}: {value}" for name, value in trailers.items())
    elif "content-length" in headers:
        body = reader.read(int(headers["content-length"]))
        is_complete = len(body) == int(headers["content-length"])
    elif is_until_close:
        body = reader.read()
    seen[f"{side} body"] = f"{len(body)} bytes: {body[:30]!r}" if is_complete else "breaks off"


if __name__ == "__main__":
    main()
