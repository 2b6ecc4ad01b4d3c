"""Runs the programs that `.ci/checks/outside_build.sh` has built, each on three processes. Usage: outside_run.py SYNOD SHOP TEMPLATE"""

import os
import re
import signal
import sys

from lib.sandbox import HOST, Sandbox, sandbox

PORT = int(os.environ.get("OUTSIDE_PORT", 24910))


def start(box: Sandbox, name: str, program: str, **env: str) -> None:
    box.start_parent(name, [program, "--port", str(PORT)], **env)
    box.until(f"the {name}", lambda: re.search("(?m)^ready", box.log(name)), 120)


def expect(box: Sandbox, node: int, line: str, text: str) -> None:
    """Sends "METHOD PATH OPTIONS" with curl to the node with this number, counted from 0."""
    method, rest = line.split(maxsplit=1)
    answer = box.run(f"curl --silent --show-error --fail --retry 20 --retry-delay 1 -X {method} http://{HOST}:{PORT + node}{rest}")
    assert text in answer, f"{line} answered {answer}, without {text}"


synod, shop, template = sys.argv[1:]
with sandbox() as box:
    start(box, "shop", shop, SHOP_SHARDS="12")
    expect(box, 0, "POST /stock/batch_init/1/5/1", "created")
    expect(box, 1, "POST /payment/batch_init/1/9", "created")
    expect(box, 2, "POST /orders/batch_init/1/1/1/1", "created")
    expect(box, 0, "POST /orders/checkout/0", "true")
    first, second = (re.findall(rf"(?m)^ *node-{it} .*", box.log("shop"))[0].split() for it in (1, 2))
    os.kill(int(first[2]), signal.SIGKILL)
    expect(box, 1, "GET /orders/find/0", '"paid":true')
    expect(box, 2, "GET /stock/find/0", '"stock":3')
    for command in "nodes", "shards", "status":
        # They fail until the killed node is back.
        box.succeeds([synod, command, "--addr", second[5]], "node-1")
    box.stop("shop")

    start(box, "template", template)
    expect(box, 0, "POST /counters/apples/k1 --json 2", "2")
    expect(box, 1, "GET /counters/apples", "2")
    expect(box, 2, "POST /counters/apples/k2 --json 3", "5")
    expect(box, 0, "GET /recent", '["apples"]')
    box.stop("template")
