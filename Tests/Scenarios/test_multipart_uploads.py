"""`backup test` agrees with a large backup, at servers that differ from Amazon's in their multipart uploads."""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from threading import Thread

import pytest
from harness.cluster import Cluster
from harness.place import Place
from moto.s3.models import s3_backends
from moto.server import create_backend_app
from werkzeug import Request, Response
from werkzeug.serving import make_server

Quirk = Callable[[Request, Callable[[], Response]], Response]


def renames_its_answer(request: Request, serve: Callable[[], Response]) -> Response:
    """As moto 5.2.1 does."""
    response = serve()
    if request.method == "POST":
        response.data = response.data.replace(b"CompleteMultipartUploadResult", b"CompleteMultipartUploadResponse")
    return response


def lacks_multipart_uploads(request: Request, serve: Callable[[], Response]) -> Response:
    return Response("<Error><Code>AccessDenied</Code></Error>", 403) if request.method == "POST" else serve()


def limits_requests(request: Request, serve: Callable[[], Response]) -> Response:
    if (request.content_length or 0) <= 8 << 20:
        return serve()
    request.get_data()
    return Response("<Error><Code>EntityTooLarge</Code></Error>", 413)


@contextmanager
def cluster_with_bucket(raftnode: Path, quirk: Quirk) -> Iterator[tuple[Place, Callable[[], str]]]:
    """Yields the operator of a node whose bucket is s3://vault, and a function that lists that."""
    moto = create_backend_app("s3")

    def ask(method: str) -> str:
        request = Request.from_values("/vault", "http://127.0.0.1", method=method)
        return Response.from_app(moto, request.environ).get_data(as_text=True)

    def application(request: Request) -> Response:
        return quirk(request, lambda: Response.from_app(moto, request.environ, buffered=True))

    s3_backends.reset()
    ask("PUT")
    server = make_server("127.0.0.1", 0, Request.application(application), threaded=True)
    Thread(target=server.serve_forever, daemon=True).start()
    environment = {
        "AWS_ENDPOINT_URL": f"http://127.0.0.1:{server.server_port}",
        "AWS_ACCESS_KEY_ID": "test",
        "AWS_SECRET_ACCESS_KEY": "test",
    }
    try:
        with Cluster(raftnode, 1, store="memory", environment=environment) as cluster:
            place = Place(cluster)
            place.environment |= environment
            yield place, lambda: ask("GET")
    finally:
        server.shutdown()


def test_a_large_backup_works_if_the_test_passes(raftnode: Path) -> None:
    with cluster_with_bucket(raftnode, renames_its_answer) as (place, objects):
        place.run("backup", "test", "s3://vault")
        assert "<Key>" not in objects()
        with place.cluster.nodes[0].redis() as client:
            for number in range(24):
                client.insist("SET", number, os.urandom(1 << 20))
        place.run("backup", "schedule", "s3://vault", "--log-lag", "off")
        place.run("backup", "now")
        assert place.state()["failures"] == 0


@pytest.mark.parametrize("quirk", [lacks_multipart_uploads, limits_requests])
def test_the_test_fails_if_a_large_backup_would(raftnode: Path, quirk: Quirk) -> None:
    with cluster_with_bucket(raftnode, quirk) as (place, objects):
        assert "backups above 16 MiB would fail" in place.run("backup", "test", "s3://vault", status=1).stdout
        assert "<Key>" not in objects()


def test_a_schedule_needs_a_bucket_that_takes_small_backups(raftnode: Path) -> None:
    with cluster_with_bucket(raftnode, lacks_multipart_uploads) as (place, objects):
        place.run("backup", "schedule", "s3://vault")
        assert "raftnode-test" not in objects()
        assert "is unchanged" in place.run("backup", "schedule", "s3://mistyped", status=64).stderr
        assert place.state()["to"] == "s3://vault"
