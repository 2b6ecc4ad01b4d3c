"""A control plane of Kubernetes on loopback, with machines that exist only as objects.

No kubelet runs. `LocalPod` runs a pod's command as a local process, with its variables and files. It replaces only paths and addresses.
"""

import base64
import json
import re
import secrets
import ssl
from typing import Any

from lib.sandbox import Sandbox, request

ZONE, HOSTNAME = "topology.kubernetes.io/zone", "kubernetes.io/hostname"
MACHINES = {"m1": "a", "m2": "a", "m3": "b", "m4": "c"}
VOLUMES_PER_MACHINE = 20


class ControlPlane:
    def __init__(self, box: Sandbox) -> None:
        host, certificate = box.host("api"), box.certify("api")
        self.box, self.address, self.token = box, f"{host}:6443", secrets.token_hex()
        self.tls = ssl.create_default_context(cafile=certificate)
        (box.folder / "tokens.csv").write_text(f"{self.token},admin,1,system:masters\n")
        self.use("default")
        etcd, peer = f"http://{host}:2379", f"http://{host}:2380"
        command = f"""etcd --data-dir etcd --unsafe-no-fsync --listen-client-urls {etcd} --advertise-client-urls {etcd}
            --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster default={peer}"""
        box.start("etcd", command.split())
        box.until("etcd", lambda: request(f"{host}:2379", "GET /health")[0] == 200)
        command = f"""kube-apiserver --etcd-servers {etcd} --bind-address {host} --advertise-address {host} --cert-dir certs
            --tls-cert-file api.pem --tls-private-key-file api.key --token-auth-file tokens.csv --endpoint-reconciler-type none
            --service-account-key-file api.pem --service-account-signing-key-file api.key --service-account-issuer https://{host}
            --service-cluster-ip-range 10.96.0.0/24 --enable-priority-and-fairness=false --authorization-mode RBAC
            --disable-admission-plugins TaintNodesByCondition,ServiceAccount --feature-gates PodTopologyLabelsAdmission=true"""
        box.start("apiserver", command.split())
        box.until("the API server", lambda: self.send("GET /readyz")[0] == 200)
        self.add_machines()
        options = "--kubeconfig kubeconfig --secure-port 0 --leader-elect=false".split()
        box.start("scheduler", ["kube-scheduler", *options])
        controllers = "--controllers statefulset,job,disruption,persistentvolume-binder --pvclaimbinder-sync-period 2s"
        box.start("controllers", ["kube-controller-manager", *options, *controllers.split()])
        # The scheduler passes over a machine whose volumes are still pending, and so over its zone.
        box.until("available volumes", lambda: self.volume_phases() == {"Available"})

    def volume_phases(self) -> set[str]:
        return {it["status"]["phase"] for it in self.objects("/api/v1/persistentvolumes").values()}

    def send(self, line: str, body: Any = None) -> tuple[int, bytes]:
        kind = "merge-patch+json" if line.startswith("PATCH") else "json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": f"application/{kind}"}
        return request(self.address, line, json.dumps(body).encode() if body else b"", headers, self.tls)[:2]

    def ask(self, line: str, body: Any = None) -> Any:
        """`~` in the path stands for the current namespace."""
        status, answer = self.send(line.replace("~", f"namespaces/{self.namespace}"), body)
        assert status // 100 == 2, (line, answer)
        return json.loads(answer)

    def objects(self, path: str) -> dict[str, Any]:
        return {it["metadata"]["name"]: it for it in self.ask(f"GET {path}")["items"]}

    def use(self, namespace: str) -> None:
        self.namespace = namespace
        self.box.env["KUBECONFIG"] = self.write_config("kubeconfig" if namespace == "default" else f"{namespace}.kubeconfig", self.token)

    def write_config(self, name: str, token: str) -> str:
        config = {
            "clusters": [{"name": "ci", "cluster": {"server": f"https://{self.address}", "certificate-authority": "api.pem"}}],
            "users": [{"name": "ci", "user": {"token": token}}],
            "contexts": [{"name": "ci", "context": {"cluster": "ci", "user": "ci", "namespace": self.namespace}}],
            "current-context": "ci",
        }
        file = self.box.folder / name
        file.write_text(json.dumps(config))
        return str(file)

    def add_namespace(self, name: str) -> None:
        self.ask("POST /api/v1/namespaces", {"metadata": {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.use(name)

    def add_machines(self) -> None:
        """Their volumes are local, so a claim keeps all its later pods on one machine."""
        metadata = {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
        binding = {"provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer"}
        self.ask("POST /apis/storage.k8s.io/v1/storageclasses", {"metadata": metadata, **binding})
        for name, zone in MACHINES.items():
            # The scheduler prefers the large machines, which share a zone.
            room = {"cpu": "256" if zone == "a" else "8", "memory": "64Gi", "pods": "110"}
            labels = {HOSTNAME: name, ZONE: zone}
            self.ask("POST /api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": {"capacity": room}})
            terms = [{"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": [name]}]}]
            volume = {
                "capacity": {"storage": "10Gi"},
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": "local",
                "local": {"path": "/unused"},
                "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
            }
            for number in range(VOLUMES_PER_MACHINE):
                self.ask("POST /api/v1/persistentvolumes", {"metadata": {"name": f"{name}-{number}"}, "spec": volume})

    def scheduled(self, app: str, count: int) -> dict[str, "LocalPod"]:
        def pods() -> dict[str, Any]:
            return {name: it for name, it in self.objects(f"/api/v1/~/pods?labelSelector=app={app}").items() if "nodeName" in it["spec"]}

        self.box.until(f"{count} scheduled pods of {app}", lambda: len(pods()) == count)
        return {name: LocalPod(self, it) for name, it in pods().items()}


class LocalPod:
    def __init__(self, plane: ControlPlane, pod: Any) -> None:
        self.plane, self.box, self.spec = plane, plane.box, pod["spec"]
        self.name, self.labels = pod["metadata"]["name"], pod["metadata"]["labels"]
        self.uid = pod["metadata"]["uid"]
        (self.container,) = self.spec["containers"]
        self.root, self.host = self.box.folder / plane.namespace / self.uid, self.box.host(f"{plane.namespace}/{self.name}")
        self.env: dict[str, str] = {}
        self.moved: dict[str, str] = {}

    def prepare(self) -> list[str]:
        """Sets the variables and creates the files. Returns the command."""
        for source in self.container.get("envFrom", []):
            self.env |= self.secret(source["secretRef"]["name"], source["secretRef"])
        fields = {"metadata.name": self.name, "metadata.namespace": self.plane.namespace, "status.podIP": self.host}
        fields |= {f"metadata.labels['{name}']": value for name, value in self.labels.items()}
        for it in self.container.get("env", []):
            if "valueFrom" not in it:
                self.env[it["name"]] = self.expanded(it.get("value", ""))
            elif source := it["valueFrom"].get("secretKeyRef"):
                self.env[it["name"]] = self.secret(source["name"], source)[source["key"]]
            else:
                self.env[it["name"]] = fields[it["valueFrom"]["fieldRef"]["fieldPath"]]
        for mount in self.container.get("volumeMounts", []):
            self.mount(mount, next(it for it in self.spec["volumes"] if it["name"] == mount["name"]))
        self.env = {name: self.local(value) for name, value in self.env.items()}
        command = self.container.get("command", [self.container["image"].partition(":")[0]])
        return [self.local(self.expanded(it)) for it in command + self.container.get("args", [])]

    def report(self, state: str) -> None:
        """Writes the status as a kubelet does. The state is down, running (only the startup probe passes) or serving."""
        container = {"name": self.container["name"], "started": state != "down"}
        ready = {"type": "Ready", "status": str(state == "serving")}
        status = {"phase": "Running", "podIP": self.host, "conditions": [ready], "containerStatuses": [container]}
        self.plane.ask(f"PATCH /api/v1/~/pods/{self.name}/status", {"status": status})

    def expanded(self, text: str) -> str:
        return re.sub(r"\$\((\w+)\)", lambda it: self.env[it[1]], text)

    def local(self, text: str) -> str:
        def address(name: re.Match[str]) -> str:
            pod, service, namespace, domain = name[0].split(".", 3)
            assert (service, domain) == (self.spec.get("subdomain", service), "svc.cluster.local"), name[0]
            assert self.plane.ask(f"GET /api/v1/namespaces/{namespace}/services/{service}")["spec"]["publishNotReadyAddresses"]
            return self.box.host(f"{namespace}/{pod}")

        text = re.sub(r"[a-z][\w.-]*(?=:7400)", address, self.moved.get(text, text)).replace("0.0.0.0", self.host)
        return f"{self.root}{text}" if text.startswith("/") else text

    def secret(self, name: str, reference: Any) -> dict[str, str]:
        found = self.plane.objects("/api/v1/~/secrets?fieldSelector=type=Opaque")
        data = {} if name not in found and reference.get("optional") else found[name]["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def mount(self, mount: Any, volume: Any) -> None:
        path = self.root / mount["mountPath"][1:]
        path.parent.mkdir(parents=True, exist_ok=True)
        if claim := volume.get("persistentVolumeClaim"):
            disk = self.box.folder / self.plane.ask(f"GET /api/v1/~/persistentvolumeclaims/{claim['claimName']}")["spec"]["volumeName"]
            disk.mkdir(exist_ok=True)
            path.symlink_to(disk)
            return
        if source := volume.get("configMap"):
            files = {key: self.local(it) for key, it in self.plane.ask(f"GET /api/v1/~/configmaps/{source['name']}")["data"].items()}
        elif source := volume.get("csi"):
            files = self.issue(source["volumeAttributes"])
        else:
            source = volume["secret"]
            files = self.secret(source["secretName"], source)
        if files and "items" in source:
            files = {it["path"]: files[it["key"]] for it in source["items"] if it["key"] in files or not source.get("optional")}
        if "subPathExpr" in mount:
            files = {"": files[self.expanded(mount["subPathExpr"])]}
        for name, text in files.items():
            (path / name).parent.mkdir(exist_ok=True)
            (path / name).write_text(text)
            (path / name).chmod(source.get("defaultMode", 0o440))

    def issue(self, attributes: dict[str, str]) -> dict[str, str]:
        """The files that cert-manager's csi-driver is asked for. The issuer names the files of an authority."""
        asked = {key.partition("/")[2]: value.replace("${POD_NAME}", self.name) for key, value in attributes.items()}
        usages, issuer = ",".join(f"{it}Auth" for it in re.findall(r"(\w+) auth", asked["key-usages"])), asked["issuer-name"]
        names = ",".join(f"DNS:{it}" for it in asked["dns-names"].split(","))
        self.box.run(
            f"""openssl req -x509 -newkey rsa:2048 -nodes -days 90 -CA {issuer}.pem -CAkey {issuer}.key -keyout tls.key -out tls.crt
            -subj /CN={asked['common-name']} -addext subjectAltName={names} -addext extendedKeyUsage={usages}
            -addext basicConstraints=critical,CA:FALSE"""
        )
        paths = {"tls.key": "tls.key", "tls.crt": "tls.crt", "ca.crt": f"{issuer}.pem"}
        return {name: (self.box.folder / path).read_text() for name, path in paths.items()}

    def answers(self, probe: Any, token: str = "") -> bool:
        port = next(it["containerPort"] for it in self.container["ports"] if it["name"] == probe["port"])
        tls = None
        if probe["scheme"] == "HTTPS":
            tls = ssl.create_default_context(cafile=self.env["SYNOD_CA"])
            tls.check_hostname = False
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        status, body, _ = request(self.local(f"0.0.0.0:{port}"), f"GET {probe['path']}", b"", headers, tls)
        if status != 200:
            with (self.box.folder / f"{self.name}.log").open("a") as log:
                print(probe["path"], status, body, file=log)
        return status == 200
