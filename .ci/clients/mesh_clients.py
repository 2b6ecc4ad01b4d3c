"""Runs the manual's mesh. Then socket.io and grpcio call through two sidecars, during a rolling restart, renewals and a change of rules.

    python .ci/clients/mesh_clients.py SYNOD
"""

import asyncio
import importlib
import re
import sys
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

from lib.mesh_cluster import Mesh
from lib.sandbox import TIMEOUT_SECONDS, Sandbox, request, sandbox

aiohttp, web, grpc, socketio = map(importlib.import_module, ["aiohttp", "aiohttp.web", "grpc", "socketio"])
ROOT = Path(__file__).resolve().parents[2]
LIFETIME_SECONDS = 10
INSTANCES = ["chat-1", "chat-2", "echo-1", "echo-2"]
TRACE = "0af7651916cd43dd8448eb211c80319c"
CALLS = """
    [[allow]]
    name = "who"
    from = ["web"]
    to = "chat"
    paths = ["/who"]
    [[allow]]
    name = "unary"
    from = ["web"]
    to = "echo"
    paths = ["/Echo/Who"]
"""
STREAMS = CALLS.replace('"/who"', '"/who", "/socket.io/"').replace('"/Echo/Who"', '"/Echo/Who", "/Echo/Stream"')


def run_the_manual(box: Sandbox, synod: str) -> None:
    found = re.search(r"```sh\n(\S+)\n```\s+```text\n(.*?)```", (ROOT / "docs/guide/mesh.md").read_text(), re.DOTALL)
    assert found, "the page begins with one command and its output"
    output = box.run([str(ROOT / found[1])], SYNOD=synod, LOOPBACK=box.host("manual"))
    assert found[2] in output.replace(box.host("manual"), "127.0.0.1"), output


class Check:
    def __init__(self, mesh: Mesh) -> None:
        self.mesh, self.box, self.host = mesh, mesh.box, mesh.box.host("web")
        self.channel = grpc.aio.insecure_channel(f"{self.host}:9002")
        self.socket = socketio.AsyncClient(reconnection_delay=0.1, randomization_factor=0, handle_sigint=False)
        self.answers: Counter[str] = Counter()
        self.spans: list[bytes] = []
        self.traces = {
            "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{self.host}:4318",
            "OTEL_TRACES_SAMPLER": "parentbased_always_off",
        }

    async def run(self) -> None:
        await self.start()
        async with asyncio.TaskGroup() as tasks:
            load = tasks.create_task(self.call_without_a_failure())
            await self.restart_in_turn()
            await self.end_streams()
            load.cancel()
        for name in (b"call chat", b"chat from web"):
            await self.until(f"the span {name!r}", lambda: any(name in it and bytes.fromhex(TRACE) in it for it in self.spans))
        print(f"no call failed: {dict(self.answers)}")

    async def start(self) -> None:
        async def collect(export: Any) -> Any:
            self.spans.append(await export.read())
            return web.Response()

        await asyncio.get_running_loop().create_server(web.Server(collect), self.host, 4318)
        self.mesh.apply(STREAMS)
        await asyncio.gather(*map(self.start_instance, INSTANCES))
        self.mesh.sidecar("web", f"--call chat={self.host}:9001 --sticky chat --call echo={self.host}:9002", **self.traces)
        await self.until("the caller", lambda: request(f"{self.host}:9001", "GET /who")[0] == 200)
        # It begins with long polls, and then takes a WebSocket.
        await self.socket.connect(f"http://{self.host}:9001", wait_timeout=TIMEOUT_SECONDS)
        assert self.socket.transport() == "websocket"
        assert await self.channel.unary_unary("/Echo/Secret")(b"").code() == grpc.StatusCode.PERMISSION_DENIED

    async def start_instance(self, name: str) -> None:
        host, service = self.box.host(name), name.partition("-")[0]
        self.box.start(f"{name}-program", [sys.executable, "-B", str(ROOT / ".ci/clients/mesh_service.py"), name, host])
        health = "/who" if service == "chat" else "grpc"
        self.mesh.sidecar(name, f"--listen {host}:7000 --app {host}:8000 --health {health}", **self.traces)
        path = f"/services/{service}?available=true"
        await self.until(name, lambda: any(it["address"] == host for it in self.mesh.get(path)["instances"]))

    async def call_without_a_failure(self) -> None:
        """Neither kind of call may be repeated after an unknown outcome."""
        async with aiohttp.ClientSession() as session:
            while True:
                async with session.post(f"http://{self.host}:9001/who", data="x") as response:
                    answers = [await response.text(), (await self.channel.unary_unary("/Echo/Who")(b"x")).decode()]
                assert all(it.startswith("web ") for it in answers), answers
                self.answers.update(answers)
                await asyncio.sleep(0.02)

    async def restart_in_turn(self) -> None:
        async def restart(name: str) -> None:
            sidecar = self.box.processes.pop(name)
            sidecar.terminate()
            assert await asyncio.to_thread(sidecar.wait, TIMEOUT_SECONDS) == 0
            self.box.kill(f"{name}-program")
            await self.start_instance(name)

        # The instances with open streams are the last, because a sidecar waits 10 s for those.
        stream, echo = await self.open_stream()
        session, last = self.socket.sid, [(await self.socket.call("who")).split()[1], echo]
        await asyncio.gather(self.outlast_certificates(stream), *(restart(it) for it in INSTANCES if it not in last))
        await asyncio.gather(*map(restart, last))
        assert await stream.code() == grpc.StatusCode.UNAVAILABLE
        await self.until("socket.io's new connection", lambda: self.socket.connected and self.socket.sid != session)
        request(f"{self.host}:9001", "GET /who", headers={"traceparent": f"00-{TRACE}-b7ad6b7169203331-01"})

    async def open_stream(self) -> tuple[Any, str]:
        """A stream of gRPC, and its instance."""
        stream = self.channel.stream_stream("/Echo/Stream")()
        await stream.write(b"x")
        return stream, (await stream.read()).decode().split()[1]

    async def outlast_certificates(self, stream: Any) -> None:
        session, end = self.socket.sid, time.monotonic() + LIFETIME_SECONDS + 1
        while time.monotonic() < end:
            await asyncio.sleep(0.2)
            await stream.write(b"x")
            assert (await stream.read()).startswith(b"web echo")
            assert (await self.socket.call("who")).startswith("web chat") and self.socket.sid == session

    async def end_streams(self) -> None:
        stream, _ = await self.open_stream()
        self.socket.reconnection = False
        await asyncio.to_thread(self.mesh.apply, CALLS)
        assert await asyncio.wait_for(stream.code(), TIMEOUT_SECONDS) == grpc.StatusCode.PERMISSION_DENIED
        await self.until("the end of the WebSocket", lambda: not self.socket.connected)

    async def until(self, what: str, holds: Callable[[], bool]) -> None:
        await asyncio.to_thread(self.box.until, what, holds)


async def main(box: Sandbox, synod: str) -> None:
    mesh = Mesh(box, synod, ["web", "chat", "echo"], LIFETIME_SECONDS * 1000)
    box.host("manual")
    await asyncio.gather(asyncio.to_thread(run_the_manual, box, synod), Check(mesh).run())


if __name__ == "__main__":
    with sandbox() as opened:
        asyncio.run(main(opened, str(Path(sys.argv[1]).resolve())))
