"""A Kubernetes cluster of six machines in three zones: the real control plane, and a stand-in for their kubelets."""

import base64
import json
import os
import ssl
import subprocess
import threading
import time
import traceback
import urllib.error
import urllib.request

from sandbox import GATEWAY, USER, WORK, Container, directory, publish, run, until

SERVER = f"https://{GATEWAY}:6443"
MACHINES = {f"{zone}-{number}": zone for zone in ["zone-a", "zone-b", "zone-c"] for number in range(2)}
# Without a proxy, and for the certificate that the API server makes itself.
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=ssl._create_unverified_context()))


def api(path, body=None, method=None):
    """The response, or `None` if the object is gone."""
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"authorization": "Bearer test", "content-type": kind}
    try:
        return json.load(OPENER.open(urllib.request.Request(SERVER + path, body and json.dumps(body).encode(), headers, method=method)))
    except urllib.error.HTTPError as error:
        assert error.code in (404, 409), error.read()


def answers(url):
    try:
        return OPENER.open(url, timeout=2).status == 200
    except OSError:
        return False


def spawn(command):
    log = open(WORK / f"{command.split()[0]}.out", "w")
    subprocess.Popen(command.split(), stdout=log, stderr=log)


def start():
    (WORK / "tokens").write_text("test,test,1,system:masters\n")
    run("openssl", "ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", "accounts.key")
    os.environ["KUBECONFIG"] = config = str(WORK / "kubeconfig")
    run("sh", "-ec", f"""kubectl config set-cluster test --server {SERVER} --insecure-skip-tls-verify
        kubectl config set-credentials test --token test
        kubectl config set-context test --cluster test --user test; kubectl config use-context test""")
    spawn("etcd --data-dir /run/etcd")
    spawn(f"""kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address {GATEWAY} --cert-dir .
        --token-auth-file tokens --service-account-issuer test --service-account-key-file accounts.key
        --service-account-signing-key-file accounts.key --service-cluster-ip-range 10.96.0.0/24 --watch-cache=false
        --authorization-mode RBAC --disable-admission-plugins TaintNodesByCondition""")
    until("the API server is ready", lambda: answers(f"{SERVER}/readyz"))
    common = f"--kubeconfig {config} --leader-elect=false --secure-port 0"
    spawn(f"kube-scheduler {common}")
    spawn(f"kube-controller-manager {common} --controllers statefulset,job,disruption,serviceaccount,persistentvolume-binder,garbagecollector")
    for name, zone in MACHINES.items():
        labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", "topology.kubernetes.io/zone": zone}
        room = {"cpu": "8", "memory": "16Gi", "pods": "10"}
        api("/api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": {"capacity": room, "allocatable": room}})
        volume = {"capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/unused"}}
        api("/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": volume})
    kubelet = Kubelet()
    threading.Thread(target=kubelet.run, daemon=True).start()
    return kubelet


class Kubelet:
    """Runs the pods that the scheduler has placed, as their specifications say, and reports their status."""

    def __init__(self):
        self.containers = {}
        self.lost_zones = set()
        # The pod and the exit code of each container that was told to end.
        self.terminated = []

    def run(self):
        try:
            while True:
                pods = [pod for pod in api("/api/v1/pods")["items"] if "nodeName" in pod["spec"]]
                for pod in pods:
                    self.follow(pod)
                self.publish(pods)
                time.sleep(0.2)
        except BaseException:
            traceback.print_exc()
            os._exit(1)

    def follow(self, pod):
        meta, spec = pod["metadata"], pod["spec"]
        path = f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}"
        container = self.containers.get(meta["uid"])
        code = container and container.process.poll()
        status = {"phase": "Running"}
        if "deletionTimestamp" in meta:
            if container and code is None:
                # Once: a second signal would cut the drain short.
                if not vars(container).get("is_ending"):
                    container.is_ending = True
                    container.process.terminate()
            elif api(path, {"gracePeriodSeconds": 0, "preconditions": {"uid": meta["uid"]}}, "DELETE"):
                self.terminated.append((meta["name"], code))
            return
        if MACHINES[spec["nodeName"]] in self.lost_zones:
            if container and code is None:
                container.lose()
        elif code is not None and spec["restartPolicy"] == "Never":
            status = {"phase": "Failed" if code else "Succeeded"}
        elif not container or code is not None:
            container = self.containers[meta["uid"]] = self.start(meta, spec)
        probe = spec["containers"][0].get("readinessProbe", {}).get("httpGet")
        ports = {port["name"]: port["containerPort"] for port in spec["containers"][0].get("ports", [])}
        runs = container and container.process.poll() is None
        is_ready = bool(runs and probe and answers(f"http://{container.address}:{ports[probe['port']]}{probe['path']}"))
        status["conditions"] = [{"type": "Ready", "status": str(is_ready)}]
        if (pod["status"]["phase"], is_ready) != (status["phase"], ready(pod)):
            api(path + "/status", {"metadata": {"uid": meta["uid"]}, "status": status}, "PATCH")

    def start(self, meta, spec):
        container = spec["containers"][0]
        environment = {variable["name"]: meta[variable["valueFrom"]["fieldRef"]["fieldPath"].split(".")[1]] for variable in container.get("env", [])}
        arguments = container["args"]
        for name, value in environment.items():
            arguments = [argument.replace(f"$({name})", value) for argument in arguments]
        assert spec["securityContext"]["runAsUser"] == spec["securityContext"]["fsGroup"] == USER
        volumes = {volume["name"]: self.prepare(meta, volume) for volume in spec["volumes"]}
        mounts = {mount["mountPath"]: volumes[mount["name"]] for mount in container["volumeMounts"]}
        return Container(meta["name"], arguments, environment, mounts)

    def prepare(self, meta, volume):
        """Writes the files of a volume as a kubelet does: they belong to root and to the pod's group."""
        if "persistentVolumeClaim" in volume:
            return directory(WORK / "claims" / volume["persistentVolumeClaim"]["claimName"])
        root = directory(WORK / "volumes" / meta["uid"] / volume["name"])
        objects = f"/api/v1/namespaces/{meta['namespace']}"
        mode = next((volume[kind]["defaultMode"] for kind in ["configMap", "secret", "projected"] if kind in volume), None)
        files = {}
        for source in volume["projected"]["sources"] if "projected" in volume else [volume]:
            if "configMap" in source:
                files |= {name: text.encode() for name, text in api(f"{objects}/configmaps/{source['configMap']['name']}")["data"].items()}
            elif secret := source.get("secret"):
                data = api(f"{objects}/secrets/{secret.get('name') or secret['secretName']}")["data"]
                items = secret.get("items") or [{"key": key, "path": key} for key in data]
                files |= {item["path"]: base64.b64decode(data[item["key"]]) for item in items}
        for name, content in files.items():
            (root / name).parent.mkdir(exist_ok=True)
            (root / name).write_bytes(content)
            os.chown(root / name, 0, USER)
            os.chmod(root / name, mode)
        return root

    def publish(self, pods):
        """The names of the pods, and wallets.example.org for one that is ready, in place of a load balancer."""
        addresses = {}
        for pod in pods:
            meta, spec = pod["metadata"], pod["spec"]
            if (container := self.containers.get(meta["uid"])) and "subdomain" in spec:
                addresses[f"{spec['hostname']}.{spec['subdomain']}.{meta['namespace']}.svc"] = container.address
                if ready(pod) and "deletionTimestamp" not in meta:
                    addresses["wallets.example.org"] = container.address
        publish(addresses)


def ready(pod):
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in pod["status"].get("conditions", []))
