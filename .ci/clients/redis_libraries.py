"""Tests libraries as their users call them. Arguments: the number of a cache, then the Redis ports of three nodes.

The last node has redis.cache_splits_transactions.
"""

import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import celery  # type: ignore[import-not-found]
import django.conf  # type: ignore[import-not-found]
import limits  # type: ignore[import-not-found]
import redis  # type: ignore[import-not-found]
from celery.contrib.testing.worker import start_worker  # type: ignore[import-not-found]
from django_redis.cache import RedisCache  # type: ignore[import-not-found]

CACHE, *PORTS = map(int, sys.argv[1:])
django.conf.settings.configure()


def at_each_node(work: Callable[[int], Any]) -> list[Any]:
    with ThreadPoolExecutor(2 * len(PORTS)) as pool:
        return list(pool.map(work, 2 * PORTS))


def url(port: int, database: int) -> str:
    return f"redis://127.0.0.1:{port}/{database}"


def lock_excludes(database: int) -> None:
    def count(port: int) -> None:
        client = redis.Redis(port=port, db=database)
        for _ in range(10):
            with client.lock("lock", timeout=60, sleep=0.01, blocking_timeout=60) as lock:
                client.set("guarded", int(client.get("guarded") or 0) + 1)
                assert lock.extend(60) and lock.reacquire()

    at_each_node(count)
    client = redis.Redis(port=PORTS[0], db=database)
    assert (client.get("guarded"), client.exists("lock")) == (b"60", 0)


def django_counts(database: int) -> None:
    caches = {port: RedisCache(url(port, database), {}) for port in PORTS}
    cache = caches[PORTS[-1]]
    cache.set("visits", 0, timeout=600)
    at_each_node(lambda port: [caches[port].incr("visits") for _ in range(20)])
    assert cache.get("visits") == 120 and 0 < cache.ttl("visits") <= 600
    pages = {f"page{number}": [number] for number in range(1200)}
    cache.set_many(pages)
    assert cache.get_many(list(pages)) == pages
    assert cache.delete_pattern("page*", itersize=500) == len(pages)
    cache.clear()
    assert cache.get("visits") is None


def limits_limit(database: int) -> None:
    storages = {port: limits.storage.storage_from_string(url(port, database)) for port in PORTS}
    for strategy in (limits.strategies.FixedWindowRateLimiter, limits.strategies.SlidingWindowCounterRateLimiter):
        limit, name = limits.parse("25/day"), strategy.__name__
        passed = at_each_node(lambda port: sum(strategy(storages[port]).hit(limit, name) for _ in range(10)))
        assert sum(passed) == 25, (name, passed)
        limiter = strategy(storages[PORTS[0]])
        assert limiter.get_window_stats(limit, name).remaining == 0
        assert storages[PORTS[0]].reset() == 1 and limiter.hit(limit, name)
        limiter.clear(limit, name)


def celery_returns_results(database: int) -> None:
    worker, caller = (celery.Celery(broker="memory://", backend=url(port, database)) for port in PORTS[::2])
    worker.conf.broker_transport_options = {"polling_interval": 0.01}

    @worker.task(name="double")  # type: ignore[untyped-decorator]
    def double(number: int) -> int:
        return 2 * number

    with start_worker(worker, perform_ping_check=False, loglevel="ERROR"):
        results = [caller.send_task("double", [number]) for number in range(20)]
        assert [result.get(timeout=60) for result in results] == list(range(0, 40, 2))
    for result in results:
        result.forget()


def times_to_live_leave_room_for_leases() -> None:
    client = redis.Redis(port=PORTS[0])
    for batch in range(101):
        with client.pipeline(transaction=False) as pipeline:
            for number in range(1000):
                pipeline.set(f"login{batch}:{number}", 1, ex=3600)
            pipeline.execute()
    assert redis.Redis(port=PORTS[1]).set("dated", 1, exat=int(time.time()) + 3600)
    assert client.info("keyspace")["db0"]["expires"] > 101_000
    assert client.flushall() and client.dbsize() == 0


for database in (0, CACHE):
    redis.Redis(port=PORTS[0], db=database).flushdb()
    for test in (lock_excludes, django_counts, limits_limit, celery_returns_results):
        test(database)
        print(f"{test.__name__} in database {database}: good", flush=True)
times_to_live_leave_room_for_leases()
print("101,000 times to live: good")
