"""Checks the Helm chart. The test program `operations` runs it in a network of its own."""

import json
import os
import subprocess
from pathlib import Path

import yaml

REPOSITORY = Path(__file__).resolve().parents[2]
WORK = Path.cwd()
CHART = "deploy/helm/holdfast"
# The pods that an eviction may take at once, by value file.
SPARE = {"five-nodes": 2, "witness": 2, "two-data-centres": 1, "production": 1, "shared-backup-volume": 1, "one-node": 1, "verifiers": 1}
# Packages with the types of custom resources, generated from their definitions.
TYPES = {"cert-manager.io/v1": "cert-manager", "monitoring.coreos.com/v1": "prometheus-operator"}


def run(*command):
    done = subprocess.run(command, text=True, capture_output=True, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def render(*options, namespace="holdfast"):
    return run("helm", "template", "holdfast", CHART, "--namespace", namespace, *options)


def objects(example, namespace):
    rendered = render("--values", f"deploy/helm/examples/{example}.yaml", namespace=namespace)
    return [found for found in yaml.safe_load_all(rendered) if found]


def first_pod(found: list[dict], kind: str = "StatefulSet") -> dict:
    return next(one for one in found if one["kind"] == kind)["spec"]["template"]


def config_of(pod: dict) -> str:
    return pod["metadata"]["annotations"]["holdfast/config-0"]


def every_example_is_valid():
    assert sorted(SPARE) == sorted(file.stem for file in Path("deploy/helm/examples").iterdir())
    typed = []
    for example, spare in SPARE.items():
        run("helm", "lint", "--strict", CHART, "--values", f"deploy/helm/examples/{example}.yaml")
        found = objects(example, "examples")
        assert [one["spec"]["maxUnavailable"] for one in found if one["kind"] == "PodDisruptionBudget"] == [spare], example
        typed += [one for one in found if one["apiVersion"] in TYPES]
        if example == "production":
            pod = next(one for one in found if one["kind"] == "StatefulSet")["spec"]["template"]["spec"]
            assert [sorted(volume) for volume in pod["volumes"] if volume["name"] == "drills"] == [["ephemeral", "name"]]
            public = next(volume for volume in pod["volumes"] if volume["name"] == "tls")["projected"]["sources"][-1]["secret"]
            config = config_of(first_pod(found))
            assert public["name"] == "wallets-public-tls" and 'listen.allowed_origins = ["https://app.example.org"]' in config
            for setting, item in zip(["public_cert", "public_cert_key"], public["items"], strict=True):
                assert f'tls.{setting} = "/etc/holdfast/tls/{item["path"]}"' in config, config
            assert [len(one["data"]) for one in found if one["metadata"]["name"] == "holdfast-dashboards"] == [5]
            policy = next(one["spec"] for one in found if one["kind"] == "NetworkPolicy")
            assert [(rule["ports"][0]["port"], "from" in rule) for rule in policy["ingress"]] == [(7600, False), (7601, True), (7602, True)]
            assert [(rule["ports"][0]["port"], "to" in rule) for rule in policy["egress"]] == [(53, False), (7600, True), (443, True)]
    other = render("--set", "ipv6=true", "--set", "serviceAccountName=wallets")
    assert 'listen.peer = "[::]:7601"' in other and "0.0.0.0" not in other and 'serviceAccountName: "wallets"' in other
    linked = render("--set", "monitoring.alerts=true", "--set", "monitoring.runbooksUrl=https://wiki.example.org/runbooks")
    assert "runbook: https://wiki.example.org/runbooks#holdfastwritesfailing" in linked and "runbook: docs/" not in linked
    assert {one["kind"] for one in typed} == {"Certificate", "Issuer", "ServiceMonitor", "PrometheusRule"}
    # TypeScript refuses unknown fields in a literal.
    modules = Path(os.environ["HOLDFAST_INTEROP"]) / "node_modules"
    literal = '{value} satisfies import("@kubernetes-models/{package}/{apiVersion}/{kind}").I{kind}'
    (WORK / "node_modules").symlink_to(modules)
    (WORK / "custom.ts").write_text("".join(f"({literal.format(value=json.dumps(one), package=TYPES[one['apiVersion']], **one)});\n" for one in typed))
    run(modules / ".bin/tsc", "--strict", "--noEmit", "--skipLibCheck", "--module", "nodenext", "custom.ts")


def nothing_waits_for_a_pod_that_cannot_be_ready():
    found = objects("witness", "holdfast")
    services = {one["metadata"]["name"]: one["spec"] for one in found if one["kind"] == "Service"}
    assert services["holdfast-nodes"]["publishNotReadyAddresses"] and services["holdfast"]["selector"]["holdfast/role"] == "data"
    job = next(one for one in found if one["kind"] == "Job")
    endpoints = job["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"].split(",")
    assert "helm.sh/hook" not in json.dumps(job) and all(".holdfast-nodes." in endpoint for endpoint in endpoints)
    probes = {}
    for spec in [one["spec"] for one in found if one["kind"] == "StatefulSet"]:
        assert spec["podManagementPolicy"] == "Parallel"
        pod = spec["template"]
        probes[pod["metadata"]["labels"]["holdfast/role"]] = pod["spec"]["containers"][0]["readinessProbe"]["httpGet"]["path"]
    assert probes == {"data": "/readyz?voting", "witness": "/readyz?voting"}, probes


def wrong_values_are_refused():
    for values, reason in [
        ({"dataCentres": [{"name": "a", "zone": "x", "replicas": 2}, {"name": "b", "zone": "y", "replicas": 1}]}, "a has a majority"),
        ({"dataCentres": [{"name": name, "zone": "x", "replicas": 1} for name in "abc"]}, "two have the zone x"),
        ({"dataCentres": []}, "set verifier.enabled"),
        ({"verifier": {"enabled": True, "filesSecret": "files"}}, "verifier.publicUrl"),
        ({"verifier": {"enabled": True, "publicUrl": "https://v.example", "service": {"type": "LoadBalancer"}}}, "set verifier.tlsSecret"),
        ({"verifier": {"settings": {"cache": {"directory": "/elsewhere"}}}}, "cache"),
        ({"storage": {"sise": "1Gi"}}, "sise"),
        ({"settings": {"tls": {"key": "/elsewhere"}}}, "tls"),
        ({"settings": {"listen": {"peer": "0.0.0.0:1"}}}, "peer"),
    ]:
        done = subprocess.run(["helm", "template", CHART, "--values=-"], input=json.dumps(values), text=True, capture_output=True, check=False)
        assert done.returncode and reason in done.stderr, done.stderr


def a_pod_needs_nothing_that_a_later_release_changes() -> None:
    found = objects("five-nodes", "holdfast")
    assert "configMap" not in json.dumps(found + objects("verifiers", "shop"))
    volumes = {volume["name"]: volume for volume in first_pod(found)["spec"]["volumes"]}
    assert [source["secret"]["optional"] for source in volumes["tls"]["projected"]["sources"]] == [False, True]
    assert [item["path"] for item in volumes["config"]["downwardAPI"]["items"]] == ["holdfast-a-0.toml", "holdfast-a-1.toml"]


def a_hook_checks_the_settings_of_the_nodes() -> None:
    found = list(yaml.safe_load_all(render("--set", "settings.listen.await_restore=true")))
    hook = next(one for one in found if one["kind"] == "Pod")
    assert hook["metadata"]["annotations"]["helm.sh/hook"] == "pre-upgrade,pre-rollback"
    assert all("--check" in container["args"] for container in hook["spec"]["containers"])
    assert config_of(hook) == config_of(first_pod(found)) and "listen.await_restore = true" in config_of(hook)


def the_operators_pod_has_the_archives_and_is_optional() -> None:
    found = objects("shared-backup-volume", "holdfast")
    assert {"name": "backups", "mountPath": "/backups"} in first_pod(found, "Deployment")["spec"]["containers"][0]["volumeMounts"]
    assert "kind: Deployment" in render("--set", "operatorPod=null")
    assert "kind: Deployment" not in render("--set", "operatorPod=false")


def settings_and_certificates_start_a_node():
    """openssl issues what each Certificate asks for."""
    found = objects("one-node", "managed")
    run("holdfast", "cluster", "new", "--dir", "keys", "--allow-single-dc", "--node", "a,a,a")
    for spec in [one["spec"] for one in found if one["kind"] == "Certificate" and not one["spec"].get("isCA")]:
        names = [f"URI:{uri}" for uri in spec["uris"]] + [f"DNS:{name}" for name in spec.get("dnsNames", [])]
        usages = [usage.replace(" auth", "Auth") for usage in spec["usages"] if usage.endswith(" auth")]
        subject = f"/CN={spec['commonName']}" + "".join(f"/OU={unit}" for unit in spec.get("subject", {}).get("organizationalUnits", []))
        run(*f"""openssl req -x509 -CA keys/ca.pem -CAkey keys/ca.key -newkey ec -pkeyopt ec_paramgen_curve:P-{spec['privateKey']['size']}
            -noenc -keyout {spec['secretName']}.key -out {spec['secretName']}.crt -subj {subject} -addext basicConstraints=CA:FALSE
            -addext subjectAltName={','.join(names)} -addext extendedKeyUsage={','.join(usages)}""".split())
    config = config_of(first_pod(found))
    for mounted, here in {
        "/etc/holdfast/tls/holdfast-dev-0/ca.crt": "keys/ca.pem",
        "/etc/holdfast/tls/holdfast-dev-0/tls": "holdfast-dev-0-tls",
        "/etc/holdfast/keys": "keys/a",
        "/var/lib/holdfast": ".",
    }.items():
        config = config.replace(mounted, here)
    Path("node.toml").write_text(config)
    run("ip", "link", "set", "lo", "up")
    subprocess.Popen(["holdfast", "node", "--config", "node.toml"])
    host = "holdfast-dev-0.holdfast-nodes.managed.svc:7600"
    run(*f"""curl --fail --silent --show-error --noproxy * --retry 60 --retry-delay 1 --retry-connrefused
        --resolve {host}:127.0.0.1 --cacert keys/ca.pem --cert holdfast-operator-tls.crt --key holdfast-operator-tls.key
        https://{host}/metrics""".split())


def verifiers_stand_alone_or_apart_from_the_nodes():
    alone = objects("verifiers", "shop")
    assert {one["metadata"]["name"] for one in alone if one["kind"] != "PrometheusRule"} == {"holdfast-verifier", "holdfast-verifiers"}
    policy = next(one["spec"] for one in alone if one["kind"] == "NetworkPolicy")
    assert [(rule["ports"][0]["port"], "from" in rule) for rule in policy["ingress"]] == [(7700, False), (7701, True)]
    assert [(rule["ports"][0]["port"], "to" in rule) for rule in policy["egress"]] == [(53, False), (7700, True), (443, False)]
    beside = list(yaml.safe_load_all(render("--set", "verifier.enabled=true,verifier.publicUrl=https://v.example,verifier.filesSecret=files")))
    nodes = [one for one in beside if not one["metadata"]["name"].startswith("holdfast-verifier")]
    assert nodes == list(yaml.safe_load_all(render()))
    pod = next(one for one in alone if one["kind"] == "StatefulSet")["spec"]["template"]
    for one in nodes:
        if one["kind"] == "NetworkPolicy":
            assert not one["spec"]["podSelector"]["matchLabels"].items() <= pod["metadata"]["labels"].items()

    Path("verifier/tls").mkdir(parents=True)
    for name, source in {"tls/tls.crt": "crt", "access.pem": "crt", "issuer-ca.pem": "crt", "tls/ca.crt": "crt", "tls/tls.key": "key", "access.key": "key"}.items():
        run("install", "-m", "600", f"holdfast-dev-0-tls.{source}", f"verifier/{name}")
    for name in ["shop", "notice"]:
        run("install", "-m", "600", "keys/a/registration.token", f"verifier/{name}.token")
    for found in [beside, alone]:
        verifier = first_pod([one for one in found if one["metadata"]["name"] == "holdfast-verifier"])
        config = verifier["metadata"]["annotations"]["holdfast/settings"]
        Path("verifier/verifier.toml").write_text(config.replace("/var/lib/holdfast-verifier", "cache"))
        command = ["holdfast", "verifier", "--config", "verifier/verifier.toml", "--instance", "holdfast-verifier-1"]
        run(*command, "--check")
    assert '"holdfast-verifier-2" = "https://holdfast-verifier-2.holdfast-verifiers.shop.svc:7700"' in config, config
    subprocess.Popen(command)
    run("curl", "--fail", "--silent", "--noproxy", "*", "--retry", "60", "--retry-delay", "1", "--retry-connrefused", "http://127.0.0.1:7701/readyz")


(WORK / "deploy").symlink_to(REPOSITORY / "deploy")
every_example_is_valid()
nothing_waits_for_a_pod_that_cannot_be_ready()
wrong_values_are_refused()
a_pod_needs_nothing_that_a_later_release_changes()
a_hook_checks_the_settings_of_the_nodes()
the_operators_pod_has_the_archives_and_is_optional()
settings_and_certificates_start_a_node()
verifiers_stand_alone_or_apart_from_the_nodes()
