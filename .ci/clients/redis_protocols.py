"""Tests redis-py in both versions of the protocol, at a map and a cache. Argument: the Redis port of a node."""

import sys
import threading
from typing import Any

import redis  # type: ignore[import-not-found]

for database, protocol in ((0, 2), (0, 3), (1, 2), (1, 3)):
    client = redis.Redis(port=int(sys.argv[1]), db=database, protocol=protocol, decode_responses=True)
    client.flushdb()
    client.set("a", "1", ex=100)
    assert 90 < client.ttl("a") <= 100
    client.hset("h", mapping={"x": 1, "y": 2})
    assert client.hgetall("h") == {"x": "1", "y": "2"}
    with client.pipeline(transaction=False) as pipeline:
        for number in range(500):
            pipeline.set(f"k{number}", number)
        for number in range(500):
            pipeline.get(f"k{number}")
        assert pipeline.execute()[500:] == [str(number) for number in range(500)]
    assert len(list(client.scan_iter("k*", count=50))) == 500

    def add(pipeline: Any) -> None:
        total = int(pipeline.get("total") or 0)
        pipeline.multi()
        pipeline.set("total", total + 1)

    def count() -> None:
        for _ in range(10):
            client.transaction(add, "total")

    threads = [threading.Thread(target=count) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert client.get("total") == "40"

    listener = client.pubsub()
    listener.subscribe("news")
    assert listener.get_message(timeout=5)["type"] == "subscribe"
    assert client.publish("news", "hello") == 1
    assert listener.get_message(timeout=5)["data"] == "hello"
    print(f"redis-py with RESP{protocol} in database {database}: good")
