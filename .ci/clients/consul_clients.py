#!/usr/bin/env -S python3 -B
"""Real clients of Consul at a real node with tokens: py-consul, Prometheus and dig. All on loopback.

    .ci/clients/consul_clients.py SYNOD PROMETHEUS

The step `consul_clients` of `.ci/run` installs them.
"""

import json
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import consul  # type: ignore[import-not-found, unused-ignore]

from lib.sandbox import HOST, TIMEOUT_SECONDS, Handler, Sandbox, free_ports, request, sandbox, serve


class Instance(Handler):
    """A service with one metric."""

    def do_GET(self) -> None:
        self.reply(b"orders 1\n")


def main() -> None:
    synod, prometheus = (str(Path(it).resolve()) for it in sys.argv[1:])
    with sandbox() as box:
        instance, (quic, http, dns, web) = serve(Instance), free_ports(4)
        rights = {"operator": "--read services/ --write services/ --administer", "reader": "--read services/web"}
        create = [synod, "token", "create", "--file", "tokens.toml", "--name"]
        tokens = {name: box.run([*create, name, *words.split()]).strip() for name, words in rights.items()}
        box.configure(synod, ["node-1"], f'http.tokens = "tokens.toml"\ndns.listen = "{HOST}:{dns}"')
        # An instance without an address gets that of the node.
        box.start_node("node-1", synod, "node", f"--set=listen.quic={HOST}:{quic}", f"--set=listen.http={HOST}:{http}")
        client, reader = (consul.Consul(host=HOST, port=http, token=tokens[it]) for it in ("operator", "reader"))
        until("the first list", lambda: client.catalog.services()[1], {})

        check_py_consul(client, reader, instance)
        print("py-consul: good")
        check_dig(box, client, dns)
        print("dig: good")
        write_prometheus(box.folder, http, tokens["reader"])
        box.start("prometheus", [prometheus, f"--web.listen-address={HOST}:{web}"])
        check_prometheus(client, web, instance)
        print("Prometheus: good")
        for token in tokens.values():
            same(token in box.log("node-1"), False)


def check_py_consul(client: Any, reader: Any, port: int) -> None:
    agent, health = client.agent, client.health
    # py-consul sends no token for the next four calls, unless its session has one.
    refused("needs a token", reader.status.leader)
    client.http.session.headers["X-Consul-Token"] = client.token
    same(agent.self()["Config"]["NodeName"], "node-1")
    same(client.status.peers(), [client.status.leader()])
    same(client.catalog.datacenters(), ["dc1"])
    until("the nodes", lambda: [it["Node"] for it in client.catalog.nodes()[1]], ["node-1"])

    def passing() -> list[str]:
        return [it["Service"]["ID"] for it in reader.health.service("web", passing=True)[1]]

    same(agent.service.register("web", "web-1", port=port, tags=["a"], check=consul.Check.ttl("1h")), True)
    same((agent.services()["web-1"]["Port"], client.catalog.services()[1]), (port, {"web": ["a"]}))
    same(client.catalog.service("web", tag="a")[1][0]["ServiceAddress"], HOST)
    index, found = health.service("web", passing=True)
    same(found, [])
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(reader.health.service, "web", index=index, wait="50s", passing=True)
        same(agent.check.ttl_pass("service:web-1", notes="all good"), True)
        same(len(waiting.result()[1]), 1)
    same(agent.checks()["service:web-1"]["Output"], "all good")
    for mark, state in (agent.check.ttl_warn, "warning"), (agent.check.ttl_fail, "critical"):
        mark("service:web-1")
        same((passing(), [it["ServiceID"] for it in health.state(state)[1]]), ([], ["web-1"]))

    agent.service.register("web", "web-1", port=port, check=consul.Check.ttl("500ms"))
    agent.check.ttl_pass("service:web-1")
    until("the end of the time to live", passing, [])
    checks = [consul.Check.http(f"http://{HOST}:{port}/", "1s"), consul.Check.tcp(HOST, port, "1s")]
    agent.service.register("web", "web-1", port=port, check=checks[0], extra_checks=checks[1:])
    until("the active checks", passing, ["web-1"])
    agent.service.maintenance("web-1", "true", reason="a move")
    same((passing(), health.checks("web")[1][-1]["Notes"]), ([], "a move"))
    agent.service.maintenance("web-1", "false")
    same(passing(), ["web-1"])

    refused("403", lambda: reader.agent.service.deregister("web-1"))
    refused("not supported", lambda: agent.service.register("web", check=consul.Check.script(["true"], "1s")))
    refused("not supported", lambda: client.kv.get("key"))
    same((agent.service.deregister("web-1"), agent.services()), (True, {}))


def check_dig(box: Sandbox, client: Any, port: int) -> None:
    def dig(*words: str) -> str:
        return box.run(["dig", "-r", f"@{HOST}", "-p", str(port), *words]).strip()

    addresses = sorted(f"127.0.1.{number}" for number in range(1, 41))
    for address in addresses:
        client.agent.service.register("many", address, address=address, port=80)
    client.agent.service.register("db", "db-1", address="::1", port=5432, tags=["main"])
    client.agent.service.register("db", "db-2", address=HOST, port=5432, check=consul.Check.ttl("1h"))
    # Without EDNS the answer is truncated, and dig asks again over TCP.
    for option in "+edns", "+noedns", "+tcp":
        same(sorted(dig("+short", option, "many.service.consul").split()), addresses)
    same(" tc " in dig("+noedns", "+ignore", "many.service.consul"), True)
    _, _, service_port, target = dig("+short", "_db._main.service.consul", "SRV").split()
    same((service_port, dig("+short", target, "AAAA")), ("5432", "::1"))
    for name, status in ("db.service.consul", "NOERROR"), ("none.service.consul", "NXDOMAIN"):
        response = dig(name, "A")
        same([it in response for it in (f"status: {status}", "ANSWER: 0", "SOA")], [True] * 3)


def check_prometheus(client: Any, web: int, port: int) -> None:
    def targets() -> list[tuple[str, ...]]:
        status, body, _ = request(f"{HOST}:{web}", "GET /api/v1/targets?state=active")
        active = json.loads(body)["data"]["activeTargets"] if status == 200 else []
        return sorted((it["labels"]["job"], it["labels"]["id"], it["labels"]["version"], it["health"]) for it in active)

    client.agent.service.register("web", "web-1", port=port, meta={"app-version": "7"})
    until("the targets", targets, [(job, "web-1", "7", "up") for job in ("consul", "http")])
    client.agent.service.register("web", "web-2", port=port, meta={"app-version": "8"})
    client.agent.service.deregister("web-1")
    until("the changed targets", targets, [(job, "web-2", "8", "up") for job in ("consul", "http")])


def write_prometheus(work: Path, http: int, token: str) -> None:
    """The token reads only `web`, so Prometheus finds no other service. JSON is YAML."""
    def job(name: str, source: dict[str, Any], **labels: str) -> dict[str, Any]:
        copies = [{"source_labels": [label], "target_label": target} for target, label in labels.items()]
        return {"job_name": name, f"{name}_sd_configs": [{**source, "refresh_interval": "1s"}], "relabel_configs": copies}

    jobs = [
        job("consul", {"server": f"{HOST}:{http}", "token": token},
            id="__meta_consul_service_id", version="__meta_consul_service_metadata_app_version"),
        job("http", {"url": f"http://{HOST}:{http}/http_sd", "authorization": {"type": "Bearer", "credentials": token}},
            id="__meta_synod_id", version="__meta_synod_metadata_app_version"),
    ]
    (work / "prometheus.yml").write_text(json.dumps({"global": {"scrape_interval": "1s"}, "scrape_configs": jobs}))


def same(found: object, wanted: object) -> None:
    if found != wanted:
        raise AssertionError(f"wanted {wanted!r}, got {found!r}")


def until(what: str, read: Callable[[], object], wanted: object) -> None:
    end = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            found = read()
        except (OSError, consul.ConsulException) as error:
            found = error
        if found == wanted:
            return
        if time.monotonic() > end:
            raise AssertionError(f"{what}: wanted {wanted!r}, got {found!r}")
        time.sleep(0.1)


def refused(words: str, call: Callable[[], object]) -> None:
    try:
        found = call()
    except consul.ACLPermissionDenied as error:
        found = f"403 {error}"
    except consul.ConsulException as error:
        found = error
    if words not in str(found):
        raise AssertionError(f"wanted a refusal with {words!r}, got {found!r}")


if __name__ == "__main__":
    main()
