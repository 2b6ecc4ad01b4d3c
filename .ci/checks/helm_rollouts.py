"""Rollouts of the chart with Helm, the controllers, and the chart's jobs under their own accounts.

The nodes are mocks, so that a scenario decides which are ready. helm_chart.py also rolls real ones.
"""

import base64
import http.server
import socket
import ssl
import subprocess
import threading
from pathlib import Path
from typing import Any

from lib.kube_cluster import ControlPlane, LocalPod
from lib.sandbox import TIMEOUT_SECONDS, Handler

OLD_RELEASE = "e6ac6ae6"
PODS, SETS = "/api/v1/~/pods", "/apis/apps/v1/~/statefulsets"
UPGRADE = "upgrade shop deploy/helm --reuse-values --set"
HTTPS_ADVICE = "Set https=own"
VOTERS = ["shop-2", "shop-1", "shop-0"]


def terminating(plane: ControlPlane) -> list[str]:
    pods = plane.objects(f"{PODS}?labelSelector=controller-revision-hash")
    return [name for name, it in pods.items() if "deletionTimestamp" in it["metadata"]]


def recreate(plane: ControlPlane, name: str) -> LocalPod:
    """Confirms that a pod has stopped, and waits for its successor."""
    plane.ask(f"DELETE {PODS}/{name}?gracePeriodSeconds=0")
    return LocalPod(plane, plane.box.until(name, lambda: plane.objects(f"{PODS}?fieldSelector=spec.nodeName!=").get(name)))


class HookJob:
    """Runs the pod of a job. Its `sleep` waits for `run_round`, so no scenario depends on time."""

    seen: set[str] = set()

    def __init__(self, plane: ControlPlane, name: str) -> None:
        def new_pod() -> Any:
            # No garbage collector runs, so the pods of a deleted job stay.
            job = plane.objects("/apis/batch/v1/~/jobs").get(name)
            pods = plane.objects(f"{PODS}?labelSelector=controller-uid={job['metadata']['uid']}") if job else {}
            return next((it for key, it in pods.items() if key not in self.seen), None)

        box = plane.box
        self.plane, self.pod = plane, LocalPod(plane, box.until(name, new_pod))
        self.seen.add(self.pod.name)
        self.log = ""
        self.code: int | None = None
        token = plane.ask(f"POST /api/v1/~/serviceaccounts/{self.pod.spec['serviceAccountName']}/token", {"spec": {}})["status"]["token"]
        sleep = box.folder / "stepped/sleep"
        sleep.parent.mkdir(exist_ok=True)
        sleep.write_text("#!/bin/sh\necho asleep\nread -r line\n")
        sleep.chmod(0o755)
        command = ["sh", "-c", 'read -r line && exec "$@"', "-", *self.pod.prepare()]
        env = box.env | self.pod.env | {"KUBECONFIG": plane.write_config("job.kubeconfig", token), "PATH": f"{sleep.parent}:{box.env['PATH']}"}
        # It ends when its input closes.
        self.process = subprocess.Popen(command, env=env, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def run_round(self) -> None:
        assert self.process.stdin and self.process.stdout and self.code is None, self.log
        print(file=self.process.stdin, flush=True)
        for line in self.process.stdout:
            if line == "asleep\n":
                return
            self.log += line
        self.code = self.process.wait()
        self.plane.ask(f"PATCH {PODS}/{self.pod.name}/status", {"status": {"phase": "Failed" if self.code else "Succeeded"}})


class MockNode(Handler):
    # The status for the name of a pod (its /readyz) or for a path. Default 200, so may-stop hides no mistake of the job.
    statuses: dict[str, int] = {}

    def do_GET(self) -> None:
        self.reply(b"", self.statuses.get(self.headers["Host"].partition(".")[0] if self.path == "/readyz" else self.path, 200))


def for_openssl(key: Path) -> Path:
    """OpenSSL 3.0 cannot read the Ed25519 keys of `synod ca`, which are in version 2 of PKCS #8. This copies one in version 1."""
    der = base64.b64decode("".join(key.read_text().splitlines()[1:-1]))
    _, algorithm, rest = der.partition(bytes.fromhex("300506032b657004220420"))
    if not algorithm:
        return key
    converted = base64.b64encode(bytes.fromhex("302e020100") + algorithm + rest[:32]).decode()
    header, *_, footer = key.read_text().splitlines()
    copy = key.with_suffix(".v1")
    copy.write_text(f"{header}\n{converted}\n{footer}\n")
    return copy


class MockServer(http.server.HTTPServer):
    """Port 8080 of a pod, with the certificate that the pod's present definition names."""

    def __init__(self, release: "Release", name: str) -> None:
        super().__init__((release.pods[name].host, 8080), MockNode)
        self.release, self.name = release, name

    def get_request(self) -> tuple[socket.socket, Any]:
        connection, address = super().get_request()
        pod = self.release.pods[self.name]
        if not pod.env:
            pod.prepare()
        if "SYNOD_HTTP_CERTIFICATE" not in pod.env:
            return connection, address
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(pod.env["SYNOD_HTTP_CERTIFICATE"], for_openssl(Path(pod.env["SYNOD_HTTP_KEY"])))
        return tls.wrap_socket(connection, server_side=True), address


class Release:
    def __init__(self, plane: ControlPlane, namespace: str, chart: str, count: int) -> None:
        self.plane, self.box = plane, plane.box
        plane.add_namespace(namespace)
        self.box.run("deploy/helm/create-keys shop shop-0 shop-1 shop-2 gateway-0 solo-0")
        self.box.run(f"helm install shop {chart} --set node.image=shop:1")
        self.pods = plane.scheduled("shop", count)
        for name in self.pods:
            threading.Thread(target=MockServer(self, name).serve_forever, daemon=True).start()
            self.mark(name, "serving")

    def mark(self, name: str, state: str) -> None:
        """Takes a state of `LocalPod.report`, or "full" for a node that serves and is not ready."""
        MockNode.statuses[name] = 200 if state == "serving" else 503
        self.pods[name].report("serving" if state == "full" else state)

    def answer_may_stop(self, status: int, *names: str) -> None:
        MockNode.statuses |= {f"/status/may-stop?nodes={it}": status for it in names}

    def begin(self, command: str) -> None:
        """Starts Helm, and waits for its job."""
        self.box.start("helm", ["helm", *command.split()])
        self.job = HookJob(self.plane, "shop-rollout")

    def settle(self) -> None:
        def is_settled() -> bool:
            sets = self.plane.objects(SETS).values()
            pods = self.plane.objects(f"{PODS}?labelSelector=app=shop").values()
            live = [it for it in pods if "deletionTimestamp" not in it["metadata"]]
            ready = sum((it["type"], it["status"]) == ("Ready", "True") for pod in live for it in pod["status"]["conditions"])
            budget = self.plane.ask("GET /apis/policy/v1/~/poddisruptionbudgets/shop")["status"]
            is_counted = budget["currentHealthy"] == ready and not budget.get("disruptedPods")
            return is_counted and all(it["metadata"]["generation"] == it["status"]["observedGeneration"] for it in sets)

        self.box.until("the controllers", is_settled)

    def expect(self, *names: str) -> None:
        """After one more round of the job, exactly these pods are stopping. The budget has refused nothing."""
        self.settle()
        self.job.run_round()
        assert terminating(self.plane) == sorted(names) and "did not confirm" not in self.job.log, (names, self.job.log)

    def replaces(self, *names: str, state: str = "serving") -> None:
        for name in names:
            self.expect(name)
            # The budget would take a quick successor for the evicted pod.
            self.settle()
            self.pods[name] = recreate(self.plane, name)
            self.mark(name, state)

    def finish(self) -> None:
        self.expect()
        assert self.job.code == 0, self.job.log
        assert self.box.processes["helm"].wait(TIMEOUT_SECONDS) == 0
        self.box.kill("helm")

    def abandon(self) -> None:
        self.job.process.communicate()
        self.box.kill("helm")

    def images(self) -> set[str]:
        return {it.container["image"] for it in self.pods.values()}


def unready_at_each_position(shop: Release) -> None:
    for name, state, change in zip(VOTERS, ["running", "full", "down"], ["config=#", "restartedAt=1", "image=shop:2"]):
        shop.mark(name, state)
        shop.begin(f"{UPGRADE} node.{change}")
        shop.replaces(name, state=state)
        shop.expect()
        assert f"not ready: {name}" in shop.job.log
        shop.mark(name, "serving")
        shop.replaces(*(it for it in VOTERS if it != name))
        shop.finish()
    assert shop.images() == {"shop:2"}


def bad_image(shop: Release) -> None:
    shop.mark("shop-0", "running")
    shop.answer_may_stop(409, "shop-0")
    shop.begin(f"{UPGRADE} node.image=shop:bad")
    shop.expect()
    shop.mark("shop-0", "serving")
    shop.answer_may_stop(200, "shop-0")
    shop.expect("shop-2")
    # No other pod follows while it stops, or while its successor has no status.
    shop.expect("shop-2")
    recreate(shop.plane, "shop-2")
    shop.expect()
    # A pod that crashes now must come back with the image that works.
    shop.mark("shop-0", "down")
    shop.expect()
    shop.abandon()
    shop.begin("rollback shop")
    shop.replaces("shop-2")
    shop.mark("shop-0", "serving")
    shop.finish()
    assert shop.images() == {"shop:2"}


def lost_majority(shop: Release) -> None:
    for name, state in zip(VOTERS, ["running", "down", "down"]):
        shop.mark(name, state)
    shop.begin("rollback shop 1")
    shop.replaces("shop-1", "shop-0", state="running")
    shop.expect()
    shop.mark("shop-0", "serving")
    shop.mark("shop-1", "serving")
    shop.answer_may_stop(409, "shop-2")
    shop.expect()
    shop.answer_may_stop(200, "shop-2")
    shop.replaces("shop-2")
    shop.finish()
    assert shop.images() == {"shop:1"}


def two_unready(shop: Release) -> None:
    shop.mark("shop-2", "full")
    shop.mark("shop-0", "running")
    shop.begin(f"{UPGRADE} node.restartedAt=2")
    shop.replaces("shop-0", "shop-2", "shop-1")
    shop.finish()


def changed_schemes(shop: Release) -> None:
    """The job asks the replaced pods in the new scheme, and the others in the old one."""
    shop.begin(f"{UPGRADE} https=shared")
    shop.replaces(*VOTERS)
    shop.finish()
    shop.box.refuses(f"helm {UPGRADE} https=", HTTPS_ADVICE)
    shop.begin(f"{UPGRADE} https=clearText")
    shop.replaces(*VOTERS)
    shop.finish()
    shop.box.refuses("helm upgrade shop deploy/helm --set node.image=shop:1", HTTPS_ADVICE)

    # As Argo CD does it, which hides the upgrade from the chart.
    shop.box.run("kubectl delete job shop-rollout")
    shop.box.run("kubectl apply --server-side --force-conflicts -f -", shop.box.run("helm template shop deploy/helm --set node.image=shop:1"))
    shop.job = HookJob(shop.plane, "shop-rollout")
    shop.expect()
    assert shop.job.code == 1 and HTTPS_ADVICE in shop.job.log, shop.job.log


def services_of_the_old_chart(plane: ControlPlane) -> None:
    values = "voters.service=shop,services.shop.replicas=3,services.gateway.replicas=1,services.solo.replicas=1,services.solo.poolFounders=1"
    shop = Release(plane, "old", f"old/deploy/helm --set {values}", 5)
    shop.mark("gateway-0", "running")
    shop.answer_may_stop(409, "gateway-0", "solo-0", "shop-2")
    plane.box.refuses(f"helm {UPGRADE} node.image=shop:2", HTTPS_ADVICE)
    shop.begin(f"{UPGRADE} node.image=shop:2,https=own")
    shop.expect()
    shop.mark("gateway-0", "serving")
    shop.answer_may_stop(200, "gateway-0")
    shop.replaces("shop-1", "shop-0")
    shop.answer_may_stop(401, "shop-2")
    shop.expect()
    shop.answer_may_stop(200, "shop-2")
    shop.replaces("shop-2", "solo-0", "gateway-0")
    shop.finish()

    # The job of the old chart asks all pods in its one scheme, so the new chart changes that first.
    for command in f"{UPGRADE} https=clearText", "rollback shop 1":
        shop.answer_may_stop(200, *shop.pods)
        shop.begin(command)
        shop.replaces(*VOTERS, "solo-0", "gateway-0")
        shop.finish()
    assert shop.images() == {"shop:1"}


def check_rollouts(plane: ControlPlane) -> None:
    box = plane.box
    archive = ["git", "archive", "--prefix=old/", "-o", str(box.folder / "old.tar"), OLD_RELEASE, "deploy"]
    subprocess.run(archive, cwd=Path(__file__).resolve().parents[2], check=True)
    box.run("tar xf old.tar")
    for name in "shop", "synod":
        box.run(f"helm template {name} deploy/helm -f old/deploy/helm/values.yaml -f old/deploy/helm/examples/{name}.yaml --set https=own")
    shop = Release(plane, "rollouts", "deploy/helm", 3)
    box.refuses(f"helm {UPGRADE} voters.count=2", "cannot change")
    unready_at_each_position(shop)
    bad_image(shop)
    lost_majority(shop)
    two_unready(shop)
    changed_schemes(shop)
    services_of_the_old_chart(plane)
