#!/usr/bin/env python3
"""Stands in for a cloud: a directory for each claim, and an address for each Service of the type LoadBalancer."""

import json
import os
import shutil
import subprocess
import time
import traceback
import urllib.request
from collections.abc import Iterator
from typing import Any

VOLUMES = os.environ["RIG_STATE"] + "/volumes/"
ZONE = "topology.kubernetes.io/zone"
CLASSES = "/apis/storage.k8s.io/v1/storageclasses"


def api(path: str, method: str = "GET", body: object = None) -> Any:
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    request = urllib.request.Request(
        "http://127.0.0.1:8001" + path,
        json.dumps(body).encode() if body else None,
        {"Content-Type": kind},
        method=method,
    )
    with urllib.request.urlopen(request, timeout=30) as answer:
        return json.load(answer)


def provide_class() -> None:
    if not api(CLASSES)["items"]:
        api(
            CLASSES,
            "POST",
            {
                "metadata": {"name": "ssd", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
                "provisioner": "rig/directory",
                "volumeBindingMode": "WaitForFirstConsumer",
                "allowVolumeExpansion": True,
            },
        )


def provide_volumes() -> None:
    """A volume stays in its zone, like a cloud's disk. All zones share one that is ReadWriteMany."""
    volumes = {volume["metadata"]["name"]: volume for volume in api("/api/v1/persistentvolumes")["items"]}
    for name, volume in volumes.items():
        if volume["status"].get("phase") == "Released" and volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete":
            api("/api/v1/persistentvolumes/" + name, "DELETE")
            shutil.rmtree(VOLUMES + name, ignore_errors=True)
    for claim in api("/api/v1/persistentvolumeclaims")["items"]:
        meta, spec = claim["metadata"], claim["spec"]
        name, machine = "pvc-" + meta["uid"], meta.get("annotations", {}).get("volume.kubernetes.io/selected-node")
        if name in volumes or not machine:
            continue
        place: dict[str, object] = {"key": ZONE, "operator": "Exists"}
        if "ReadWriteMany" not in spec["accessModes"]:
            place.update(operator="In", values=[api("/api/v1/nodes/" + machine)["metadata"]["labels"][ZONE]])
        os.makedirs(VOLUMES + name, exist_ok=True)
        api(
            "/api/v1/persistentvolumes",
            "POST",
            {
                "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": "rig/directory"}},
                "spec": {
                    "capacity": spec["resources"]["requests"],
                    "accessModes": spec["accessModes"],
                    "storageClassName": "ssd",
                    "persistentVolumeReclaimPolicy": "Delete",
                    "local": {"path": VOLUMES + name},
                    "claimRef": {key: meta[key] for key in ("name", "namespace", "uid")},
                    "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [place]}]}},
                },
            },
        )


def is_healthy(machine: str, port: int) -> bool:
    try:
        return bool(urllib.request.urlopen(f"http://{machine}:{port}/healthz", timeout=1))
    except OSError:
        return False


def balancer_rules(addresses: dict[str, str]) -> Iterator[str]:
    """Sends each new connection to the node port of a random machine that passes kube-proxy's health check."""
    machines = [f"10.200.0.{10 + int(name[1:])}" for name in sorted(os.listdir(VOLUMES + "../machines"))]
    for service in api("/api/v1/services")["items"]:
        meta, spec = service["metadata"], service["spec"]
        if spec["type"] != "LoadBalancer":
            continue
        path = "/api/v1/namespaces/{namespace}/services/{name}/status".format(**meta)
        address = addresses.setdefault(path, f"10.200.0.{100 + len(addresses)}")
        if not service["status"]["loadBalancer"]:
            subprocess.run(["ip", "address", "replace", address + "/24", "dev", "site"], check=True)
            api(path, "PATCH", {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}})
        healthy = [machine for machine in machines if is_healthy(machine, spec.get("healthCheckNodePort", 10256))]
        for port in spec["ports"]:
            for index, machine in enumerate(healthy):
                yield (
                    f"-A OUTPUT -p tcp -d {address} --dport {port['port']} -m statistic --mode random "
                    f"--probability {1 / (len(healthy) - index):.4f} -j DNAT --to {machine}:{port['nodePort']}\n"
                )


def main() -> None:
    assert os.environ.get("RIG_INSIDE"), "kube-up.sh starts this program within the rig"
    addresses: dict[str, str] = {}
    installed = ""
    while True:
        time.sleep(1)
        try:
            provide_class()
            provide_volumes()
            if (rules := "".join(balancer_rules(addresses))) != installed:
                subprocess.run(["iptables-restore"], input=f"*nat\n{rules}COMMIT\n", text=True, check=True)
                installed = rules
        except (OSError, subprocess.CalledProcessError):
            traceback.print_exc()


main()
