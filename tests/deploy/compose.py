"""Follows docs/operating/compose.md. Compose reads the file, and this script runs its services in place of an engine."""

import json
import os
import shutil
import subprocess
import sys

import sandbox
from sandbox import WORK, Container, directory, run


def start(name, service):
    mounts = {volume["target"]: directory(WORK / volume["source"]) for volume in service["volumes"]}
    return Container(name, service["command"], service.get("environment", {}), mounts)


def engine(_compose, _option, file, verb, *arguments):
    # Each call is a process of its own, and containers need different numbers.
    Container.numbers = iter(range(2 if verb == "run" else 10, 99))
    profile = ["--profile", "setup"] if verb == "run" else []
    services = json.loads(run("docker-compose", "--file", file, *profile, "config", "--format", "json"))["services"]
    if verb == "run":
        sys.exit(start(arguments[-1], services[arguments[-1]]).process.wait())
    if verb == "cp":
        name, path = arguments[0].split(":")
        volume = services[name]["volumes"][0]
        return shutil.copy(path.replace(volume["target"], volume["source"]), arguments[1])
    containers = {name: start(name, service) for name, service in services.items()}
    sandbox.publish({name: container.address for name, container in containers.items()})
    rules = [f"tcp dport {port['published']} ip daddr {port['host_ip']} dnat to {containers[name].address}:{port['target']}"
             for name, service in services.items() for port in service.get("ports", [])]
    run("sysctl", "net.ipv4.conf.pods.route_localnet=1")
    subprocess.run(["nft", "--file", "-"], check=True, text=True, input=f"""table ip ports {{
        chain publish {{ type nat hook output priority -100; {"; ".join(rules)}; }}
        chain answer {{ type nat hook postrouting priority 100; ip saddr 127.0.0.0/8 oifname pods masquerade; }}
    }}""")
    sys.exit(containers["form"].process.wait())


if sys.argv[1:]:
    engine(*sys.argv[1:])
else:
    sandbox.enter()
    (WORK / "docker").write_text(f'#!/bin/sh\nexec {sys.executable} {__file__} "$@"\n')
    (WORK / "docker").chmod(0o755)
    os.environ["PATH"] = f"{WORK}:{os.environ['PATH']}"
    sandbox.run_page("compose.md", {})
    run("holdfast", "wallet", "pull", "--profile", "phone")
