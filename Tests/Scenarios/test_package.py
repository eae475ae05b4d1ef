"""The permissions that the Debian package gives to its options. `make test-package` runs the service."""

import os
import shutil
import stat
import subprocess

import pytest
from harness.releases import ROOT

pytestmark = pytest.mark.skipif(not shutil.which("dpkg-shlibdeps"), reason="this needs Debian with dpkg-dev")


@pytest.fixture(scope="module")
def content(tmp_path_factory):
    """The unpacked package of a program that only prints a version."""
    folder = tmp_path_factory.mktemp("package")
    script = """
        mkdir -p prefix/{bin,share/{man/man1,bash-completion/completions,zsh/site-functions,doc/raftnode}}
        touch prefix/share/{man/man1/raftnode.1,bash-completion/completions/raftnode}
        echo 'int puts(const char *); int main() { puts("raftnode 1.0.0"); }' | clang -x c -o prefix/bin/raftnode -
        "$0" prefix .
        dpkg-deb --raw-extract raftnode_*.deb content"""
    subprocess.run(["bash", "-ec", script, ROOT / "Scripts/package.sh"], cwd=folder, check=True)
    return folder / "content"


def mode(path):
    return stat.S_IMODE(path.stat().st_mode)


def test_only_root_can_read_the_options(content):
    assert mode(content / "etc/default/raftnode") == 0o600


@pytest.mark.parametrize(("before", "after"), [(0o644, 0o640), (0o640, 0o640), (0o600, 0o600)])
def test_an_upgrade_hides_edited_options_from_other_users(content, tmp_path, before, after):
    for name in ("getent", "install", "systemctl", "deb-systemd-helper", "deb-systemd-invoke"):
        (tmp_path / name).symlink_to(shutil.which("true"))
    (tmp_path / "etc/default").mkdir(parents=True)
    files = [tmp_path / "etc/default" / name for name in ("raftnode", "raftnode.dpkg-old")]
    for file in files:
        file.write_text("AWS_SECRET_ACCESS_KEY=secret\n")
        file.chmod(before)
    variables = {"DPKG_ROOT": str(tmp_path), "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    subprocess.run([content / "DEBIAN/postinst", "configure", "0.9.0"], env=variables, check=True)
    assert [mode(file) for file in files] == [after, after]
