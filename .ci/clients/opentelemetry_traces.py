"""Checks that one checkout through the split shop is one trace with the right parents.

Usage: opentelemetry_traces.py SHOP

The receiver decodes each request with the OpenTelemetry project's Python package `opentelemetry-proto`.
"""

import importlib
import sys
from dataclasses import dataclass
from pathlib import Path

from lib.sandbox import HOST, TIMEOUT_SECONDS, Handler, Sandbox, consecutive_ports, request, sandbox, serve

# By name, because mypy runs without this package.
OTLP = importlib.import_module("opentelemetry.proto.collector.trace.v1.trace_service_pb2")
PROCESSES = 11
CALLER = ("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7")

# Service and name of each span, below its parent.
CHECKOUT = """\
gateway: route checkout
  orders: POST /orders/checkout/{order}
    orders: order.BeginCheckout
      orders: order.Checkout
        orders: take credit
          payment: user.Pay
        orders: charge
          provider: POST /charges
            provider: charge.Take
        orders: take 0
          stock: stock.Subtract
        orders: take 1
          stock: stock.Subtract
        orders: close
"""
ADDITION = """\
gateway: route stock
  stock: POST /stock/add/{item}/{n}
    stock: stock.Add
"""


@dataclass(frozen=True)
class Span:
    trace: str
    id: str
    parent: str
    service: str
    name: str
    start_ns: int
    end_ns: int


SPANS: list[Span] = []


class Receiver(Handler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        sent = (self.path, self.headers["Content-Type"], self.headers["X-Key"])
        is_otlp = sent == ("/v1/traces", "application/x-protobuf", "secret")
        for group in OTLP.ExportTraceServiceRequest.FromString(body).resource_spans if is_otlp else []:
            service = next(it.value.string_value for it in group.resource.attributes if it.key == "service.name")
            for span in (span for scope in group.scope_spans for span in scope.spans):
                trace, own, parent = span.trace_id.hex(), span.span_id.hex(), span.parent_span_id.hex()
                times = (span.start_time_unix_nano, span.end_time_unix_nano)
                SPANS.append(Span(trace, own, parent, service, span.name, *times))
        self.reply(b"", 200 if is_otlp else 400)


def post(box: Sandbox, port: int, path: str, **headers: str) -> str:
    """Repeats a request until the services answer it. Gives the id of its trace."""

    def trace() -> str | None:
        status, body, answered = request(f"{HOST}:{port}", f"POST {path}", headers=headers)
        assert status // 100 in (2, 5), (path, status, body)
        return answered["traceparent"].split("-")[1] if status < 500 else None

    return box.until(path, trace, 120)


def paths(spans: list[Span], parent: str, above: str = "") -> set[str]:
    """The path from the root to each span, without synod's own messages. A repeated request or step adds no further one."""
    found: set[str] = set()
    for span in spans:
        if span.parent == parent and not span.name.startswith("synod."):
            path = f"{above}/ {span.service}: {span.name} "
            found |= {path} | paths(spans, span.id, path)
    return found


def expected_paths(tree: str) -> set[str]:
    found: set[str] = set()
    above: list[str] = []
    for line in tree.splitlines():
        above[(len(line) - len(line.lstrip())) // 2 :] = [f"/ {line.strip()} "]
        found.add("".join(above))
    return found


def faults(trace: str, root: str, tree: str) -> list[str]:
    spans = [it for it in SPANS if it.trace == trace]
    known, seen, expected = {it.id for it in spans} | {root}, paths(spans, root), expected_paths(tree)
    found = [f"{it.name} has an unknown parent" for it in spans if it.parent not in known]
    found += [f"{it.name} ends before it starts" for it in spans if it.end_ns < it.start_ns]
    found += [f"missing: {path}" for path in sorted(expected - seen)]
    return found + [f"not expected: {path}" for path in sorted(seen - expected)]


def run_shop(box: Sandbox, shop: str, endpoint: str) -> str:
    """Runs the shop for a checkout and a request without `traceparent`, and stops it at once. Gives the trace of the latter."""
    port = consecutive_ports(PROCESSES)[0]
    settings = [f"traces.endpoint={endpoint}", "traces.share=1", "traces.headers={ x-key = 'secret' }"]
    # Eleven processes of a debug build share a loaded machine.
    settings += ["raft.election_timeout_ms=2000", "raft.heartbeat_ms=500"]
    command = [shop, "--split", "--json", "--exit-with-stdin", f"--port={port}", *(f"--set={it}" for it in settings)]
    box.start_parent("shop", command)
    box.until("the shop", lambda: box.events("shop", "ready"))
    for path in ["/stock/batch_init/1/100/10", "/payment/batch_init/1/1000", "/orders/batch_init/9/1/1/10"]:
        post(box, port, path)
    post(box, port, "/orders/checkout/0", traceparent="00-{}-{}-01".format(*CALLER))
    begun = post(box, port, "/stock/add/0/1")
    box.processes["shop"].communicate(timeout=TIMEOUT_SECONDS)
    return begun


def main() -> None:
    with sandbox() as box:
        begun = run_shop(box, str(Path(sys.argv[1]).resolve()), f"http://{HOST}:{serve(Receiver)}")
    if found := faults(*CALLER, CHECKOUT) + faults(begun, "", ADDITION):
        sys.exit("\n".join(found))
    print(f"The checkout is this trace:\n{CHECKOUT}")


if __name__ == "__main__":
    main()
