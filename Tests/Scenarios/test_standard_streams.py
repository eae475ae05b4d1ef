"""As the name of a file, `-` is the standard stream."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.cluster import Cluster
from harness.shell import Shell


@pytest.fixture
def shell(raftnode: Path, tmp_path: Path) -> Iterator[Shell]:
    with Cluster(raftnode, 1, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        shell.environment |= {"TMPDIR": str(tmp_path), "SHELLOPTS": "pipefail"}
        yield shell
        assert not [path.name for path in tmp_path.iterdir() if path.name.startswith(("-", "raftnode-"))]


def test_a_snapshot_passes_through_pipes(shell: Shell) -> None:
    shell.run("head -c 1500000 /dev/urandom >long; raftnode put long --file - <long")
    assert "all data up to entry" in shell.run("raftnode snapshot save - | gzip >saved.gz")
    assert "sound" in shell.run("gunzip <saved.gz | raftnode snapshot inspect -")
    assert "done" in shell.run("gunzip <saved.gz | raftnode snapshot restore - --volume new --ip 127.0.0.1:1")
    shell.run("gunzip <saved.gz >saved")
    for command in ("cat saved | raftnode import -", "raftnode import - <saved"):
        shell.run(f"raftnode delete long; {command}; raftnode get long --raw | cmp - long")
    assert "truncated" in shell.run("head -c 100000 saved | raftnode snapshot inspect -", 1)
    assert "standard input is not a snapshot" in shell.run("raftnode snapshot inspect - </dev/null", 1)


def test_an_export_passes_through_pipes(shell: Shell) -> None:
    shell.run("raftnode put a 1; raftnode export - >dump.rdb")
    for command in ("cat dump.rdb | raftnode import -", "gzip <dump.rdb | raftnode import -"):
        assert "imported: 1 key" in shell.run(command)


def test_keys_and_options_pass_through_pipes(shell: Shell) -> None:
    shell.run("raftnode key new - >first.key; raftnode key renew - <first.key >renewed.key")
    shell.run("raftnode key retire --unchecked - <renewed.key >retired.key")
    authorities = [shell.run(f"raftnode key authority - <{name}.key") for name in ("first", "renewed", "retired")]
    assert authorities[0] == shell.run("raftnode key authority first.key")
    assert len(set(authorities)) == 3
    assert "PRIVATE KEY" in shell.run("raftnode key client --key - app <first.key")
    assert "only one file" in shell.run("raftnode put a --file - --key - <first.key", 64)
    options = "echo 'cluster-name = piped' | raftnode --ip 127.0.0.1:1 --config - --check-config"
    assert "piped" in shell.run(options)
