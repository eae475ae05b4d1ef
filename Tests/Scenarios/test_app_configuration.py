"""Runs the commands and the checks of the page on an application's configuration, against three nodes."""

import json
import re
from pathlib import Path

import pytest
from harness.cluster import Cluster
from harness.shell import Shell

PAGE = (Path(__file__).parents[2] / "Docs/operating/app-configuration.md").read_text()
SECTIONS = dict(section.split("\n", 1) for section in PAGE.split("\n## ")[1:])


def follow(shell, heading, words):
    """Runs a section with other words in place of its examples, and returns the output of its commands."""
    text = SECTIONS[heading]
    for example, word in words.items():
        text = text.replace(example, word)
    output = shell.run(text.split("```sh\n")[1].split("```")[0])
    for command, expected in re.findall(r"(?m)^Check: `(.*)` prints `(.*)`\.$", text):
        assert shell.run(command).strip() == expected, command
    return output


@pytest.mark.parametrize("store", ["memory", "database"])
def test_from_the_first_value_to_a_rollback(raftnode, tmp_path, store):
    assert len(SECTIONS) == 5 and PAGE.count("\nCheck: ") == 4
    with Cluster(raftnode, store=store) as cluster, Shell(raftnode, tmp_path, [n.port for n in cluster.nodes]) as shell:
        shell.run("echo secret | raftnode user add admin --role admin")
        shell.environment |= {"RAFTNODE_USER": "admin", "RAFTNODE_PASSWORD": "secret"}
        follow(shell, "Set it up", {"raftnode user add": "echo secret | raftnode user add"})
        shell.environment["RAFTNODE_USER"] = "deploy"
        follow(shell, "Store and change it", {"-h 10.0.0.1 -p 5000": f"-p {cluster.nodes[1].port}"})

        db, flags = (
            [json.loads(line) for line in shell.run(f"raftnode history {key} --json").splitlines()]
            for key in ("app/db", "app/flags")
        )
        assert [(version["user"], version["command"]) for version in flags] == [
            ("deploy", "put"),
            ("deploy", "json.set"),
        ]
        words = {"8312": str(db[0]["revision"]), "1h ago": db[0]["time"], "10:30'": flags[0]["time"] + "'"}
        output = follow(shell, "Find a bad change", words)
        assert re.search(r"(?m)^TIME +REVISION +USER +COMMAND +VALUE$", output)
        assert '\n{"host":"db1.internal","pool":{"size":10}}\n' in output
        assert output.splitlines()[-2:] == PAGE.split("```diff\n")[1].splitlines()[2:4]
        assert shell.run(f"raftnode get app/db --at {db[0]['revision']} --path pool.size") == "10\n"

        for accident in (["PING"], ["DEL", "app/db"], ["FLUSHALL"]):
            with cluster.nodes[2].redis() as client:
                client.insist("AUTH", "deploy", "secret")
                client.insist("SET", "app/new", "1")
                client.insist(*accident)
            follow(shell, "Roll back", words)
            assert shell.run("raftnode scan").splitlines() == [
                'app/db\t{"host":"db1.internal","pool":{"size":10}}',
                'app/flags\t{"checkout":false}',
            ]
        follow(shell, "After a leaked secret", {})
        shell.environment["RAFTNODE_USER"] = "admin"
        shell.run("raftnode verify")
