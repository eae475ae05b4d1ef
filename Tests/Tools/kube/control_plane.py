"""Starts etcd, the API server and the controllers. They exit with the cluster's PID namespace."""

import json
import os
import secrets
import subprocess
import sys
import time
from pathlib import Path

from .api import CERTIFICATE, HOST, PORT, PRIVATE_KEY, STATE, TOKEN, Rejected, request

CONFIGURATION = STATE / "config"
ADMISSION = STATE / "admission.json"
CONTROLLERS = (
    "statefulset,disruption,endpointslice,garbagecollector,namespace,serviceaccount,pvc-protection,"
    "job,ttl-after-finished,root-ca-cert-publisher"
)
START_SECONDS_MAX = 600


def write_credentials() -> None:
    command = f"""openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=kube
        -addext subjectAltName=IP:{HOST} -keyout {PRIVATE_KEY} -out {CERTIFICATE}"""
    subprocess.run(command.split(), check=True, capture_output=True)
    token = secrets.token_hex()
    TOKEN.write_text(token)
    (STATE / "users.csv").write_text(f"{token},admin,admin,system:masters\n")
    server = {"server": f"https://{HOST}:{PORT}", "certificate-authority": str(CERTIFICATE)}
    configuration = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": server}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        "current-context": "test",
    }
    CONFIGURATION.touch(0o600)
    CONFIGURATION.write_text(json.dumps(configuration))


def write_admission() -> None:
    """Every namespace enforces the Pod Security level "restricted"."""
    security = {
        "apiVersion": "pod-security.admission.config.k8s.io/v1",
        "kind": "PodSecurityConfiguration",
        "defaults": {"enforce": "restricted", "warn": "restricted"},
    }
    admission = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "AdmissionConfiguration",
        "plugins": [{"name": "PodSecurity", "configuration": security}],
    }
    ADMISSION.write_text(json.dumps(admission))


def launch(command: str, logs: Path, until: str | None = None) -> None:
    """Starts a server, and waits until the API server has the path `until`."""
    words = command.split()
    log = logs / f"{words[0]}.log"
    with log.open("wb") as output:
        environment = os.environ | {"GOGC": "400"}
        server = subprocess.Popen(words, stdout=output, stderr=output, env=environment, start_new_session=True)
    deadline = time.monotonic() + START_SECONDS_MAX
    while until:
        try:
            request("GET", until)
            return
        except (OSError, Rejected) as error:
            if server.poll() is not None or time.monotonic() > deadline:
                sys.exit(f"{words[0]} didn't start; see {log}\n{error}")
            time.sleep(0.5)


def start(logs: Path) -> None:
    write_credentials()
    write_admission()
    launch(f"etcd --data-dir {STATE}/etcd --unsafe-no-fsync", logs)
    api_server = f"""kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address {HOST} --secure-port {PORT}
        --tls-cert-file {CERTIFICATE} --tls-private-key-file {PRIVATE_KEY} --token-auth-file {STATE}/users.csv
        --service-account-key-file {CERTIFICATE} --service-account-signing-key-file {PRIVATE_KEY}
        --service-account-issuer https://{HOST} --service-cluster-ip-range 10.98.0.0/16
        --admission-control-config-file {ADMISSION} --enable-priority-and-fairness=false
        --authorization-mode RBAC"""
    launch(api_server, logs, until="/readyz")
    controllers = f"""kube-controller-manager --kubeconfig {CONFIGURATION} --controllers {CONTROLLERS}
        --leader-elect=false --secure-port 0 --root-ca-file {CERTIFICATE}"""
    launch(controllers, logs, until="/api/v1/namespaces/default/serviceaccounts/default")
