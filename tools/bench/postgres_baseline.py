"""PostgreSQL as the baseline of the benchmarks: three servers on loopback, of which two sync a write, under pgbench or an HTTP service."""

import collections
import os
import re
import resource
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from lib.sandbox import HOST, free_ports, request, sandbox
from lib.shop_clients import Answers, Clients
from lib.shop_cluster import PLENTY
from slow_syncs import check_preloaded

# The load before a run, which does not count.
WARM_UP_SECONDS = 1
# pgbench needs this much of its time to open a few hundred connections on a busy machine.
CONNECT_SECONDS = 4
# The size of the HTTP service's pool.
SERVICE_CONNECTIONS = 64

TABLES = """
create table items (id int primary key, pieces bigint check (pieces >= 0));
create table users (id int primary key, credit bigint check (credit >= 0));
create table orders (id int primary key, buyer int, one int, other int, paid bool);
insert into items select generate_series(1, :items), :plenty;
insert into users select generate_series(1, :users), :plenty;
insert into orders select id, 1 + floor(random() * :users), 1 + floor(random() * :items), 1 + floor(random() * :items), false
  from generate_series(1, :orders) id;
create index on orders (buyer);
create sequence unpaid;
create function checkout(chosen int) returns void language plpgsql as $$
declare
  bought orders;
begin
  update orders set paid = true where id = chosen and not paid returning * into strict bought;
  update users set credit = credit - 2 where id = bought.buyer;
  -- Locks in a fixed order cannot deadlock.
  update items set pieces = pieces - 1 where id = least(bought.one, bought.other);
  update items set pieces = pieces - 1 where id = greatest(bought.one, bought.other);
end $$;
vacuum analyze;
checkpoint;
"""
CHECKOUT = "select checkout(nextval('unpaid')::int);"

ACCOUNTS = """
create table accounts (id int primary key, balance bigint check (balance >= 0)) with (fillfactor = 80);
insert into accounts select generate_series(1, :accounts), :plenty;
create function transfer(payer int, payee int) returns void language plpgsql as $$
declare
  amount int := case when payer < payee then -1 else 1 end;
begin
  update accounts set balance = balance + amount where id = least(payer, payee);
  update accounts set balance = balance - amount where id = greatest(payer, payee);
end $$;
vacuum analyze;
checkpoint;
"""
# Both lock in the order of the ids: the second one by its scan of the index.
TRANSFERS = [
    "select transfer(:payer, :payee);",
    "update accounts set balance = balance + (id = :payee)::int - (id = :payer)::int where id in (:payer, :payee);",
]


@contextmanager
def running_postgres(programs: Path, clients: int, server_env: dict[str, str] | None = None) -> Iterator[tuple[int, Callable[..., str]]]:
    """Gives the primary's port, and a function that runs one of the programs against it."""
    with sandbox() as box, ExitStack() as servers:
        ports = free_ports(3)
        box.folder.chmod(0o777)

        def run(program: str, *arguments: str, stdin: str = "", env: dict[str, str] | None = None) -> str:
            done = subprocess.run(
                [programs / program, *arguments], input=stdin, capture_output=True, text=True, cwd=box.folder,
                env={"PGHOST": HOST, "PGPORT": str(ports[0]), "PGUSER": "postgres", "PGOPTIONS": "-c enable_bitmapscan=off"} | (env or {}),
                user=None if os.geteuid() else "nobody",
            )
            assert "query returned no rows" not in done.stderr, "PostgreSQL's orders ran out: raise --orders"
            assert done.returncode == 0, done
            return done.stdout

        for port in ports:
            if port == ports[0]:
                run("initdb", f"--pgdata={port}", "--username=postgres")
            else:
                run("pg_basebackup", f"--pgdata={port}", "--write-recovery-conf", "--checkpoint=fast")
            settings = f"-h {HOST} -p {port} -k '' -B 512MB -N {clients + 20} -c synchronous_standby_names='ANY 1 (*)'"
            run("pg_ctl", "start", f"--pgdata={port}", f"--log={port}.log", "-o", settings, env=server_env)
            servers.callback(run, "pg_ctl", "stop", f"--pgdata={port}", "--mode=immediate")
            check_preloaded(int((box.folder / f"{port}/postmaster.pid").read_text().split()[0]), server_env or {})
        yield ports[0], run


def create_tables(run: Callable[..., str], tables: str, sizes: dict[str, int]) -> None:
    run("psql", *(f"--set={name}={value}" for name, value in dict(sizes, plenty=PLENTY, ON_ERROR_STOP=1).items()), stdin=tables)


def measure_postgres(
    programs: Path, tables: str, scripts: list[str], clients: int, seconds: int, sizes: dict[str, int], server_env: dict[str, str]
) -> tuple[Answers, float]:
    """Runs the script that is fastest in a short trial, without any HTTP server. Also gives pgbench's processor time for each transaction."""
    with running_postgres(programs, clients, server_env) as (_, run), sandbox() as logs:
        create_tables(run, tables, sizes)
        logs.folder.chmod(0o777)

        def pgbench(script: str, duration: int, *options: str) -> float:
            text = run("pgbench", "-n", "-Mprepared", f"-c{clients}", f"-T{CONNECT_SECONDS + duration}", "-f-", *options, stdin=script)
            return float(re.findall(r"tps = (\S+)", text)[0])

        best = max(scripts, key=lambda it: pgbench(it, WARM_UP_SECONDS)) if scripts[1:] else scripts[0]
        before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        pgbench(best, WARM_UP_SECONDS + seconds, "--log", f"--log-prefix={logs.folder}/pgbench")
        used = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
        [log] = logs.folder.iterdir()
        lines = log.read_text().splitlines()
    return read_pgbench_log(lines, seconds), used / len(lines)


def measure_service(
    programs: Path, service: Path, clients: int, seconds: int, sizes: dict[str, int], server_env: dict[str, str]
) -> tuple[Answers, float]:
    """Runs the shop's clients against the HTTP service of tools/versus/postgres. Also gives their processor time for each checkout."""
    with running_postgres(programs, SERVICE_CONNECTIONS, server_env) as (database_port, run), sandbox() as box:
        create_tables(run, TABLES, sizes)
        [port] = free_ports(1)
        box.start("service", [str(service.resolve()), f"{HOST}:{port}", f"host={HOST} port={database_port} user=postgres"])
        box.until("the service", lambda: request(f"{HOST}:{port}", "GET /")[0])
        unpaid = collections.deque(range(1, sizes["orders"] + 1))
        with closing(Clients([port], unpaid, clients)) as load:
            load.run(WARM_UP_SECONDS)
            start = time.process_time()
            answers = load.run(seconds)
            used = time.process_time() - start
        assert unpaid, "PostgreSQL's orders ran out: raise --orders"
        paid = int(run("psql", "--tuples-only", "--command=select count(*) from orders where paid"))
        assert paid == sizes["orders"] - len(unpaid), f"the service has confirmed {sizes['orders'] - len(unpaid)} checkouts, and stored {paid}"
    return answers, used / len(answers.paid)


def read_pgbench_log(lines: list[str], seconds: int) -> Answers:
    """A line has the client, the transaction's number, its latency in µs, the script, and its end in seconds and µs."""
    ends = [(int(second) + int(micros) / 1e6, int(latency) / 1e6) for _, _, latency, _, second, micros in map(str.split, lines)]
    start = ends[0][0] + WARM_UP_SECONDS
    assert ends[-1][0] >= start + seconds, f"pgbench needed more than {CONNECT_SECONDS} s to connect"
    answers = Answers(seconds, timeline=[0] * seconds)
    for end, latency in ends:
        if 0 <= end - start < seconds:
            answers.paid.append(latency)
            answers.timeline[int(end - start)] += 1
    return answers
