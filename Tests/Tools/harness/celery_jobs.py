"""What Celery keeps in its broker."""

import json

from harness.clients import RedisClient


def stored_jobs(client: RedisClient) -> set[str]:
    """The numbers of the jobs that Celery delivers again after its visibility timeout, which is an hour.

    Some of them have run already, so adding up the two counts would hide lost ones.
    """
    messages = (json.loads(item.text)[0] for item in client.insist("HVALS", "unacked").items)
    return {message["headers"]["argsrepr"].strip("(,)") for message in messages}
