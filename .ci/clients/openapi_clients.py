"""Checks the auction's OpenAPI document: its validity, real answers against it, and the page's types against it.

Usage: openapi_clients.py AUCTION NODE_BIN SEED ENUMS. Run it with a Python that has schemathesis, openapi-spec-validator and openapi-python-client.
ENUMS is the document that the test `routes::openapi::enums` writes. The generated clients have to take each of its values.
"""

import json
import random
import sys
from pathlib import Path

from lib.sandbox import Sandbox, request, sandbox

SAMPLE = Path(__file__).resolve().parents[2] / "samples/auction"
TRIAL = "secret-of-this-check"
SET_TRIAL = f"--set=login.trial_secret={TRIAL}"
PYTHON_BIN = Path(sys.executable).parent
# Not positive_data_acceptance: a method's own Err is a 400. Not negative_data_rejection: serde also reads a struct from an array.
CHECKS = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance,ignored_auth"
# A header with a control character is no HTTP, and gets 400 without a body.
CONTROL_CHARACTERS = "".join(f"\\u{code:04x}" for code in [*range(32), 127])
# Three operations go to a lot with a bid, so that their answers are more than "no such lot".
SETTINGS = f"""
generation.with-security-parameters = false
generation.exclude-header-characters = "{CONTROL_CHARACTERS}"

[[operations]]
include-operation-id = ["lot", "bids", "bid"]
parameters."path.id" = "clock"
"""
# The mock answers as the gateway did in the test.
ECHO_CLIENT = """
import json, sys, httpx
from enums import Client
from enums.api.mirror import echo
from enums.models import EchoBody

mock = httpx.MockTransport(lambda request: httpx.Response(200, json=json.loads(request.content)["figure"]))
client = Client("http://127.0.0.1", httpx_args={"transport": mock})
for value in json.loads(sys.argv[1]):
    answer = echo.sync(client=client, body=EchoBody.from_dict({"figure": value}))
    assert (answer.value if isinstance(value, str) else answer.to_dict()) == value, (value, answer)
"""
ECHO_TYPES = """
import type { operations } from "./enums";
type Sent = operations["echo"]["requestBody"]["content"]["application/json"]["figure"];
type Live = operations["watch"]["responses"][200]["content"]["text/event-stream"];
export const sent: Sent[] = VALUES, live: Live[] = VALUES;
// @ts-expect-error
export const wrong: Live = { Circle: { radius: "1" } };
"""


def main() -> None:
    auction, node_bin, seed, enums = sys.argv[1:]
    with sandbox() as box:
        # Below the ports that the kernel gives out.
        box.start_parent("auction", [auction, "--port", str(random.randrange(20_000, 30_000, 10)), "--json", SET_TRIAL])
        address = box.until("the auction", lambda: gateway_of(box))
        cookie = place_bid(address)
        (box.folder / "openapi.json").write_bytes(request(address, "GET /openapi.json")[1])
        check_answers(box, address, cookie, seed)
        box.stop("auction", 60)
        check_document(box, Path(node_bin))
        generate_python(box, box.folder / "openapi.json", "auction")
        check_enums(box, Path(node_bin), Path(enums).resolve())


def gateway_of(box: Sandbox) -> str | None:
    if not box.events("auction", "ready"):
        return None
    address = next(str(it["gateway"]) for it in box.events("auction", "started") if it.get("gateway")).removeprefix("http://")
    assert address.startswith("127."), address
    return address if all(request(address, f"GET {path}")[0] == 200 for path in ("/api/lots", "/openapi.json")) else None


def place_bid(address: str) -> str:
    """Returns the bidder's cookie."""
    headers = {"Origin": f"http://{address}", "Content-Type": "application/json"}
    item = {"title": "A clock", "category": "Clocks", "euros": 1, "seconds": 3600}
    script: list[tuple[str, object]] = [
        (f"POST /sign-in?trial={TRIAL}", {"name": "seller"}),
        ("PUT /api/lots/clock", {"item": item}),
        (f"POST /sign-in?trial={TRIAL}", {"name": "bidder"}),
        ("PUT /api/me/names/first", {"name": "Bidder"}),
        ("PUT /api/lots/clock/bids/first", {"euros": 2}),
    ]
    for line, body in script:
        status, answer, received = request(address, line, json.dumps(body).encode(), headers)
        assert status in (200, 202) and b"failure" not in answer, (line, status, answer)
        if "set-cookie" in received:
            headers["Cookie"] = received["set-cookie"].split(";")[0]
    status, answer, _ = request(address, "PUT /api/lots/other", json.dumps({"item": item | {"euros": -1}}).encode(), headers)
    assert (status, json.loads(answer).get("field")) == (400, "item.euros"), answer
    return headers["Cookie"]


def check_document(box: Sandbox, node_bin: Path) -> None:
    text = (box.folder / "openapi.json").read_bytes()
    assert "description" not in json.loads(text)["info"], f"routes are left out: {json.loads(text)['info']}"
    assert b"@caller" not in text
    show(box, PYTHON_BIN / "openapi-spec-validator", "--schema", "3.1", "openapi.json")
    show(box, node_bin / "openapi-typescript", "openapi.json", "--output", SAMPLE / "api.d.ts")
    show(box, node_bin / "tsc", "--skipDefaultLibCheck", "--project", SAMPLE)


def generate_python(box: Sandbox, document: Path, package: str) -> None:
    (box.folder / "generator.yaml").write_text("post_hooks: []")
    options = f"generate --meta none --fail-on-warning --config generator.yaml --output-path {package} --path"
    show(box, PYTHON_BIN / "openapi-python-client", *options.split(), document)


def check_enums(box: Sandbox, node_bin: Path, document: Path) -> None:
    values = json.dumps(json.loads(document.read_text())["x-values"])
    generate_python(box, document, "enums")
    show(box, sys.executable, "-c", ECHO_CLIENT, values)
    show(box, node_bin / "openapi-typescript", document, "--output", "enums.ts")
    (box.folder / "values.ts").write_text(ECHO_TYPES.replace("VALUES", values))
    show(box, node_bin / "tsc", "--strict", "--noEmit", "--lib", "es5", "--skipDefaultLibCheck", "values.ts")


def check_answers(box: Sandbox, address: str, cookie: str, seed: str) -> None:
    (box.folder / "schemathesis.toml").write_text(SETTINGS)
    options = f"--url http://{address} --max-redirects 0 --checks {CHECKS} --phases fuzzing --max-examples 10 --seed {seed}"
    # A stream does not end. The browser test reads it.
    options += " --exclude-operation-id live --suppress-health-check all --generation-database none --request-timeout 60"
    token = f"Authorization: Bearer {cookie.partition('=')[2]}"
    show(box, PYTHON_BIN / "schemathesis", "run", "openapi.json", *options.split(), "-H", token, "-H", f"Origin: http://{address}")


def show(box: Sandbox, *command: str | Path) -> None:
    done = box.attempt([str(word) for word in command], REDOCLY_TELEMETRY="off")
    print(done.stdout + done.stderr, flush=True)
    assert done.returncode == 0, f"{command[0]} failed"


if __name__ == "__main__":
    main()
