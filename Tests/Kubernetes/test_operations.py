"""Operates the chart with Helm and kubectl while clients write. `make test-kubernetes` provides the cluster."""

import base64
import json
import os
import re
import secrets
import shutil
import socket
import ssl
import urllib.error
import urllib.request

import pytest
import yaml
from harness.releases import COMMITS, PREVIOUS, ROOT, version_of
from kube.api import HOST, Cache
from kube.control_plane import CONFIGURATION
from kube.namespace import Namespace, await_that, container_of, is_ready, is_running, is_terminating
from kube.writers import Writers, connect

UPGRADE = "helm upgrade raftnode Packaging/chart --values values.yaml"
ROLLOUT = "kubectl rollout status statefulset raftnode"


@pytest.fixture(scope="session")
def cache():
    if os.environ.get("KUBECONFIG") != str(CONFIGURATION):
        pytest.exit("these tests need their own cluster: run 'make test-kubernetes'", returncode=1)
    return Cache("pods", "secrets")


@pytest.fixture
def shell(request, tmp_path, cache):
    title = re.sub("[^a-z0-9]", "-", request.node.name.removeprefix("test_"))[:20]
    namespace = Namespace(f"{title}-{secrets.token_hex(2)}", tmp_path, cache)
    yield namespace
    namespace.run("kubectl get pods; kubectl uncordon machine; kubectl delete statefulsets,jobs,pods --all --now")


@pytest.fixture
def bucket(shell):
    from moto.server import ThreadedMotoServer

    server = ThreadedMotoServer(HOST, 0, verbose=False)
    server.start()
    url = f"http://{HOST}:{server.get_host_and_port()[1]}"
    urllib.request.urlopen(urllib.request.Request(f"{url}/bucket", method="PUT")).close()
    variables = [f"ENDPOINT_URL={url}", "REGION=us-east-1", "ACCESS_KEY_ID=test", "SECRET_ACCESS_KEY=test"]
    shell.run("kubectl create secret generic s3" + "".join(f" --from-literal AWS_{each}" for each in variables))
    yield
    server.stop()


def install(shell, **values):
    (shell.directory / "values.yaml").write_text(yaml.safe_dump({"replicas": 3} | values))
    shell.follow("Installing", 2, 3)
    shell.await_health(values.get("replicas", 3))


def eviction(shell, ordinal):
    body = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": f"raftnode-{ordinal}"}})
    return f"kubectl create --raw /api/v1/namespaces/{shell.name}/pods/raftnode-{ordinal}/eviction -f - <<<'{body}'"


def await_budget(shell, field, count):
    shell.run(f"kubectl wait pdb/raftnode --for jsonpath={{.status.{field}}}={count} --timeout 10m")


def await_new_pod(shell, ordinal, former, condition=is_ready):
    shell.await_pod(ordinal, lambda pod: pod["metadata"]["uid"] not in former and condition(pod))


def delete_pods(shell, ordinals, options=""):
    """kubectl's own wait can miss a deletion if the pod's successor has the same name, and then never ends."""
    former = shell.uids()
    shell.run(f"kubectl delete pod --wait=false {options}" + "".join(f" raftnode-{each}" for each in ordinals))
    await_that("the pods are gone", lambda: not any(is_among(shell.pods().get(each), former) for each in ordinals))


def is_among(pod, uids):
    return pod is not None and pod["metadata"]["uid"] in uids


def lose_volumes(shell, *ordinals):
    former = shell.uids()
    # No pod returns before all are gone.
    shell.run("kubectl cordon machine")
    shell.run("kubectl delete pvc --wait=false" + "".join(f" data-raftnode-{each}" for each in ordinals))
    delete_pods(shell, ordinals, "--now")
    shell.run("kubectl uncordon machine")
    for ordinal in ordinals:
        await_new_pod(shell, ordinal, former, is_running)


def test_install_without_values_and_reinstall(shell):
    shell.run("helm install raftnode Packaging/chart --wait")
    shell.follow("Installing", 3)
    assert "No problems found" in shell.run("helm test raftnode --logs")
    assert 'violates PodSecurity "restricted' in shell.refusal("kubectl run unrestricted --image raftnode")

    service = f"raftnode.{shell.name}.svc"
    with connect(service, is_plain=True) as client:
        assert b"encrypted connections only" in client.call("PING").text
    with connect(service) as client:
        assert client.call("GET", "color").text.startswith(b"NOAUTH")
        client.insist("AUTH", "admin", (shell.directory / "password").read_text())
    context = ssl.create_default_context(cafile=shell.directory / "ca.pem")
    for name in ["raftnode", service, f"{service}.cluster.local", f"{shell.host(1)}.cluster.local"]:
        context.wrap_socket(socket.create_connection((shell.host(1), 5000)), server_hostname=name).close()

    with Writers(shell) as writers:
        assert "can't go below 3" in shell.refusal("helm upgrade raftnode Packaging/chart --set replicas=1")
        assert "storage.size=10Gi" in shell.refusal("helm upgrade raftnode Packaging/chart --set storage.size=20Gi")
    shell.run("helm uninstall raftnode")
    shell.await_count(0)
    assert "can't go below 3" in shell.refusal("helm install raftnode Packaging/chart --set replicas=1")
    install(shell)
    writers.check_pods()


def test_upgrade_and_restore(shell, bucket):
    shell.follow("Installing")
    former = shell.uids()
    key = shell.secret("raftnode-key", "cluster.key")
    with Writers(shell) as writers:
        shell.follow("Changing values")
        assert not former & shell.uids()
        shell.await_health()
    assert shell.secret("raftnode-key", "cluster.key") == key
    with connect(shell.host(0), "app", shell.secret("raftnode-user-app")) as client:
        client.insist("SET", "color", "blue")
        assert client.call("FLUSHALL").text.startswith(b"NOPERM")
    with connect(shell.host(0), *writers.login) as client:
        assert int(client.insist("CONFIG", "GET", "maxmemory").items[1].text) == 2 << 30

    assert ".snapshot" in shell.raftnode("backup now")
    with Writers(shell):
        shell.follow("Restoring a backup")
    assert "No problems found" in shell.run("helm test copy --logs")
    for ordinal in range(3):
        host = f"copy-raftnode-{ordinal}.copy-raftnode-peers.{shell.name}.svc"
        writers.check(host, "admin", shell.secret("copy-raftnode-user-admin"))


@pytest.mark.parametrize("value", ["image.tag=missing", "settings.maxmemory=plenty"])
def test_broken_upgrade_and_rollback(shell, value):
    install(shell, users={"app": {"role": "write", "namespace": "shop", "rules": "+keys &shop:*"}})
    former = shell.uids()
    with Writers(shell) as writers:
        shell.run("""kubectl patch secret raftnode-user-app --patch '{"stringData": {"password": "changed"}}'""")
        shell.run(f"{UPGRADE} --set {value}")
        await_new_pod(shell, 2, former, lambda pod: "waiting" in container_of(pod)["state"])
        if "plenty" in value:
            assert "plenty" in shell.run("kubectl logs raftnode-2")
        writers.await_writes(50)
        shell.run("helm rollback raftnode --wait")
        shell.await_health()
    assert len(former & shell.uids()) == 2
    with connect(shell.host(2), "app", "changed") as client:
        assert client.insist("KEYS", "*").items == ()


def test_correcting_a_failed_install(shell):
    shell.run("helm install raftnode Packaging/chart --set options.log-levl=debug")
    shell.await_pod(0, lambda pod: "waiting" in container_of(pod)["state"])
    assert "did you mean log-level" in shell.run("kubectl logs raftnode-0")
    shell.run("helm upgrade raftnode Packaging/chart --reset-values")
    shell.run("kubectl delete pods --wait=false --selector app.kubernetes.io/name=raftnode")
    shell.await_health()


def test_restart_while_a_pod_is_down(shell):
    install(shell)
    former = shell.uids()
    with Writers(shell) as writers:
        shell.run("kubectl cordon machine")
        delete_pods(shell, [0])
        shell.run("kubectl rollout restart statefulset raftnode")
        shell.await_pod(2, is_terminating)
        await_that("status explains the wait", lambda: "stop_waits" in shell.raftnode("status --json", 1))
        writers.await_writes(200)
        assert is_running(shell.pods()[2])
        shell.run(f"kubectl uncordon machine; {ROLLOUT}")
        shell.await_health()
    assert not former & shell.uids()


def test_scaling(shell):
    install(shell, options={"remove-dead-after": "15s"})
    former = shell.uids()
    with Writers(shell) as writers:
        shell.run(f"{UPGRADE} --set replicas=5 --wait")
        shell.await_health(5)
        shell.run(UPGRADE)
        await_budget(shell, "expectedPods", 3)
        await_budget(shell, "disruptionsAllowed", 1)
        assert former <= shell.uids()

        # If the surplus pods had kept their votes, this eviction would stop the cluster.
        shell.run(f"kubectl cordon machine; {eviction(shell, 0)}")
        shell.await_pod(0, lambda pod: not is_running(pod))
        assert shell.cache.wait(lambda: max(shell.pods()) == 2, 600)
        writers.await_writes(50)
        shell.run("kubectl uncordon machine")
        shell.await_health(3)

        # These pods return with the volumes of removed members.
        shell.run(f"{UPGRADE} --set replicas=5 --wait")
        shell.await_health(5)
        shell.run(f"kubectl rollout restart statefulset raftnode; {ROLLOUT}")
        shell.await_health(5)


def test_growing_from_one(shell):
    install(shell, replicas=1)
    login = ("admin", shell.secret("raftnode-user-admin"))
    with connect(shell.host(0), *login) as client:
        client.insist("SET", "color", "blue")
    shell.run(f"{UPGRADE} --set replicas=3 --wait")
    shell.await_health()
    with connect(shell.host(2), *login) as client:
        assert client.insist("GET", "color").text == b"blue"


def test_eviction(shell):
    install(shell)
    with Writers(shell) as writers:
        await_budget(shell, "disruptionsAllowed", 1)
        shell.run(f"kubectl cordon machine; {eviction(shell, 1)}")
        shell.await_pod(1, lambda pod: not is_running(pod))
        assert "disruption budget" in shell.refusal(eviction(shell, 2))
        writers.await_writes()
        shell.run("kubectl uncordon machine")
        shell.await_health()


def test_lost_volume(shell):
    install(shell)
    (former,) = re.findall(r"^raftnode-0\S+ +(\S+)", shell.raftnode("member list"), re.MULTILINE)
    with Writers(shell):
        lose_volumes(shell, 0)
        shell.await_health()
    assert former not in shell.raftnode("member list")


def test_lost_majority_and_maintenance(shell):
    install(shell)
    with Writers(shell) as writers:
        shell.run(f"echo 'replicas: 5' > values.yaml; {UPGRADE} --wait")
        shell.await_health(5)
    lose_volumes(shell, 0, 1, 2)
    for ordinal in (0, 3):
        await_that("status explains the recovery", lambda at=ordinal: "recover" in shell.raftnode("status", at))
    # Four times as long as the nodes wait before they bootstrap.
    assert not shell.cache.wait(lambda: any(is_ready(shell.pods()[ordinal]) for ordinal in range(3)), 20)
    assert "recover" in shell.refusal("helm test raftnode --logs")
    assert "must stop" in shell.refusal(f"{UPGRADE} --set maintenance.enabled=true,maintenance.recover=raftnode-3")

    heading = "Recovering from a lost majority"
    shell.follow(heading, 1)
    await_that("both survivors show their logs", lambda: shell.follow(heading, 2).count("newest entry") >= 2)
    with pytest.raises(socket.gaierror):
        socket.gethostbyname(f"raftnode.{shell.name}.svc")
    shell.follow(heading, 3, 4, 5)
    shell.await_health(5)
    writers.check_pods()
    assert "has already run" in roll_back_to_recovery(shell, 3, voters=5)


def roll_back_to_recovery(shell, ordinal, voters):
    """Returns what the pod says about its recovery, once an upgrade has brought the whole cluster back."""
    former = shell.uids()
    with Writers(shell) as writers:
        shell.run("helm rollback raftnode")
        await_new_pod(shell, ordinal, former, is_running)
        logs = f"kubectl logs raftnode-{ordinal}"
        await_that("the pod idles", lambda: "In maintenance" in shell.attempt(logs)[1])
        said = shell.run(logs)
        assert "Recovered" not in said
        writers.await_writes()
        shell.run(f"{UPGRADE}; {ROLLOUT}")
        shell.await_health(voters)
    return said


def test_from_the_previous_release_and_back(shell):
    shell.use_chart(PREVIOUS)
    install(shell, users={"app": {"role": "write"}}, options={"hold-level": 12}, requireTLS=False)
    credentials = "kubectl get secrets raftnode-key raftnode-user-admin raftnode-user-app --output yaml"
    before = shell.run(credentials)
    shell.use_chart()
    shell.run("sed -i /requireTLS/d values.yaml")
    assert "requireTLS=true once all clients use TLS" in shell.refusal(UPGRADE)
    upgrade = f"{UPGRADE} --set requireTLS=true"
    with Writers(shell):
        for command, version in [(upgrade, version_of(shutil.which("raftnode"))), ("helm rollback raftnode", PREVIOUS)]:
            shell.run(f"{command}; {ROLLOUT}")
            shell.await_health()
            assert {container_of(pod)["image"] for pod in shell.pods().values()} == {f"raftnode:{version}"}
    assert shell.run(credentials) == before


def test_losing_all_volumes_twice(shell, bucket):
    install(shell, envFrom=[{"secretRef": {"name": "s3"}}], backup={"destination": "s3://bucket/prefix"})
    for disaster in range(2):
        with Writers(shell) as writers:
            pass
        # The first one may have begun before the last write.
        for _ in range(2):
            assert ".snapshot" in shell.raftnode("backup now")
        lose_volumes(shell, 0, 1, 2)
        if disaster == 0:
            await_that("the pods decide", lambda: is_ready(shell.pods()[0]) or "and wait" in shell.raftnode("status"))
            assert "--ignore-backups-of" in shell.refusal("helm test raftnode --logs")
            shell.follow("After losing all volumes")
        shell.await_health()
        writers.check_pods()


def allow_expansion(shell):
    storage_class = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "expandable", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": "example.com/disks",
        "allowVolumeExpansion": True,
    }
    shell.run(f"kubectl apply --filename - <<<'{json.dumps(storage_class)}'")


def test_growing_the_volumes(shell):
    allow_expansion(shell)
    install(shell)
    former = shell.uids()
    with Writers(shell):
        shell.follow("Growing the volumes", 1)
        assert "its replacement would have 10Gi" in shell.run(UPGRADE)
        values = shell.directory / "values.yaml"
        values.write_text(yaml.safe_dump(yaml.safe_load(values.read_text()) | {"storage": {"size": "20Gi"}}))
        assert "WARNING" not in shell.follow("Growing the volumes", 2)
        assert shell.uids() == former
        assert "Forbidden" in shell.refusal("helm rollback raftnode 1")
        shell.run(f"{UPGRADE} --set storage.size=20480Mi")
        lose_volumes(shell, 0)
        shell.await_health()
    sizes = shell.run("kubectl get pvc --output jsonpath='{.items[*].spec.resources.requests.storage}'")
    assert sizes.split() == ["20Gi"] * 3


def test_rendering_without_the_cluster(shell):
    apply = f"helm template raftnode Packaging/chart -n {shell.name} {{}} | kubectl apply --filename -"
    credentials = "kubectl get secrets raftnode-key raftnode-user-admin --output yaml"
    shell.run(apply.format(""))
    shell.await_health()
    before = shell.run(credentials)
    shell.run(apply.format("--set users.app.role=write,podLabels.team=shop,imagePullSecrets[0].name=registry"))
    password = shell.secret("raftnode-user-app")
    assert shell.run(credentials) == before
    shell.run(ROLLOUT)
    shell.await_health()
    connect(shell.host(0), "app", password).close()


def test_a_deleted_secret_returns_with_the_next_apply(shell):
    apply = f"helm template raftnode Packaging/chart -n {shell.name} --set replicas=1 | kubectl apply --filename -"
    shell.run(apply)
    shell.await_health(1)
    former = shell.uids()
    shell.run("kubectl delete secret raftnode-user-admin; kubectl delete pod --wait=false raftnode-0")
    await_new_pod(shell, 0, former, lambda pod: "not found" in str(container_of(pod)["state"]))
    assert "apply the chart again" in shell.run("kubectl describe pod raftnode-0")
    await_that("the Job is gone", lambda: "No resources" in shell.run("kubectl get jobs"))
    shell.run(apply)
    shell.await_health(1)
    connect(shell.host(0), "admin", shell.secret("raftnode-user-admin")).close()


def sync_command(shell, tool):
    """What a tool does with values.yaml. Flux has the settings of the manual, in place of waits and rollbacks."""
    if tool == "argo":
        return (
            f"helm template raftnode Packaging/chart -n {shell.name} --values values.yaml | kubectl apply --filename -"
        )
    section = (ROOT / "Docs/operating/kubernetes.md").read_text().partition("## GitOps")[2]
    upgrade = yaml.safe_load(section.split("```")[1].removeprefix("yaml"))["spec"]["upgrade"]
    waits, rolls_back = not upgrade["disableWait"], any(upgrade["remediation"].values())
    return f"{UPGRADE} --install" + " --wait" * waits + " --rollback-on-failure" * rolls_back


@pytest.mark.parametrize("tool", ["argo", "flux"])
def test_procedures_with_gitops(shell, tool):
    sync = sync_command(shell, tool)

    def commit(**values):
        (shell.directory / "values.yaml").write_text(yaml.safe_dump({"storage": {"size": "20Gi"}} | values))

    allow_expansion(shell)
    commit(storage={"size": "10Gi"})
    shell.run(sync)
    shell.await_health()
    former = shell.uids()
    with Writers(shell) as writers:
        shell.follow("Growing the volumes", 1)
        commit()
        assert "StatefulSet" in shell.refusal(sync)
        shell.run(f"kubectl delete statefulset raftnode --cascade=orphan; {sync}; {ROLLOUT}")
    assert shell.uids() == former

    lose_volumes(shell, 0, 1)
    commit(maintenance={"enabled": True})
    shell.run(f"{sync}; kubectl delete pods --wait=false --selector app.kubernetes.io/name=raftnode; {ROLLOUT}")
    commit(maintenance={"enabled": True, "recover": "raftnode-2", "id": "first"})
    shell.run(f"""{sync}
        until kubectl logs raftnode-2 | grep Recovered; do sleep 1; done
        {ROLLOUT}
        kubectl delete pvc data-raftnode-0 data-raftnode-1 --wait=false""")
    commit()
    shell.run(f"{sync}; kubectl delete pod --wait=false raftnode-2; {ROLLOUT}")
    shell.await_health()
    writers.check_pods()


def issue(shell, name, issuer=None, is_authority=False):
    """Writes NAME.key and NAME.crt. Any certificate that isn't an authority suits a node."""
    names = f"DNS:*.raftnode-peers.{shell.name}.svc,DNS:raftnode.{shell.name}.svc"
    extensions = ["basicConstraints=CA:FALSE", "extendedKeyUsage=serverAuth,clientAuth", f"subjectAltName={names}"]
    shell.run(
        f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN={name}"
        f" -keyout {name}.key -out {name}.crt"
        + (f" -CA {issuer}.crt -CAkey {issuer}.key" if issuer else "")
        + ("" if is_authority else "".join(f" -addext '{each}'" for each in extensions))
    )
    shell.run(f"cat {name}.crt {f'{issuer}.crt' if issuer else ''} > {name}-chain.crt")


def test_an_intermediate_authority_and_its_renewal(shell):
    def store(name):
        """As cert-manager does: the chain in tls.crt, and the root in ca.crt."""
        files = f"--from-file tls.crt={name}-chain.crt --from-file tls.key={name}.key --from-file ca.crt=root.crt"
        shell.run(f"kubectl create secret generic raftnode-tls {files} --dry-run=client -o yaml | kubectl apply -f -")

    def has_access(name):
        files = f"--certificate {name}-chain.crt --certificate-key {name}.key --authority root.crt"
        return shell.attempt(f"raftnode put color blue --ip {shell.host(0)}:5000 {files}")[0] == 0

    issue(shell, "root", is_authority=True)
    for authority, name in [("authority", "first"), ("new-authority", "second"), ("other", "sibling")]:
        issue(shell, authority, "root", is_authority=True)
        issue(shell, name, authority)
    store("first")
    values = "certificateSecret=raftnode-tls,authority.secret=raftnode-tls"
    shell.run(f"helm install raftnode Packaging/chart --set {values} --wait")
    assert has_access("sibling")

    assert "WARNING" not in shell.follow("Certificates for the nodes")
    assert [has_access(name) for name in ("first", "second", "sibling")] == [True, False, False]
    with Writers(shell):
        shell.follow("Renewing the authority", 1)
        store("second")
        shell.follow("Renewing the authority", 2, 3)
        await_that("the former authority is rejected", lambda: not has_access("first"))
        delete_pods(shell, [1])
        shell.await_pod(1, is_ready)
    assert [has_access(name) for name in ("second", "sibling")] == [True, False]
    await_that("status finds no problem", lambda: "No problems found" in shell.attempt("helm test raftnode --logs")[1])


def test_own_certificates_and_account(shell):
    issue(shell, "ca", is_authority=True)
    issue(shell, "tls", "ca")
    shell.run("""kubectl create secret generic tls --from-file tls.crt --from-file tls.key --from-file ca.crt
        helm install raftnode Packaging/chart --wait --set podLabels.team=shop,podAnnotations.mesh=never \\
            --set certificateSecret=tls,authority.secret=tls \\
            --set serviceAccount.create=true,readinessProbe.periodSeconds=1""")
    assert "No problems found" in shell.run("helm test raftnode --logs")
    metadata = json.loads(shell.run("kubectl get pod raftnode-status --output json"))["metadata"]
    assert (metadata["labels"]["team"], metadata["annotations"]["mesh"]) == ("shop", "never")
    assert "raftnode-key" not in shell.run("kubectl get secrets")
    assert shell.pods()[0]["spec"]["serviceAccountName"] == "raftnode"
    service = f"raftnode.{shell.name}.svc"
    context = ssl.create_default_context(cafile=shell.directory / "ca.crt")
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.wrap_socket(socket.create_connection((service, 5000)), server_hostname=service).close()


def test_manifest(shell):
    shell.follow("Without Helm")
    with connect(shell.host(0)) as stranger:
        assert stranger.call("GET", "color").text.startswith(b"NOAUTH")
    with Writers(shell):
        shell.run("kubectl scale statefulset raftnode --replicas 4")
        shell.await_health(4)


@pytest.mark.parametrize("tool", ["kubectl", "helm"])
def test_from_the_previous_manifest(shell, tool):
    shell.follow("Without Helm", 1)
    shell.run("kubectl create secret generic raftnode-user-admin --from-literal password=earlier-password")
    shell.run(f"git -C '{ROOT}' show {COMMITS[PREVIOUS]}:Packaging/kubernetes.yaml | kubectl apply --filename -")
    shell.await_health()
    former = shell.uids()
    with Writers(shell):
        if tool == "helm":
            assert "requireLogin=false" in shell.refusal("helm install raftnode Packaging/chart --take-ownership")
            shell.follow("Moving from the manifest to Helm")
            assert not former & shell.uids()
            assert "level 12 is held" in shell.raftnode("status")
            shell.run(f"sed -i /hold-level/d values.yaml; {UPGRADE} --set resources.requests.cpu=1,replicas=4 --wait")
        else:
            shell.follow("Without Helm", 3)
        assert not former & shell.uids()
        shell.await_health(4 if tool == "helm" else 3)
    connect(shell.host(0), "admin", "earlier-password").close()
    assert shell.secret("raftnode-key", "cluster.key") == (shell.directory / "cluster.key").read_text()


def test_monitoring_with_tls(shell):
    """Scrapes a pod as the PodMonitor says. The definitions of the Prometheus Operator's kinds have no schema here."""
    for kind in ("PodMonitor", "PrometheusRule"):
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        definition = {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{kind.lower()}s.monitoring.coreos.com"},
            "spec": {
                "group": "monitoring.coreos.com",
                "scope": "Namespaced",
                "names": {"kind": kind, "plural": f"{kind.lower()}s"},
                "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
            },
        }
        shell.run(f"kubectl apply --filename - <<<'{json.dumps(definition)}'")
    shell.run("kubectl wait crd --all --for condition=Established")
    parts = {part: {"enabled": True} for part in ("podMonitor", "prometheusRule", "dashboard", "networkPolicy")}
    install(shell, **parts)

    (endpoint,) = json.loads(shell.run("kubectl get podmonitor raftnode -o json"))["spec"]["podMetricsEndpoints"]
    references = [endpoint["tlsConfig"]["ca"]["secret"], *map(endpoint["basicAuth"].get, ["username", "password"])]
    authority, *login = (shell.secret(reference["name"], reference["key"]) for reference in references)
    url = f"{endpoint['scheme']}://{endpoint['tlsConfig']['serverName']}:5000{endpoint['path']}"
    request = urllib.request.Request(
        url, None, {"Authorization": b"Basic " + base64.b64encode(":".join(login).encode())}
    )
    with urllib.request.urlopen(request, context=ssl.create_default_context(cadata=authority)) as response:
        assert b"raftnode_has_leader" in response.read()
    with pytest.raises(urllib.error.HTTPError, match="401"):
        urllib.request.urlopen(url, context=ssl.create_default_context(cadata=authority))


def test_split(shell):
    install(shell, users={"shop": {"role": "owner", "namespace": "shop"}})
    login = ("shop", shell.secret("raftnode-user-shop"))
    with connect(shell.host(0), *login) as client:
        client.insist("SET", "cart", "full")
    with Writers(shell):
        shell.follow("Splitting in Kubernetes", page="sizing.md")
    for release in ("raftnode", "shop"):
        assert "No problems found" in shell.run(f"helm test {release} --logs")
    with connect(f"shop-raftnode.{shell.name}.svc", *login) as client:
        assert client.insist("GET", "cart").text == b"full"
    with connect(shell.host(0)) as client:
        assert client.call("AUTH", *login).is_error
