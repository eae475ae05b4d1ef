"""What the chart renders and rejects without a cluster. Tests/Kubernetes runs it."""

import base64
import json
import re
import shutil
import subprocess

import pytest
import yaml
from harness.releases import COMMITS, ROOT, version_of

CHART = ROOT / "Packaging/chart"


@pytest.fixture(scope="module", autouse=True)
def helm():
    subprocess.run([ROOT / "Scripts/install-conda.sh", "helm"], check=True)


def template(values, chart=CHART, options=()):
    command = [ROOT / ".build/helm/bin/helm", "template", "shop", chart, "--namespace", "sales", "--values", "-"]
    return subprocess.run([*command, *options], input=values, capture_output=True, text=True)


def render(values=""):
    done = template(values)
    assert done.returncode == 0, done.stderr
    return {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(done.stdout) if item}


def pod_template(values):
    return render(values)["StatefulSet", "shop-raftnode"]["spec"]["template"]


def test_the_manifest_is_current_and_has_no_secret():
    manifest = (ROOT / "Packaging/kubernetes.yaml").read_text()
    generated = subprocess.check_output([ROOT / "Scripts/manifest.sh"], text=True)
    assert manifest == generated, "run: Scripts/manifest.sh >Packaging/kubernetes.yaml"
    assert {item["kind"] for item in yaml.safe_load_all(manifest)} == {"Service", "StatefulSet", "PodDisruptionBudget"}


def test_the_chart_has_the_version_and_settings_of_the_node(raftnode):
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == version_of(raftnode)
    table = (ROOT / "Docs/operating/settings.md").read_text().partition("\n## ")[0]
    schema = json.loads((CHART / "values.schema.json").read_text())
    assert set(schema["properties"]["settings"]["propertyNames"]["enum"]) == set(re.findall(r"\n\| `(.+?)`", table))


def test_the_chart_and_the_manifest_take_only_logins_over_tls():
    def plain_clients(pod):
        variables = pod["spec"]["containers"][0]["env"]
        return next(each["value"] for each in variables if each["name"] == "RAFTNODE_PLAIN_CLIENTS")

    manifest = yaml.safe_load_all((ROOT / "Packaging/kubernetes.yaml").read_text())
    pods = [item["spec"]["template"] for item in manifest if item["kind"] == "StatefulSet"]
    for pod in [*pods, pod_template(""), pod_template("requireTLS: true")]:
        assert plain_clients(pod) == "none"
        assert "user remove default" in pod["metadata"]["annotations"]["raftnode/provision"].splitlines()
    assert plain_clients(pod_template("requireTLS: false")) == "all"


def test_scaling_changes_no_pod():
    assert pod_template("replicas: 3") == pod_template("replicas: 7")


def test_a_site_is_one_release():
    values = "{site: west, join: [a-0.east.example:5000, a-1.east.example:5000], podDomain: west.example}"
    variables = {each["name"]: each.get("value") for each in pod_template(values)["spec"]["containers"][0]["env"]}
    assert (variables["RAFTNODE_SITE"], variables["DOMAIN"]) == ("west", "west.example")
    assert variables["RAFTNODE_JOIN"] == "a-0.east.example:5000,a-1.east.example:5000"
    for wrong in ("site: us west", "join: [a-0.east.example]"):
        assert template(wrong).returncode != 0


def test_rendering_again_changes_nothing():
    objects = render("users: {app: {role: write}}")
    assert "Secret" not in {kind for kind, _ in objects}
    assert objects == render("users: {app: {role: write}}")
    assert objects["Role", "shop-raftnode-secrets"]["rules"][0]["verbs"] == ["create"]
    assert not {"Job", "Role"} & {kind for kind, _ in render("generateSecrets: false")}


def test_values_that_0_7_lacks_may_be_missing(tmp_path):
    """`helm upgrade --reuse-values` takes the former chart's defaults instead of the new ones."""
    chart = shutil.copytree(CHART, tmp_path / "chart")
    show = ["git", "-C", ROOT, "show", f"{COMMITS['0.7.0']}:Packaging/chart/values.yaml"]
    (chart / "values.yaml").write_bytes(subprocess.check_output(show))
    for values in ["", "maintenance: {enabled: true, recover: shop-raftnode-0}"]:
        assert template(values, chart).stdout == template(f"requireTLS: false\n{values}").stdout != ""


def test_the_service_has_no_port_of_a_pod_in_maintenance():
    target = render()["Service", "shop-raftnode"]["spec"]["ports"][0]["targetPort"]
    assert [port["name"] for port in pod_template("")["spec"]["containers"][0]["ports"]] == [target]
    (container,) = pod_template("maintenance: {enabled: true, recover: shop-raftnode-0, id: 1000000}")["spec"][
        "containers"
    ]
    assert "ports" not in container
    assert "RAFTNODE_RECOVERY_ID=1000000\n" in container["command"][2]


@pytest.mark.parametrize(("before", "name"), [("''", "revision-1"), (5000000, "revision-1-before-5000000")])
def test_each_kind_of_recovery_has_its_own_id(before, name):
    pod = pod_template(f"maintenance: {{enabled: true, recover: shop-raftnode-0, before: {before}}}")
    assert f"RAFTNODE_RECOVERY_ID={name}\n" in pod["spec"]["containers"][0]["command"][2]


def test_accounts_probes_sidecars_and_extra_objects():
    objects = render("""
        serviceAccount: {create: true, annotations: {example.com/role: backups}}
        startupProbe: {failureThreshold: 900}
        sidecars: [{name: agent, image: agent}]
        initContainers: [{name: first, image: first}]
        extraObjects:
          - {apiVersion: v1, kind: ConfigMap, metadata: {name: "{{ .Release.Name }}-map"}}
          - "{apiVersion: v1, kind: ConfigMap, metadata: {name: {{ .Release.Name }}-text }}"
        """)
    assert objects["ServiceAccount", "shop-raftnode"]["metadata"]["annotations"] == {"example.com/role": "backups"}
    assert {("ConfigMap", "shop-map"), ("ConfigMap", "shop-text")} <= objects.keys()
    pod = objects["StatefulSet", "shop-raftnode"]["spec"]["template"]["spec"]
    assert pod["serviceAccountName"] == "shop-raftnode"
    assert [each["name"] for each in pod["initContainers"] + pod["containers"]] == ["first", "raftnode", "agent"]
    probe = pod["containers"][0]["startupProbe"]
    assert (probe["failureThreshold"], probe["periodSeconds"]) == (900, 2)
    assert pod_template("serviceAccountName: own")["spec"]["serviceAccountName"] == "own"


def test_all_pods_get_the_labels_and_annotations():
    objects = render("{podLabels: {team: shop}, podAnnotations: {mesh.example/inject: never}}")
    pods = [item["spec"]["template"] for (kind, _), item in objects.items() if kind in {"StatefulSet", "Job"}]
    assert [pod["metadata"]["labels"]["team"] for pod in pods] == ["shop"] * 2
    assert [pod["metadata"]["annotations"]["mesh.example/inject"] for pod in pods] == ["never"] * 2


def test_an_extra_object_can_keep_its_braces():
    objects = render("extraObjects: [{kind: ConfigMap, metadata: {name: map}, data: {key: '{{ `{{ .password }}` }}'}}]")
    assert objects["ConfigMap", "map"]["data"] == {"key": "{{ .password }}"}


@pytest.mark.parametrize(
    ("values", "actions"),
    [
        ("", ["ScheduleAnyway"]),
        ("zoneSpread: required", ["DoNotSchedule"]),
        ("zoneSpread: off", []),
        ("topologySpreadConstraints: [{topologyKey: rack, whenUnsatisfiable: Own}]", ["Own", "ScheduleAnyway"]),
        ("topologySpreadConstraints: [{topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: Own}]", ["Own"]),
    ],
)
def test_zones(values, actions):
    constraints = pod_template(values)["spec"].get("topologySpreadConstraints", [])
    assert [each["whenUnsatisfiable"] for each in constraints] == actions


def warnings(values):
    return (
        render(values)["StatefulSet", "shop-raftnode"]["metadata"].get("annotations", {}).get("raftnode/warnings", "")
    )


def test_required_zones_have_a_minimum_or_a_warning():
    values = "{zoneSpread: required, minZones: 3}"
    (constraint,) = pod_template(values)["spec"]["topologySpreadConstraints"]
    assert (constraint["minDomains"], constraint["whenUnsatisfiable"]) == (3, "DoNotSchedule")
    assert "minDomains" not in pod_template("zoneSpread: required")["spec"]["topologySpreadConstraints"][0]
    assert "Set minZones" in warnings("zoneSpread: required")
    assert warnings(values) == warnings("") == ""


@pytest.mark.parametrize("kind", ["secret", "configMap"])
def test_nodes_and_prometheus_trust_the_named_authority(kind):
    values = f"{{certificateSecret: tls, authority: {{{kind}: own, item: all.pem}}, podMonitor: {{enabled: true}}}}"
    pod = pod_template(values)["spec"]
    (container,) = pod["containers"]
    (path,) = (each["value"] for each in container["env"] if each["name"] == "RAFTNODE_AUTHORITY")
    directory, _, file = path.rpartition("/")
    (mount,) = (each["name"] for each in container["volumeMounts"] if each["mountPath"] == directory)
    (sources,) = (each["projected"]["sources"] for each in pod["volumes"] if each["name"] == mount)
    assert sources == [{kind: {"name": "own", "items": [{"key": "all.pem", "path": file}]}}]
    (endpoint,) = render(values)["PodMonitor", "shop-raftnode"]["spec"]["podMetricsEndpoints"]
    assert endpoint["tlsConfig"]["ca"] == {kind: {"name": "own", "key": "all.pem"}}
    assert warnings(values) == ""


def test_a_users_secret_needs_only_its_password():
    objects = render("{podMonitor: {enabled: true}, users: {prometheus: {role: monitor, secret: own}}}")
    sources = objects["StatefulSet", "shop-raftnode"]["spec"]["template"]["spec"]["volumes"][1]["projected"]["sources"]
    login = objects["PodMonitor", "shop-raftnode"]["spec"]["podMetricsEndpoints"][0]["basicAuth"]
    items = [item for each in sources[1:] if each["secret"]["name"] == "own" for item in each["secret"]["items"]]
    items += [each for each in login.values() if each["name"] == "own"]
    documented = re.findall(r"your own Secret, with the item (\w+)\n", (CHART / "values.yaml").read_text())
    assert [item["key"] for item in items] == documented * 2
    name = objects["Secret", login["username"]["name"]]["data"][login["username"]["key"]]
    assert base64.b64decode(name) == b"prometheus"


def test_the_output_has_no_pod_and_its_job_runs_again():
    objects = render()
    assert "Pod" not in {kind for kind, _ in objects}
    (job,) = (item for (kind, _), item in objects.items() if kind == "Job")
    assert job["spec"]["ttlSecondsAfterFinished"] == 60
    assert job["metadata"]["annotations"]["argocd.argoproj.io/hook"] == "Sync"


@pytest.mark.parametrize(("version", "restarts"), [("1.32.5", False), ("v1.33.1-eks-1", True)])
def test_a_resize_of_the_memory_restarts_the_node(version, restarts):
    objects = yaml.safe_load_all(template("", options=["--kube-version", version]).stdout)
    (pod,) = (item["spec"]["template"]["spec"] for item in objects if item and item["kind"] == "StatefulSet")
    policies = pod["containers"][0].get("resizePolicy", [])
    assert ({"resourceName": "memory", "restartPolicy": "RestartContainer"} in policies) == restarts


def test_empty_sections_mean_the_defaults():
    defaults = yaml.safe_load((CHART / "values.yaml").read_text())
    assert (
        render("".join(f"{name}:\n" for name, value in defaults.items() if value in ({}, [], ""))).keys()
        == render().keys()
    )


def test_a_node_accepts_the_rendered_options(raftnode, tmp_path):
    objects = render("""
        namespaces: {"1": {maxmemory: 2147483648, work-limit: cluster}, "-my app": {maxmemory-policy: allkeys-lfu}}
        users: {My_App: {role: write, namespace: "#Ada's", rules: "+keys\\n&shop:*"}, ro: {role: read, namespace: 0},
          team: {role: owner, namespace: team}, ops: {role: admin}, watch: {role: monitor}}
        removedUsers: [old, default]
        settings: {maxmemory: 1000000000, notify-keyspace-events: ""}
        options: {verify: off, browse-keys: true, remove-dead-after: 1h, data-bytes-max: 2000000000,
          require-backup-listing: true}
        backup: {destination: s3://bucket/prefix, logLag: off}
        restore: {from: s3://bucket/prefix, ignoreBackupsOf: c1234567890ab}
        certificateNames: ["*.example.com"]""")
    pod = objects["StatefulSet", "shop-raftnode"]["spec"]["template"]
    files = {name.removeprefix("raftnode/"): text for name, text in pod["metadata"]["annotations"].items()}
    assert "maxmemory '1000000000'" in files["provision"]
    subprocess.run([raftnode, "key", "new", tmp_path / "cluster.key"], check=True, capture_output=True)
    for source in pod["spec"]["volumes"][1]["projected"]["sources"][1:]:
        files[source["secret"]["items"][0]["path"]] = "secret"
    mounts = re.compile("/run/raftnode|/run/cluster|/var/lib/raftnode")
    for name, text in files.items():
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_text(mounts.sub(str(tmp_path), text))
    variables = {"POD": "shop-raftnode-0", "NAMESPACE": "sales", "POD_IP": "127.0.0.1"}
    for entry in pod["spec"]["containers"][0]["env"]:
        if "value" in entry:
            value = re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], entry["value"])
            variables[entry["name"]] = mounts.sub(str(tmp_path), value)
    variables |= {"AWS_EC2_METADATA_DISABLED": "true", "AWS_ENDPOINT_URL": "http://127.0.0.1:1"}
    done = subprocess.run([raftnode, "--check-config"], env=variables, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    assert re.search(r"\nverify +off", done.stdout)
    assert re.search(r"\nbackup-name +sales.shop-raftnode ", done.stdout)
    # A stored name would keep the pods from starting after a rollback to the chart of 0.7.
    assert re.search(r"\ncluster-name +none", done.stdout)


def test_a_certificate_for_clients_and_a_sentinel_port(raftnode, tmp_path):
    section = (ROOT / "Docs/operating/kubernetes.md").read_text().partition("## A certificate for clients")[2]
    objects = render(section.split("```")[1].removeprefix("yaml") + "sentinel: true\nnetworkPolicy: {enabled: true}")
    pod = objects["StatefulSet", "shop-raftnode"]["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    ports = {"raftnode": 5000, "sentinel": 26379, "tls": 6380}
    assert {each["name"]: each["containerPort"] for each in container["ports"]} == ports
    assert {each["targetPort"]: each["port"] for each in objects["Service", "shop-raftnode"]["spec"]["ports"]} == ports
    (rule,) = objects["NetworkPolicy", "shop-raftnode"]["spec"]["ingress"]
    assert [each["port"] for each in rule["ports"]] == list(ports.values())

    secret = objects["Certificate", "raftnode-clients"]["spec"]["secretName"]
    (volume,) = (each["name"] for each in pod["volumes"] if each.get("secret", {}).get("secretName") == secret)
    (mount,) = (each["mountPath"] for each in container["volumeMounts"] if each["name"] == volume)
    issue = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=db.example.com -keyout tls.key -out tls.crt"
    for command in (issue.split(), [raftnode, "key", "new", "cluster.key"]):
        subprocess.run(command, cwd=tmp_path, check=True, capture_output=True)
    variables = {
        each["name"]: re.sub(f"{mount}|/run/cluster", str(tmp_path), each["value"])
        for each in container["env"]
        if re.fullmatch("RAFTNODE_(KEY|LISTEN|CERTIFICATE(_KEY)?|.*_PORT)", each["name"])
    }
    done = subprocess.run([raftnode, "--check-config", "--ip", "a:5000"], env=variables, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    for line in ("tls-port +6380", "sentinel-port +26379", "certificate +.*/tls.crt", "key +.*/cluster.key"):
        assert re.search(f"\n{line} ", done.stdout)


def test_alerts_and_dashboard_are_those_of_the_manual():
    objects = render("{podMonitor: {enabled: true}, prometheusRule: {enabled: true}, dashboard: {enabled: true}}")
    manual = ROOT / "Docs/operating"
    assert (
        objects["ConfigMap", "shop-raftnode-dashboard"]["data"]["raftnode.json"]
        == (manual / "grafana.json").read_text()
    )
    job = 'job="sales/shop-raftnode"'
    alerts = objects["PrometheusRule", "shop-raftnode"]["spec"]
    for rule in alerts["groups"][0]["rules"]:
        assert job in rule["expr"]
        plain = rule["expr"].replace(f"up{{{job}", 'up{job="raftnode"')
        rule["expr"] = plain.replace(f"{{{job}}}", "").replace(f"{job},", "")
    assert alerts == yaml.safe_load((manual / "alerts.yml").read_text())


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ("{certificateSecret: a, clientCertificateSecret: b}", "needs a key for the nodes"),
        ("certificateSecret: tls", "set authority.secret=tls"),
        ("authority: {secret: a}", "authority needs certificateSecret"),
        ("{certificateSecret: a, authority: {secret: b, configMap: c}}", "only one of"),
        ("minZones: 3", "minZones needs zoneSpread=required"),
        ("replicas: 2", "1, 3, 4, 5, 6, 7"),
        ("replicaCount: 5", "'replicaCount' not allowed"),
        ("backup:", "missing property 'backup'"),
        ("storage: {size: 10GB}", "/storage/size"),
        ("image: {repository: 'host:5000/raftnode:1'}", "image.tag"),
        ("fullnameOverride: my.shop", "lowercase letters"),
        ("users: {app: {role: writer}}", "/users/app/role"),
        ("users: {app: {role: read, namespace: my shop}}", "/users/app/namespace"),
        ("users: {admin: {role: read}}", "must be admin"),
        ("users: {a_b: {role: read}, a-b: {role: read}}", "would share the Secret"),
        ('users: {app: {role: read, namespace: "a\\nb"}}', "line break"),
        ("removedUsers: [admin]", "removedUsers has admin"),
        ("settings: {max-memory: 1gb}", "'maxmemory'"),
        ("options: {store: memory}", "options.store would have no effect"),
        ("env: [{name: RAFTNODE_PEERS, value: a}]", "can't contain RAFTNODE_PEERS"),
        ("backup: {destination: bucket}", "s3://"),
        ("prometheusRule: {enabled: true}", "needs podMonitor.enabled"),
        ("{certificateSecret: tls, certificateNames: [a]}", "certificateSecret replaces"),
        ("serviceAccount: {annotations: {a: b}}", "needs serviceAccount.create"),
        ("livenessProbe: {path: /readyz}", "'failureThreshold'"),
        ("maintenance: {id: 'a; b'}", "/maintenance/id"),
        ("maintenance: {recover: shop-raftnode-0}", "needs maintenance.enabled"),
        ("maintenance: {enabled: true, recover: shop-raftnode-3}", "shop-raftnode-0 to shop-raftnode-2"),
    ],
)
def test_bad_values_are_named(values, message):
    done = template(values)
    assert done.returncode == 1
    assert message in done.stderr
