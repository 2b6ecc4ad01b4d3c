"""What PostgreSQL and Redis need for the work of feature_costs.py, in microseconds of their servers."""

import os
import re
import shutil
import time
from collections.abc import Callable
from pathlib import Path

from costs_cluster import ORDERS_PER_CUSTOMER, write_orders
from lib.proxy_servers import listening, processor_seconds
from lib.sandbox import HOST, free_ports, sandbox
from postgres_baseline import create_tables, running_postgres

CLIENTS = 16
SECONDS = 3
TABLES = """
create table counters (id int primary key, value bigint) with (fillfactor = 80);
insert into counters select generate_series(1, :size), 0;
create table doomed (like counters including all);
insert into doomed select * from counters;
create table orders (id text collate "C" primary key, customer text collate "C", cents bigint, note text, visits bigint);
create index on orders (customer, cents);
create table rows (owner int, key bigint, value text, primary key (owner, key));
insert into rows select 1, generate_series(1, :size), 'a text of about forty bytes, like a post';
create table accounts (id bigserial primary key, address text unique);
create sequence numbers;
vacuum analyze;
checkpoint;
"""
CUSTOMER = "customer = 'customer ' || lpad(:customer::text, 6, '0') order by cents limit 50;"


def postgres_costs(programs: Path, size: int) -> dict[str, float]:
    """Three servers, of which two sync a write. The keys are the rows of feature_costs.py."""
    any_id, any_customer = f"\\set id random(1, {size})\n", f"\\set customer random(0, {size // ORDERS_PER_CUSTOMER - 1})\n"
    with running_postgres(programs, CLIENTS) as (_, run):
        create_tables(run, TABLES, {"size": size})
        folder = Path(run("psql", "--tuples-only", "--command=show data_directory").strip()).parent
        write_orders(folder / "orders.csv", size)

        def cost(work: Callable[[], float]) -> float:
            before = servers_seconds(folder)
            count = work()
            # The standbys replay the log a moment later.
            time.sleep(1.5)
            return (servers_seconds(folder) - before) * 1e6 / count

        def each(script: str, clients: int = CLIENTS, settings: str = "") -> float:
            options = "-n", "-Mprepared", f"-c{clients}", f"-T{SECONDS}", "-f-"
            env = {"PGOPTIONS": f"-c enable_bitmapscan=off {settings}"}
            return cost(lambda: int(re.findall(r"processed: (\d+)", run("pgbench", *options, stdin=script, env=env))[0]))

        def bulk(statement: str) -> float:
            return cost(lambda: size if run("psql", "--set=ON_ERROR_STOP=1", stdin=statement) else 0)

        costs = {"imported order": bulk("\\copy orders from 'orders.csv' csv header")}
        run("psql", "--command=vacuum analyze")
        on_index = "-c enable_seqscan=off -c max_parallel_workers_per_gather=0"
        costs |= {
            "order exported from a backup": bulk("\\copy (select to_json(orders) from orders) to 'orders.jsonl'"),
            "page of 50 from an index": each(f"{any_customer}select id, customer, cents from orders where {CUSTOMER}"),
            "the same with columns, of awake entities": each(f"\\set customer random(0, 19)\nselect * from orders where {CUSTOMER}"),
            "counted entry": each("select count(*) from orders;", 1, on_index) / size,
            "entry in a sum": each("select sum(cents) from orders;", 1, on_index) / size,
            "visit of a job": bulk("update orders set visits = visits + 1"),
            "event": each(f"{any_id}update counters set value = value + 1 where id = :id;"),
            "read": each(f"{any_id}select value from counters where id = :id;"),
            "deletion; 200 and 2,000 at a time": each("delete from doomed where id = (select nextval('numbers'));"),
            "new row": each("insert into rows values (2, nextval('numbers'), 'a text of about forty bytes, like a post');"),
            "page of 50 rows": each(f"{any_id}select key, value from rows where owner = 1 and key >= :id order by key limit 50;"),
            "event read from a history": each(f"{any_id}select * from rows where owner = 1 and key >= :id order by key limit 1000;", 1) / 1_000,
            "claim of a unique value": each("insert into accounts (address) values (md5(nextval('numbers')::text) || '@example.org');"),
        }
    return costs | {"the same with `load`": costs["the same with columns, of awake entities"]}


def redis_costs(program: str, size: int) -> dict[str, float]:
    """One server without a disk."""
    found = shutil.which(program)
    assert found, f"there is no {program}: name it with --redis, or give --no-peers"
    with sandbox() as box:
        [port] = free_ports(1)
        server = listening(box, "redis", port, [found, "--bind", HOST, "--port", str(port), "--save", ""])

        def cost(command: str) -> float:
            before = sum(processor_seconds(server))
            box.run(f"{Path(found).with_name('redis-benchmark')} -h {HOST} -p {port} -q -t {command} -c 64 -n {size} -r {size} -d 40")
            return (sum(processor_seconds(server)) - before) * 1e6 / size

        return {"insert into a cache": cost("set"), "read of a cache": cost("get"), "message through a durable queue": cost("lpush") + cost("rpop")}


def servers_seconds(folder: Path) -> float:
    """The processor time of the servers in this folder and of their children, also those that have ended."""
    ticks = 0
    for file in folder.glob("*/postmaster.pid"):
        pid = file.read_text().split()[0]
        for process in [pid, *Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]:
            ticks += sum(map(int, Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")
