"""Commands through redis-py's RedisCluster, which finds their keys by what the server's COMMAND says."""

import re
from contextlib import ExitStack

import redis
from harness.clients import Reply

from . import state
from .servers import Server

# The client's methods pass these together with their subcommands, as one word.
CONTAINERS = {"XGROUP", "XINFO", "MEMORY", "SCRIPT", "FUNCTION"}
# A Cluster client has one database, and manages its connections itself. It sends commands about a server to each node,
# and merges the replies.
UNROUTED = re.compile(
    r"SELECT|MOVE|MULTI|EXEC|DISCARD|(UN)?WATCH|HELLO|RESET|AUTH|CLIENT|ACL|COMMAND|CONFIG|SLOWLOG|LATENCY|PUBSUB"
    r"|PING|ECHO|TIME|WAIT|SCAN"
)


def as_reply(value: object) -> Reply:
    """Encodes again what the client has parsed."""
    match value:
        case None:
            return Reply(b"_\r\n")
        case bool():
            return as_reply(int(value))
        case bytes():
            return Reply(b"$%d\r\n%s\r\n" % (len(value), value), value)
        case dict():
            return as_reply([part for pair in value.items() for part in pair])
        case list():
            items = tuple(map(as_reply, value))
            return Reply(b"*%d\r\n" % len(items) + b"".join(item.raw for item in items), items=items)
        case Exception():
            code = "" if re.match("WRONGTYPE|NOGROUP", str(value)) else f"{getattr(value, 'status_code', '') or 'ERR'} "
            return Reply(f"-{code}{value}\r\n".encode())
        case _:
            return Reply(f"{':' if isinstance(value, int) else ','}{value}\r\n".encode(), str(value).encode())


class RoutedServer(Server):
    """A cluster with one shard. The generated keys share a slot."""

    DATABASES = ["0"]

    def __init__(self, port: int, stack: ExitStack) -> None:
        super().__init__(port, stack)
        self.routers = [
            stack.enter_context(redis.RedisCluster("127.0.0.1", port, protocol=version, socket_timeout=120))
            for version in (2, 3)
        ]
        for router in self.routers:
            for node in router.get_nodes():
                # The conversions of replies need options that only the client's methods pass.
                conversions = router.get_redis_connection(node).response_callbacks
                for name in [name for name in conversions if not name.startswith(("COMMAND", "CLUSTER"))]:
                    del conversions[name]

    def takes(self, words: list[str]) -> bool:
        # Redis Cluster refuses other databases, and patterns of SORT that may reach other slots. A node takes them.
        reaches_out = "DB" in words or words[0].startswith("SORT") and ("GET" in words or "*" in "".join(words))
        return not reaches_out and not UNROUTED.fullmatch(words[0])

    def spelled(self, words: list[str]) -> list[str]:
        return [word + "{slot}" if word in state.KEYS else word for word in words]

    def call(self, client: int, words: list[str], is_lower: bool = False) -> Reply:
        words, length = self.spelled(words), 2 if words[0] in CONTAINERS else 1
        try:
            result = self.routers[client].execute_command(" ".join(words[:length]), *words[length:])
        except (redis.ConnectionError, redis.TimeoutError):
            raise
        # The client itself trips over some malformed commands. It must then do so with both servers.
        except (redis.RedisError, redis.exceptions.RedisClusterException, ValueError, IndexError) as error:
            result = error
        is_by_node = isinstance(result, dict) and any(isinstance(name, str) for name in result)
        return as_reply(list(result.values()) if is_by_node else result)
