"""Applies the Helm chart to a real API server and scheduler, and runs the commands of its pods as local processes.

    helm_chart.py            needs etcd, the servers of Kubernetes, kubectl, helm, curl, minio, synod and shop on the PATH
    helm_chart.py --write    only renders deploy/kubernetes again, and needs only helm
"""

import json
import re
import socket
import sys
from pathlib import Path

from helm_rollouts import HTTPS_ADVICE, HookJob, check_rollouts, recreate, terminating
from lib.kube_cluster import MACHINES, ControlPlane, LocalPod
from lib.s3_store import Store
from lib.sandbox import TIMEOUT_SECONDS, Sandbox, request, sandbox
from lib.saved_shop import await_point

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
SHOP = "shop deploy/helm -f deploy/helm/examples/shop.yaml"
# Fewer processes, and timeouts for a machine that runs them all.
SMALL_SHOP = f"{SHOP} --set services.gateway.replicas=1" + "".join(
    f",services.{service}.{key}=1" for service in ("stock", "payment") for key in ("replicas", "poolFounders")
)
TIMEOUTS = {"SYNOD_RAFT_ELECTION_TIMEOUT_MS": "2000", "SYNOD_RAFT_HEARTBEAT_MS": "400"}
HEAD = """#   kubectl delete job {0}-rollout --ignore-not-found
#   kubectl apply -f deploy/kubernetes/{0}.yaml
#
# The cluster takes no backups until the secret {0}-backup names a place for them.
#
# docs/operations/kubernetes.md has the further steps. `python3 .ci/checks/helm_chart.py --write` generates this file from
# deploy/helm/examples/{0}.yaml.
"""


def render(box: Sandbox) -> None:
    for name in ("shop", "synod"):
        values, file = f"deploy/helm/examples/{name}.yaml", DEPLOY / f"kubernetes/{name}.yaml"
        comment = "".join(re.findall(r"(?m)^#.*\n", (box.folder / values).read_text()))
        objects = re.sub(r"(?m)^(# Source: .*)?\n", "", box.run(f"helm template {name} deploy/helm -f {values}"))
        text = comment + HEAD.format(name) + objects
        if "--write" in sys.argv:
            file.write_text(text)
        assert file.read_text() == text, f"{file.name} is not the chart's output: run this script with --write"
        assert f"configMap: {{ name: {name} }}" not in text, "it would replace the settings of running pods of 0.2.0"


def check_values(box: Sandbox) -> None:
    for change, cause in [
        ("node.image=", "set node.image"),
        ("services.orders.replicas=2", "fewer than its 3 founders"),
        ("voters.count=2", "two voters"),
        ("backup.logIntervalMs=0", "--set-string"),
        ("backup.logIntervalMs=10", "from 1000"),
        ("backup.logIntervalMs=2000,backup.intervalMs=1000", "from 1000"),
        ("restore.newest=true", "needs restore.from"),
        ("restore.at=latest", "needs restore.from"),
        ("restore.from=s3://a/b,restore.at=latest,restore.newest=true", "only one of them"),
        ("voters.service=order", "gateway, orders"),
        ("restore.from=s3://a/b,https=own --is-upgrade", "only for `helm install`"),
        ("https=false", HTTPS_ADVICE),
        ("https= --is-upgrade", HTTPS_ADVICE),
        ("monitoring.podMonitor=true,certManager.issuer=issuer", "Set https=shared"),
    ]:
        box.refuses(f"helm template {SHOP} --set {change}", cause)
    monitor = f"helm template {SHOP} --set monitoring.podMonitor=true"
    assert re.findall(r"serverName: (.*)", box.run(f"{monitor},https=true")) == ["shop"]
    assert {"gateway-1.shop.synod", "stock-2.shop.synod"} < set(re.findall(r"serverName: (.*)", box.run(monitor)))
    objects = box.run("helm template shop deploy/helm --set node.image=shop")
    assert "SYNOD_HTTP_CERTIFICATE, value: /etc/synod/own/tls.crt" in objects and "CLEAR_TEXT" not in objects
    sections = "node services.stock voters spread certManager monitoring rollout backup restore node.env[0] node.resources".split()
    unknown = ["replicas", "restore.url", *(f"{section}.typo{number}" for number, section in enumerate(sections))]
    wrong = "backup.intervalMs=1h backup.keep=0 backup.url=s3:/a restore.from=s3:/a node.storage=1GB node.replicas=many https=no migrate=now".split()
    wrong += ["backup.logIntervalMs=10s", "restore.at=2026-12-24T18:00:00"]
    changes = ",".join([*(f"{it}=1" for it in unknown), *wrong, "node.config.raft=1"])
    refusal = box.attempt(f"helm template {SHOP} --set {changes}").stderr
    for cause in [*(f"'{it.split('.')[-1]}'" for it in unknown), *(it.split("=")[0].replace(".", "/") for it in wrong), "node/config"]:
        assert cause in refusal, (cause, refusal)
    values = """
        node: { image: shop, args: [2199023255553], storage: 10737418240, replicas: "3", serviceAccountName: own, env: null }
        services: { shop: null, other: { nodeSelector: null } }
        restore: { from: "s3://a", newest: true, args: [--floor, 2199023255552] }
    """
    objects = box.run("helm template shop deploy/helm -f -", values)
    for part in '"--newest","--floor","2199023255552"', '["2199023255553",', "storage: 10737418240", 'serviceAccountName: "own"':
        assert part in objects, part
    claims = [it for it in objects.split("\n---") if "\nkind: PersistentVolumeClaim" in it]
    assert claims and all("Prune=false" in it for it in claims), "Argo CD would delete restored volumes"
    objects = box.run(f"helm template {SHOP} --set backup.logIntervalMs=10000,restore.from=s3://a,restore.at=2026-12-24T19:00:00+01:00")
    assert 'SYNOD_BACKUP_LOG_INTERVAL_MS, value: "10000"' in objects and '"--at","2026-12-24T19:00:00+01:00"' in objects
    objects = box.run(f"helm template {SHOP} --set restore.from=s3://a,restore.newest=true --set-string restore.args={{--identity,0123456789012345}}")
    assert '"--newest","--identity","0123456789012345"' in objects
    assert 'SYNOD_BACKUP_LOG_INTERVAL_MS, value: "0"' in box.run(f"helm template {SHOP} --set-string backup.logIntervalMs=0")
    assert "SYNOD_BACKUP_LOG_INTERVAL_MS" not in box.run(f"helm template {SHOP} -f -", "backup: { logIntervalMs: 0 }")
    for url, has_note in ("", True), ("s3://a", False):
        assert ("no place for backups" in box.run(f"helm install {SHOP} --dry-run=client --set backup.url={url}")) == has_note
    stopped, started = (box.run(f"helm template {SHOP} --set migrate={step}") for step in ("stop", "start"))
    assert set(re.findall(r"(?m)^  replicas: (\d+)", stopped)) == {"0"} and "--all-stopped" not in stopped
    assert started.count('"--all-stopped"') == started.count("\nkind: StatefulSet") > 1 and "replicas: 0" not in started
    objects = box.run("helm template shop deploy/helm --set node.image=shop,ipv6=true")
    assert '"[::]:8080"' in objects and "0.0.0.0" not in objects
    box.run(f"helm template {SHOP} --set voters.count=2,https=own --is-upgrade")
    restart = f"helm template {SHOP} --set services.stock.restartedAt=1,node.restartedAt="
    before, after = (set(re.findall(r"synod/checksum: \S+", box.run(restart + it))) for it in "23")
    assert before and not before & after, "node.restartedAt has to restart every service"


def follow(box: Sandbox, name: str) -> None:
    """Runs the commands at the top of a manifest."""
    box.run(["bash", "-ec", "\n".join(re.findall(r"(?m)^#   (.*)", (DEPLOY / f"kubernetes/{name}.yaml").read_text()))])


def check_spread(pods: dict[str, LocalPod]) -> None:
    for service in {it.labels.get("service") for it in pods.values()}:
        machines = [it.spec["nodeName"] for it in pods.values() if it.labels.get("service") == service]
        assert len(set(machines)) == len(machines), (service, machines)
        assert len({MACHINES[it] for it in machines}) == min(len(machines), 3), (service, machines)


def start(box: Sandbox, pods: dict[str, LocalPod]) -> None:
    for pod, command in [(pod, pod.prepare()) for pod in pods.values()]:
        box.start(pod.name, command, **pod.env, **TIMEOUTS)
    for name, pod in pods.items():
        for probe in ("startupProbe", "readinessProbe", "livenessProbe"):
            box.until(f"the {probe} of {name}", lambda: pod.answers(pod.container[probe]["httpGet"]))
        app = pod.labels["app"]
        metrics = pod.container["livenessProbe"]["httpGet"] | {"path": "/metrics"}
        box.until("metrics", lambda: pod.answers(metrics, pod.secret(f"{app}-monitor", {})["token"]))
        files = {it.name: it.read_text() for it in (pod.root / "etc").rglob("*") if it.is_file()}
        assert {it for it in files if "PRIVATE KEY" in files[it]} - {"http-key.pem"} == {"tls.key"}, list(files)
        assert (box.folder / f"{app}-keys/operator.token").read_text().strip() not in json.dumps([files, pod.env])
        assert pod.env["SYNOD_ZONE"] == MACHINES[pod.spec["nodeName"]]
        pod.report("serving")


def roll(box: Sandbox, plane: ControlPlane, release: str) -> list[str]:
    """Runs the rollout job, restarts the nodes that it replaces, and returns their names."""
    job = HookJob(plane, f"{release}-rollout")
    replaced: list[str] = []

    def has_ended() -> bool:
        job.run_round()
        for name in terminating(plane):
            replaced.append(name)
            box.stop(name)
            start(box, {name: recreate(plane, name)})
        return job.code is not None

    box.until("the rollout", has_ended)
    assert job.code == 0, job.log
    return replaced


def add_issuer(box: Sandbox) -> None:
    """A second authority, in place of cert-manager's. Its pods and the others trust each other."""
    box.run("openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=issuer -keyout issuer.key -out issuer.pem")
    files = [box.folder / "issuer.pem", box.folder / "synod-keys/secrets/synod-keys/ca.pem"]
    both = "".join(it.read_text() for it in files)
    for file in files:
        file.write_text(both)
    box.run("deploy/helm/create-keys synod")


def apply_again(box: Sandbox, values: str) -> None:
    box.run("kubectl delete job synod-rollout")
    box.run("kubectl apply -f -", box.run(f"helm template synod deploy/helm -f deploy/helm/examples/synod.yaml --set {values}"))


def plain_nodes(box: Sandbox, plane: ControlPlane) -> None:
    plane.add_namespace("plain")
    follow(box, "synod")
    add_issuer(box)
    pods = plane.scheduled("synod", 3)
    check_spread(pods)
    # Commands in a pod ask localhost.
    with socket.create_server(("127.0.0.1", 0)) as probe:
        first, port = pods["synod-0"], probe.getsockname()[1]
    first.moved = {"0.0.0.0:8080": f"127.0.0.1:{port}"}
    start(box, pods)
    budget = "GET /apis/policy/v1/~/poddisruptionbudgets/synod"
    box.until("a budget of one pod", lambda: plane.ask(budget)["status"]["disruptionsAllowed"] == 1)

    # A fourth node, whose key comes from cert-manager.
    more = "node.replicas=4,certManager.issuer=issuer"
    apply_again(box, more)
    pods = plane.scheduled("synod", 4)
    check_spread(pods)
    fourth = pods["synod-3"]
    assert any("csi" in it for it in fourth.spec["volumes"])
    start(box, {"synod-3": fourth})
    env = first.env | {"SYNOD_TOKEN": (box.folder / "synod-keys/operator.token").read_text()}
    options = f"--addr https://localhost:{port} --ca {env['SYNOD_HTTP_CERTIFICATE']}"
    box.succeeds(f"synod member add synod-3 {options}", **env)
    # `synod status` asks the other pods by this name, which has no DNS here.
    advertised = next(it["value"] for it in fourth.container["env"] if it["name"] == "SYNOD_LISTEN_ADVERTISE")
    host = fourth.expanded(advertised).removesuffix(":7400")
    assert "does match" in box.run(f"openssl x509 -noout -checkhost {host} -in {fourth.env['SYNOD_HTTP_CERTIFICATE']}")

    # The job gives the founders such keys too. It takes synod-0 for unready, because its port has moved.
    assert sorted(roll(box, plane, "synod")) == ["synod-0", "synod-1", "synod-2"]

    # The job checks each node's own certificate with the issuer's authority.
    apply_again(box, f"{more},https=own")
    assert sorted(roll(box, plane, "synod")) == sorted(pods)
    box.kill(*pods)


def add_secrets(plane: ControlPlane, store: Store, **more: str) -> None:
    plane.box.run("deploy/helm/create-keys shop")
    data = store.env | {"AUTHORITY": store.authority.read_text(), "AWS_CA_BUNDLE": "/etc/synod/bucket/ca.pem"} | more
    keys = "".join(f"{it.lower()} = {data.pop(it)}\n" for it in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"))
    data |= {"CREDENTIALS": f"[default]\n{keys}", "AWS_SHARED_CREDENTIALS_FILE": "/etc/synod/bucket/credentials"}
    plane.ask("POST /api/v1/~/secrets", {"metadata": {"name": "shop-backup"}, "stringData": data})


def call(box: Sandbox, pods: dict[str, LocalPod], line: str) -> bytes:
    def answer() -> list[bytes]:
        status, body, _ = request(f"{pods['gateway-0'].host}:8000", line)
        return [body] if status == 200 else []

    return box.until(line, answer)[0]


def whole_shop(box: Sandbox, plane: ControlPlane) -> None:
    plane.add_namespace("whole")
    follow(box, "shop")
    pods = plane.scheduled("shop", 12)
    check_spread(pods)
    for pod in pods.values():
        pod.prepare()
    assert len({pods[it].env["SYNOD_ZONE"] for it in json.loads(pods["orders-0"].env["SYNOD_MEMBERS_VOTERS"])}) == 3


def small_shop(box: Sandbox, plane: ControlPlane, store: Store) -> None:
    """Sells two pieces after the first full backup, so that only a segment has the sale."""
    plane.add_namespace("first")
    add_secrets(plane, store, SYNOD_BACKUP_DIRECTORY="s3://backups/first")
    box.run(f"helm install {SMALL_SHOP} --set backup.logIntervalMs=1000")
    pods = plane.scheduled("shop", 7)
    start(box, pods)
    voter = pods["orders-0"]
    for path in ("stock/batch_init/1/100/10", "payment/batch_init/1/1000", "orders/batch_init/1/1/1/10"):
        call(box, pods, f"POST /{path}")
    box.until("a scheduled backup", lambda: store.keys("first/orders-"))
    token = (box.folder / "shop-keys/operator.token").read_text()
    box.succeeds(f"synod backup s3://backups/first/unsold.backup --addr https://{voter.host}:8080", **voter.env, SYNOD_TOKEN=token)
    call(box, pods, "POST /orders/checkout/0")

    def latest_point() -> float:
        lines = box.run("synod backup s3://backups/first --list --json", **voter.env).splitlines()
        return max(int(it.get("to_ms", 0)) for it in map(json.loads, lines)) / 1000

    await_point(box, latest_point, lambda: call(box, pods, "POST /payment/create_user"))
    box.kill(*pods)


def restore(box: Sandbox, plane: ControlPlane, store: Store) -> None:
    plane.add_namespace("second")
    add_secrets(plane, store)
    upgrade = "helm upgrade shop deploy/helm --no-hooks --reuse-values --set restore.from= --set backup.url=s3://backups/second"
    box.run(f"helm install {SMALL_SHOP} --set spread.zones=DoNotSchedule,restore.from=s3://backups/first,restore.newest=true")
    jobs = plane.scheduled("shop-restore", 6)
    assert plane.objects("/api/v1/~/pods").keys() == jobs.keys()
    box.refuses(upgrade, "has not succeeded")
    for name, job in jobs.items():
        command = job.prepare()
        box.run(command, **job.env)
        plane.ask(f"PATCH /api/v1/~/pods/{name}/status", {"status": {"phase": "Succeeded"}})
    box.until("the jobs", lambda: all(it["status"].get("succeeded") for it in plane.objects("/apis/batch/v1/~/jobs").values()))
    box.run(upgrade)
    pods = plane.scheduled("shop", 7)
    check_spread(pods)
    start(box, pods)
    assert json.loads(call(box, pods, "GET /stock/find/0"))["stock"] == 98
    assert json.loads(call(box, pods, "GET /payment/find_user/0"))["credit"] == 980
    box.kill(*pods)

    box.start("helm", "helm rollback shop 1".split())
    HookJob(plane, "shop-no-rollback").run_round()
    assert box.processes["helm"].wait(TIMEOUT_SECONDS) == 1 and not terminating(plane)
    box.kill("helm")
    box.run("helm rollback shop 2 --no-hooks")


def main() -> None:
    with sandbox() as box:
        (box.folder / "deploy").symlink_to(DEPLOY)
        render(box)
        if "--write" in sys.argv:
            return
        check_values(box)
        plane = ControlPlane(box)
        check_rollouts(plane)
        print("the rollouts passed", flush=True)
        plain_nodes(box, plane)
        print("the plain nodes passed", flush=True)
        store = Store(box)
        whole_shop(box, plane)
        small_shop(box, plane, store)
        print("the shop passed", flush=True)
        restore(box, plane, store)
        print("its restore passed")


if __name__ == "__main__":
    main()
