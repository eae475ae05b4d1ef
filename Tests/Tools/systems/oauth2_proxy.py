"""oauth2-proxy, which keeps sessions in Redis. Its users come from an htpasswd file."""

import base64
import hashlib
import secrets
from collections.abc import Iterator

from harness.cluster import free_ports

from .programs import installed
from .stage import Observation, Stage
from .web import Browser, inbox

USERS = [f"user{number}" for number in range(40)]
PASSWORD = secrets.token_hex(16)
COOKIE_SECRET = secrets.token_hex(16)


def start(stage: Stage, redis_port: int, provider_port: int) -> int:
    [port] = free_ports(1)
    provider = f"http://127.0.0.1:{provider_port}"
    stage.start(
        installed("oauth2-proxy"),
        f"--http-address=127.0.0.1:{port}",
        "--session-store-type=redis",
        f"--redis-connection-url=redis://127.0.0.1:{redis_port}",
        "--htpasswd-file=htpasswd",
        f"--cookie-secret={COOKIE_SECRET}",
        "--cookie-secure=false",
        "--set-xauthrequest",
        "--upstream=static://200",
        "--provider=oidc",
        "--skip-oidc-discovery",
        "--client-id=unused",
        "--client-secret=unused",
        *(f"--{name}-url={provider}" for name in ("oidc-issuer", "oidc-jwks", "login", "redeem")),
    )
    stage.await_page(port, "/ready")
    return port


def user_of(browser: Browser, proxy: int) -> str | int:
    """Returns the user of the browser's session, or else the status."""
    response = browser.request(proxy, "GET", "/oauth2/auth")
    return response.headers.get("X-Auth-Request-User", response.status)


def share_sessions(stage: Stage) -> Iterator[Observation]:
    """Users sign in and out at one proxy. A proxy at another node knows that at once."""
    digest = base64.b64encode(hashlib.sha1(PASSWORD.encode()).digest()).decode()
    (stage.folder / "htpasswd").write_text("".join(f"{user}:{{SHA}}{digest}\n" for user in USERS))
    browsers = [Browser() for _ in USERS]
    # The proxy requires an identity provider even if nobody uses it, and the default one is on the internet.
    with inbox() as (provider_port, _):
        one, other = (start(stage, port, provider_port) for port in stage.ports)

        def sign_in(number: int) -> str | int:
            browsers[number].submit(one, "/oauth2/sign_in", username=USERS[number], password=PASSWORD)
            return user_of(browsers[number], other)

        yield Observation("a visitor without a session", user_of(Browser(), other), 401)
        yield Observation("users after signing in", stage.through_failover(sign_in, len(USERS)), USERS)
        yield Observation("users after the failover", [user_of(browser, one) for browser in browsers], USERS)
        for browser in browsers[:10]:
            # A copy signs out. The browser keeps its cookie, so only the store can tell that the session has ended.
            Browser(browser.cookies).request(one, "GET", "/oauth2/sign_out")
        remaining = [user_of(browser, other) for browser in browsers]
        yield Observation("users after ten have signed out", remaining, [401] * 10 + USERS[10:])
        yield Observation("keys of sessions", stage.count_keys("_oauth2_proxy-*"), len(USERS) - 10)
