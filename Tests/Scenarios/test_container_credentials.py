"""The request for a container's credentials, as a service on loopback receives it."""

import os
import socket
import subprocess

import pytest


@pytest.mark.parametrize(
    ("path", "target"), [("/", "/"), ("", "/"), ("/v2/role/", "/v2/role/"), ("/role?id=a%2Fb", "/role?id=a%2Fb")]
)
def test_the_service_is_asked_for_the_url_as_written(raftnode, tmp_path, path, target):
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(30)
        url = f"http://127.0.0.1:{server.getsockname()[1]}"
        environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(tmp_path),
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ENDPOINT_URL_S3": url,
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": url + path,
        }
        with subprocess.Popen([raftnode, "backup", "list", "s3://bucket"], env=environment) as command:
            try:
                with server.accept()[0] as connection, connection.makefile("rb") as request:
                    assert request.readline().decode() == f"GET {target} HTTP/1.1\r\n"
            finally:
                command.kill()
