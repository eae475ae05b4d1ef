"""Gitea, with its sessions, its cache and its queues in Redis."""

import base64
import json
import re
import secrets
import shutil
from collections.abc import Iterator
from pathlib import Path

from harness.clients import RedisClient
from harness.cluster import free_ports

from .programs import installed
from .stage import Observation, Stage, settled
from .web import Browser, inbox, request

PASSWORD = secrets.token_hex(16)
SESSION_DATABASE, CACHE_DATABASE = 1, 2
ISSUES = 12


class Gitea:
    """A running server with the user ada."""

    def __init__(self, stage: Stage) -> None:
        [self.port] = free_ports(1)
        settings = stage.folder / "app.ini"
        template = Path(__file__).with_suffix(".ini").read_text()
        places = {"redis": f"redis://127.0.0.1:{stage.ports[0]}", "sessions": SESSION_DATABASE, "cache": CACHE_DATABASE}
        settings.write_text(template.format(folder=stage.folder, port=self.port, **places))
        # Gitea must not run as root, and another user may be unable to read the checkout.
        executable = Path(shutil.copy(installed("gitea"), stage.folder))
        stage.start(executable, "web", f"--config={settings}", unprivileged=True)
        stage.await_page(self.port, "/api/healthz")
        account = {"user_name": "ada", "email": "ada@example.com", "password": PASSWORD, "retype": PASSWORD}
        Browser().submit(self.port, "/user/sign_up", **account)

    def create(self, path: str, **fields: object) -> None:
        login = base64.b64encode(f"ada:{PASSWORD}".encode()).decode()
        headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}
        response = request(self.port, "POST", f"/api/v1{path}", json.dumps(fields).encode(), headers)
        if response.status != 201:
            raise AssertionError(f"POST {path}: {response.status} {response.body!r}")

    def sign_in(self) -> Browser:
        browser = Browser()
        browser.submit(self.port, "/user/login", user_name="ada", password=PASSWORD)
        return browser

    def is_signed_in(self, browser: Browser) -> bool:
        return browser.request(self.port, "GET", "/user/settings").status == 200

    def shown_commits(self) -> int | None:
        """Returns the number on the repository's page, which comes from the cache."""
        match = re.search(rb"<b>(\d+)</b> Commit", request(self.port, "GET", "/ada/notes").body)
        return int(match[1]) if match else None

    def count_found_issues(self) -> int:
        return len(json.loads(request(self.port, "GET", "/api/v1/repos/ada/notes/issues?q=engine").body))


def host_repository(stage: Stage) -> Iterator[Observation]:
    """Each new issue passes through two queues: to a webhook, and to the search index."""
    gitea = Gitea(stage)
    gitea.create("/user/repos", name="notes", auto_init=True)
    yield Observation("commits before the failover", gitea.shown_commits(), 1)
    yield Observation("cached counts", stage.count_keys("commits-count-*", CACHE_DATABASE), 1)

    def open_issue(number: int) -> Browser:
        gitea.create("/repos/ada/notes/issues", title=f"engine {number}")
        return gitea.sign_in()

    with inbox() as (port, posts):
        target = {"url": f"http://127.0.0.1:{port}/", "content_type": "json"}
        gitea.create("/repos/ada/notes/hooks", type="gitea", active=True, events=["issues"], config=target)
        # SQLite has one writer. The workers of the queues run beside this thread.
        browsers = stage.through_failover(open_issue, ISSUES, threads=1)
        numbers = list(range(1, ISSUES + 1))
        yield settled("delivered webhooks", lambda: sorted(json.loads(post)["number"] for post in posts), numbers)
    yield settled("indexed issues", gitea.count_found_issues, ISSUES)
    with RedisClient(stage.ports[0]) as client:
        yield Observation("queues are in the store", b"cmdstat_rpush:" in client.insist("INFO", "all").text, True)

    yield Observation("sessions", [gitea.is_signed_in(browser) for browser in browsers], [True] * ISSUES)
    cookies = browsers[0].cookies
    yield Observation("keys of a session", stage.count_keys(cookies["i_like_gitea"], SESSION_DATABASE), 1)
    # A copy signs out. The browser keeps its cookie, so only the store can tell that the session has ended.
    Browser(cookies).submit(gitea.port, "/user/logout", _csrf=cookies.get("_csrf", ""))
    yield Observation("sessions after signing out", [gitea.is_signed_in(each) for each in browsers[:2]], [False, True])

    gitea.create("/repos/ada/notes/contents/plan.txt", content=base64.b64encode(b"plan").decode())
    yield settled("commits after a push", gitea.shown_commits, 2)
