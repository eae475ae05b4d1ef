"""`backup now` succeeds only with a backup that has all earlier writes."""

import subprocess
from collections.abc import Callable
from pathlib import Path
from threading import Event

from test_multipart_uploads import cluster_with_bucket
from werkzeug import Request, Response


def test_a_running_backup_does_not_count(raftnode: Path) -> None:
    is_uploading, may_finish = Event(), Event()

    def holds_backups(request: Request, serve: Callable[[], Response]) -> Response:
        if request.method == "PUT" and request.path.endswith(".snapshot"):
            is_uploading.set()
            may_finish.wait(60)
        return serve()

    with cluster_with_bucket(raftnode, holds_backups) as (place, _):
        place.run("backup", "schedule", "s3://vault", "--log-lag", "off")
        assert is_uploading.wait(60)
        place.run("put", "late", 1)
        assert "still running" in place.run("backup", "now", "--no-wait", status=75).stderr
        words = [str(raftnode), "backup", "now", "--ip", place.cluster.nodes[0].address]
        with subprocess.Popen(words, env=place.environment, stderr=subprocess.PIPE, text=True) as command:
            assert command.stderr
            said = command.stderr.readline()
            may_finish.set()
            command.communicate()
        assert (command.returncode, "still running" in said) == (0, True)
        place.run("delete", "late")
        place.run("import", "s3://vault")
        assert place.run("get", "late").stdout == "1\n"
