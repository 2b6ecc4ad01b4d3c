"""Backups to MinIO: the commands, broken transfers, encryption, exports, the schedule and the loss of all disks. `synod`, `shop` and `minio` have to be on the PATH."""

import json
import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

from lib.s3_store import KEY_ID, SECRET, Proxy, Store
from lib.sandbox import HOST, Sandbox, request, sandbox, serve
from lib.saved_shop import NODES, SavedShop, lose_all_disks

# Two parts of an upload.
VALUES = [os.urandom(1_000_000) for _ in range(9)]
COMPLETION = "POST .*uploadId"


def start(box: Sandbox, name: str, more: str = "", program: str = "synod node") -> str:
    """Starts a node, and returns the address of its HTTP."""
    host = box.host(name)
    if not (box.folder / f"ca/{name}.pem").exists():
        box.run(f"synod ca issue --dir ca --name {name}")
    (box.folder / f"{name}.toml").write_text(
        f"cluster = 'shop'\nnode = '{name}'\ndirectory = '{name}'\nlisten = {{ quic = '{host}:7400', http = '{host}:8080' }}\n"
        f"tls = {{ authority = 'ca/ca.pem', certificate = 'ca/{name}.pem', key = 'ca/{name}-key.pem' }}\n{more}"
    )
    box.start(name, f"{program} --config {name}.toml".split())
    box.until(f"a ready node {name}", lambda: request(f"{host}:8080", "GET /readyz")[0] == 200)
    return f"{host}:8080"


def refusals(box: Sandbox, store: Store, backup: str) -> None:
    for url, cause, env in [
        ("s3://backups/a", "there is no endpoint", {"AWS_ENDPOINT_URL": ""}),
        ("s3://backups/a", "has to be a URL", {"AWS_ENDPOINT_URL": store.address}),
        ("s3://backups/a", "there is no key", {"AWS_SECRET_ACCESS_KEY": ""}),
        ("s3://backups/a", "SignatureDoesNotMatch", {"AWS_SECRET_ACCESS_KEY": "wrong"}),
        ("s3://backups/a", "certificate", {"AWS_CA_BUNDLE": ""}),
        ("s3://backups/a", "has to be aws:kms", {"SYNOD_BACKUP_S3__ENCRYPTION": "yes"}),
        ("s3://absent/a", "NoSuchBucket", {}),
        ("s3://backups/a --check", "NoSuchKey", {}),
        ("s3://backups/a/", "names no object", {}),
        ("s3://backups/../a", "between two slashes", {}),
        ("s3:///a", "no name of a bucket", {}),
        ("s3:/backups/a", "begin with s3://", {}),
        ("s3://backups/a", "5 to 1024", {"SYNOD_BACKUP_S3__PART_MIB": "4"}),
        ("S3://backups/a", "begin with s3://", {}),
    ]:
        box.refuses(f"{backup} {url}", cause, **env)
    assert store.keys("") == []


def encryption(box: Sandbox, store: Store, backup: str) -> None:
    for key, value, method in [("ENCRYPTION", "AES256", "AES256"), ("KMS_KEY", "own-key", "aws:kms")]:
        name = f"ä b+c&d?%/{key}"
        box.run([*backup.split(), f"s3://backups/{name}"], **{f"SYNOD_BACKUP_S3__{key}": value})
        assert store.ask("HEAD", name)[2]["x-amz-server-side-encryption"] == method
        box.run([*backup.split(), f"s3://backups/{name}", "--check"])


def broken_uploads(box: Sandbox, store: Store, backup: str) -> None:
    for pattern, faults, cause in [
        ("partNumber=2", ["503"] * 3, "503"),
        ("partNumber=1", ["damaged"] * 3, "BadDigest"),
        (COMPLETION, ["200"] * 3, "Injected"),
    ]:
        Proxy.faults = {pattern: faults}
        box.refuses(f"{backup} s3://backups/all", cause)
        assert store.keys("all") == store.keys("all", "uploads=") == []
    Proxy.faults = {"partNumber=2": ["400 RequestTimeout", "answer lost"], COMPLETION: ["answer lost", "400 NotImplemented"]}
    taken = json.loads(box.run(f"{backup} --json s3://backups/all"))
    assert taken["complete"] and not any(Proxy.faults.values())
    box.refuses(f"{backup} s3://backups/all", "it is there already")
    # As if the object appeared during the upload.
    Proxy.faults = {"^HEAD": ["404"] * 2, "^GET": ["cut"] * 2}
    box.refuses(f"{backup} s3://backups/all", "412")
    assert json.loads(box.run(f"{backup} --check --json s3://backups/all")) == taken


def commands(box: Sandbox, store: Store) -> None:
    node = start(box, "a")
    backup = f"synod backup --addr {node}"
    refusals(box, store, backup)
    encryption(box, store, backup)
    for key, value in enumerate(VALUES):
        box.until("a write", lambda: request(node, f"PUT /kv/{key}", value)[0] // 100 == 2)
    broken_uploads(box, store, backup)
    box.kill("a")
    box.run("synod backup s3://backups/stopped --map --config a.toml")
    store.ask("PUT", "half", body=store.ask("GET", "all")[1][:100_000])
    (box.folder / "keys").write_text(f"[role]\naws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n")
    listed = box.run("synod backup s3://backups --list --json", AWS_ACCESS_KEY_ID="", AWS_SHARED_CREDENTIALS_FILE="keys", AWS_PROFILE="role")
    assert [json.loads(it)["file"] for it in listed.splitlines()] == [f"s3://backups/{it}" for it in ("stopped", "all", "half")]
    # A founder that cannot read a backup takes no other one.
    Proxy.faults = {"^GET /backups/half": ["403", ""]}
    box.refuses("synod restore --newest s3://backups --config a.toml", "Injected", SYNOD_DIRECTORY="empty")
    for name in ("all", "stopped --accept-loss", " --newest"):
        shutil.rmtree(box.folder / "a")
        box.refuses("synod restore s3://backups/half --config a.toml", "s3://backups/half: the backup is cut off")
        box.run(f"synod restore s3://backups/{name} --config a.toml")
        start(box, "a")
        for key, value in enumerate(VALUES):
            box.until("a restored value", lambda: request(node, f"GET /kv/{key}")[1] == value)
        box.kill("a")


def exports(box: Sandbox, store: Store) -> None:
    """The connections to the bucket and to the node both break."""
    node = start(box, "d", program=f"shop --set listen.app={box.host('d')}:3000")

    class Relay(Proxy):
        target, faults = node, {"import": ["answer lost", "cut", ""], "backup/all": ["cut"] * 2, "write=": ["answer lost"]}

    at = f"--json --addr {HOST}:{serve(Relay)}"
    store.ask("PUT", "stock.csv", body=b"id,pieces\n" + b"".join(b"%d,7\n" % it for it in range(50)))
    box.run(f"shop import s3://backups/stock.csv --kind stock {at}")
    patch = f'shop patch stock 0 {{"pieces":9}} {at}'
    box.run(f"{patch} --write {json.loads(box.run(patch))['version']}")
    Proxy.faults = {COMPLETION: ["answer lost"]}
    box.run(f"shop export s3://backups/lines {at}")
    assert not any(Relay.faults.values()) and not any(Proxy.faults.values())
    lines = store.ask("GET", "lines")[1].decode().splitlines()
    assert sorted(json.loads(it)["state"]["pieces"] for it in lines[1:-1]) == [7] * 49 + [9]
    assert json.loads(box.run(f"shop import s3://backups/lines {at}"))["unchanged"] == 50
    box.run(f"synod writes close --addr {node}")
    status, _, headers = request(node, "PUT /kv/late", b"1")
    assert (status, headers.get("retry-after")) == (503, "1")
    box.run(f"shop backup s3://backups/shop {at}")
    box.kill("d")
    export = "shop export --backup s3://backups/shop"
    assert sorted(box.run(f"{export} -").splitlines()) == sorted(lines)
    box.refuses(f"{export} s3://backups/lines", "it is there already")
    Proxy.faults = {COMPLETION: ["403"] * 3}
    box.refuses(f"{export} s3://backups/refused", "Injected")
    Proxy.faults = {}
    assert store.keys("refused") == store.keys("refused", "uploads=") == []


def schedule(box: Sandbox, store: Store) -> None:
    section = f"""[backup]
        directory = 's3://backups/kept'
        keep = 2
        s3 = {{ endpoint = '{store.endpoint}', access_key_id = '{KEY_ID}', secret_access_key = '{SECRET}', authority = 'store.pem' }}
    """
    node = start(box, "b", section + "interval_ms = 1000")

    def last() -> int:
        lines = request(node, "GET /metrics")[1].decode().splitlines()
        return sum(int(it.split()[1]) for it in lines if it.startswith("synod_backup_last_success"))

    def reports(problem: str) -> bool:
        return problem.encode() in request(node, "GET /status")[1]

    def kept() -> tuple[list[str], list[str]]:
        keys = store.keys("kept/")
        return [it for it in keys if it.endswith(".backup") and f"{it}.incomplete" not in keys], keys

    first = box.until("a backup", lambda: kept()[0])[0]
    box.until("the pruning", lambda: first not in kept()[0])
    Proxy.faults = {"^DELETE": ["403"] * 1000}
    box.until("backups without the right to delete", lambda: len(kept()[0]) > 4)
    assert "the scheduled backup failed" not in box.log("b").split("old backups stay", 1)[1]
    Proxy.faults = {}
    box.until("the late pruning", lambda: len(kept()[0]) == 2)
    Proxy.faults = {COMPLETION: ["403"] * 1000}
    box.until("a failure", lambda: reports("Injected"))
    complete, success = kept()[0], last()
    assert len(complete) == 2, complete

    start(box, "c", f"join = ['{box.host('b')}:7400']")
    box.kill("c")
    box.until("an old backup", lambda: reports("no complete backup since"))
    assert (kept()[0], last()) == (complete, success)
    box.kill("b")
    Proxy.faults = {}
    start(box, "b", section + "interval_ms = 1000")
    marker = box.until("an incomplete backup", lambda: [it for it in kept()[1] if it.endswith(".incomplete")])[-1]
    box.until("its pruning", lambda: marker not in kept()[1] and reports("c did not answer"))
    box.kill("b")
    assert kept()[0] == complete
    restored = box.run("synod restore --newest s3://backups/kept --json --config b.toml", SYNOD_DIRECTORY="restored")
    assert json.loads(restored)["file"] == f"s3://backups/{complete[1]}"

    # These names fill the first page of the node's listing.
    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(lambda n: store.ask("PUT", f"{first.rsplit('.', 2)[0]}.0{n}")[0], range(1000))) == {200}
    start(box, "b", section + "log_interval_ms = 0")
    assert box.until("the metric", last) == success
    Proxy.faults = {"": ["503"] * 1000}
    box.until("an outage", lambda: reports("bucket for backups is unavailable"))
    status = box.attempt(f"synod status --addr {node}")
    assert status.returncode and "bucket for backups" in status.stdout + status.stderr, status
    Proxy.faults = {}
    box.until("its end", lambda: not reports("bucket for backups"))
    log = (box.folder / "b.log").read_text()
    assert SECRET not in log and "X-Amz-Signature" not in log


def continuous(box: Sandbox) -> None:
    shop = SavedShop(box, "s3://backups/log", interval=1, shards=3)
    lose_all_disks(shop, orders=5000, rate=100)
    # The restored cluster saves its log in the same place.
    shop.await_saved()

    def uploads_nothing() -> bool:
        # Each upload takes one of these, which are no faults.
        Proxy.faults = {"^(PUT|POST)": (left := [""] * 1000)}
        time.sleep(10 * shop.interval)
        return len(left) == 1000

    box.until("ten intervals without an upload", uploads_nothing)
    # A small segment needs no multipart upload.
    Proxy.faults = {r"^POST /backups/log/segments/": ["403"] * 1000}
    shop.await_saved()
    Proxy.faults = {}
    box.kill(*NODES)
    # As if a segment were pruned during the fold.
    Proxy.faults = {r"^GET /backups/log/segments/\S*\.segment": ["404 NoSuchKey"] * 2}
    folded = json.loads(box.run("synod backup s3://backups/log --at latest s3://backups/point --json"))
    assert not any(Proxy.faults.values())
    assert json.loads(box.run("synod backup s3://backups/point --check --json"))["taken_ms"] == folded["taken_ms"]


def main() -> None:
    with sandbox() as box:
        store, plain = Store(box), box.env
        box.run("synod ca init --dir ca --cluster shop")
        box.env = plain | store.env | {"SYNOD_BACKUP_S3__PART_MIB": "8"}
        commands(box, store)
        exports(box, store)
        print("the commands passed", flush=True)
        box.env = plain
        schedule(box, store)
        print("the schedule passed", flush=True)
    with sandbox() as box:
        box.env |= Store(box).env
        continuous(box)
        print("the continuous backup passed")


main()
