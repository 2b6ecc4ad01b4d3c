"""An instance for mesh_clients.py: `chat` serves socket.io, and `echo` gRPC. Both answer with their caller and their own name."""

import asyncio
import importlib
import sys
from collections.abc import AsyncIterator
from typing import Any


def chat(name: str, host: str) -> None:
    web = importlib.import_module("aiohttp.web")
    server, application = importlib.import_module("socketio").AsyncServer(async_mode="aiohttp"), web.Application()
    server.attach(application)
    server.on("who", lambda session: f"{server.get_environ(session)['HTTP_SYNOD_CALLER']} {name}")

    async def who(request: Any) -> Any:
        await request.read()
        return web.Response(text=f"{request.headers.get('Synod-Caller')} {name}")

    application.router.add_route("*", "/who", who)
    web.run_app(application, host=host, port=8000)


async def echo(name: str, host: str) -> None:
    grpc = importlib.import_module("grpc")

    async def who(_: bytes, context: Any) -> bytes:
        return f"{dict(context.invocation_metadata())['synod-caller']} {name}".encode()

    async def stream(requests: AsyncIterator[bytes], context: Any) -> AsyncIterator[bytes]:
        async for request in requests:
            yield await who(request, context)

    async def serving(_request: bytes, _context: Any) -> bytes:
        return b"\x08\x01"

    unary, server = grpc.unary_unary_rpc_method_handler, grpc.aio.server()
    methods = {"Who": unary(who), "Secret": unary(who), "Stream": grpc.stream_stream_rpc_method_handler(stream)}
    services = {"Echo": methods, "grpc.health.v1.Health": {"Check": unary(serving)}}
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(*it) for it in services.items()])
    server.add_insecure_port(f"{host}:8000")
    await server.start()
    await server.wait_for_termination()


if sys.argv[1].startswith("chat"):
    chat(*sys.argv[1:])
else:
    asyncio.run(echo(*sys.argv[1:]))
