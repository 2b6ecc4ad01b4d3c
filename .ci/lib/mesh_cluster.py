"""One node with the mesh, and its sidecars, in a sandbox. Each process has its own loopback address."""

import json
from typing import Any

from lib.sandbox import Sandbox, request


class Mesh:
    def __init__(self, box: Sandbox, synod: str, services: list[str], lifetime_ms: int) -> None:
        self.box, self.synod, self.node = box, synod, box.http("node")
        box.run([synod, *"mesh init --dir . --domain shop".split()])
        rights = {it: ["--service", it] for it in services} | {"admin": ["--read", "", "--write", "", "--administer"]}
        create = [synod, "token", "create", "--file", "tokens.toml", "--name"]
        self.tokens = {name: box.run([*create, name, *options]).strip() for name, options in rights.items()}
        box.configure(synod, ["node"], f"""
            http = {{ tokens = "tokens.toml" }}
            mesh = {{ authority = "mesh.pem", key = "mesh-key.pem", lifetime_ms = {lifetime_ms} }}
        """)
        box.start_node("node", synod, "node")
        box.await_ready("node")

    def apply(self, rules: str) -> None:
        (self.box.folder / "rules.toml").write_text(rules)
        self.box.run([self.synod, "mesh", "apply", "rules.toml", "--addr", self.node], SYNOD_TOKEN=self.tokens["admin"])

    def sidecar(self, name: str, options: str, **env: str) -> None:
        """`name` is that of the service, or one such as `service-1`."""
        service = name.partition("-")[0]
        line = f"sidecar --service {service} --dir {name} --addr {self.node} {options}"
        self.box.start(name, [self.synod, *line.split()], SYNOD_TOKEN=self.tokens[service], **env)

    def get(self, path: str) -> Any:
        return json.loads(request(self.node, f"GET {path}", headers={"Authorization": f"Bearer {self.tokens['admin']}"})[1])
