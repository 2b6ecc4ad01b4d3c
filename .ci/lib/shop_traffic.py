"""Clients that use the shop without a pause and never repeat a request: writers, readers and open pages."""

import asyncio
import contextlib
import json
import threading
from collections import Counter
from collections.abc import Iterator

from lib.sandbox import request

WRITE = "POST /payment/add_funds/0/1"
READ = "GET /payment/find_user/0"
PAGE = "GET /stock/watch/0"
# Pages that wait for their answer at one time.
OPENING_MAX = 50
# As EventSource does.
RECONNECT_SECONDS = 1


class Traffic:
    def __init__(self, address: str) -> None:
        self.address = address
        self.open_pages = 0
        self.ended = threading.Event()
        self.lock = threading.Lock()
        # How often each request got each status, and the body of a failure.
        self.answers: Counter[tuple[str, int, bytes]] = Counter()

    def failures(self) -> dict[tuple[str, int, bytes], int]:
        return {answer: count for answer, count in self.answers.items() if answer[1] != 200}

    def successes(self, line: str) -> int:
        return self.answers[line, 200, b""]

    def stored_writes(self) -> int:
        return int(json.loads(request(self.address, READ)[1])["credit"])

    def count(self, line: str, status: int, body: bytes) -> None:
        with self.lock:
            self.answers[line, status, b"" if status == 200 else body] += 1

    def repeat(self, line: str) -> None:
        while not self.ended.is_set():
            self.count(line, *request(self.address, line)[:2])

    async def keep_pages(self, sources: list[str]) -> None:
        opening = asyncio.Semaphore(OPENING_MAX)
        pages = [asyncio.create_task(self.keep_page(source, opening)) for source in sources]
        await asyncio.to_thread(self.ended.wait)
        for page in pages:
            page.cancel()

    async def keep_page(self, source: str, opening: asyncio.Semaphore) -> None:
        while True:
            try:
                await self.read_page(source, opening)
            except OSError as error:
                self.count(PAGE, 0, str(error).encode())
            await asyncio.sleep(RECONNECT_SECONDS)

    async def read_page(self, source: str, opening: asyncio.Semaphore) -> None:
        """Returns when the node ends the live read."""
        async with opening:
            reader, writer = await asyncio.open_connection(self.address, 80, local_addr=(source, 0))
            writer.write(f"{PAGE} HTTP/1.1\r\nHost: shop\r\nAccept: text/event-stream\r\nConnection: close\r\n\r\n".encode())
            head = await reader.read(4096)
        self.count(PAGE, int(head[9:12] or 0), head.partition(b"\r\n\r\n")[2])
        self.open_pages += 1
        with contextlib.closing(writer):
            try:
                while await reader.read(4096):
                    pass
            finally:
                self.open_pages -= 1


@contextlib.contextmanager
def traffic(address: str, pages: list[str]) -> Iterator[Traffic]:
    """`pages` has the local address of each page. Needs the user 0 without credit, and the item 0."""
    clients = Traffic(address)
    threads = [threading.Thread(target=clients.repeat, args=[line]) for line in (WRITE, WRITE, WRITE, READ)]
    threads.append(threading.Thread(target=lambda: asyncio.run(clients.keep_pages(pages))))
    for thread in threads:
        thread.start()
    try:
        yield clients
    finally:
        clients.ended.set()
        for thread in threads:
            thread.join()
