import os
import subprocess
import sys
from pathlib import Path

import pytest

from lab.commands.completion.resolver import Completions, complete, split
from lab.commands.completion.shells import Shell, reply
from lab.commands.program import program
from protocol.io.packages import child_environment
from tests.cli.fake_api import FakeApi, serving

NAMES = {
    "VM": ["sql01", "web 01"],
    "NODE": ["node1", "node2"],
    "VOLUME": ["Volume1"],
    "DISK": ["Cluster Disk 1"],
    "TOPOLOGY": ["demo"],
}


def completions(text):
    return complete(program, split(text), lambda kind, given: NAMES.get(kind, []))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("hvlab mig", ["migrate", "migrations"]),
        ("hvlab comp", ["compare", "completion"]),
        ("hvlab --cluster one csv l", ["list"]),
        ("hvlab status --w", ["--watch"]),
        ("hvlab migrate ", ["sql01", "web 01"]),
        ("hvlab migrate --queue --to node2 'web ", ["web 01"]),
        ("hvlab migrate sql01 ", []),
        ("hvlab migrate sql01 --to ", ["node1", "node2"]),
        ("hvlab migrate sql01 --to=node2", ["node2"]),
        ("hvlab migrate sql01 --verify fu", ["full"]),
        ("hvlab vm create ", []),
        ("hvlab vm create new --node n", ["node1", "node2"]),
        ("hvlab disk show Cluster\\ D", ["Cluster Disk 1"]),
        ("hvlab csv redirect vol", ["Volume1"]),
        ("hvlab csv redirect Volume1 ", ["on", "off"]),
        ("hvlab fault kill ", ["node1", "node2", "coordinator", "san"]),
        ("hvlab quorum force node1 ", ["node1", "node2"]),
        ("hvlab nonsense ", []),
        ("hvlab status --nonsense=", []),
    ],
)
def test_completes_the_word_at_the_cursor(text, expected):
    assert [*completions(text).values] == expected


def test_files_are_offered_only_where_a_file_belongs():
    assert completions("hvlab up ") == Completions({"demo": ""}, files=True)
    assert completions("hvlab play a ").files
    assert not completions("hvlab migrate ").files


def test_names_are_looked_up_in_the_lab_that_the_line_selects():
    line = split("hvlab --cluster two migrate --name=big --api URL ")

    completions = complete(
        program, line, lambda kind, given: [f"{k} {v}" for k, v in given.items()]
    )

    assert [*completions.values] == ["--cluster two", "--name big", "--api URL"]


@pytest.mark.parametrize(
    ("shell", "typed", "expected"),
    [
        (Shell.BASH, "hvlab a", r"a\ \$b\:\'"),
        (Shell.BASH, 'hvlab "a', r"a \$b:'"),
        (Shell.BASH, "hvlab 'a", r"a $b:'\''"),
        (Shell.ZSH, "hvlab a", r"a $b\:':about"),
        (Shell.FISH, "hvlab a", "a $b:'\tabout"),
    ],
)
def test_completed_names_are_escaped_for_the_shell(shell, typed, expected):
    completions = Completions({"a $b:'": "about", "a\nb": ""})

    assert [*reply(shell, split(typed), completions)] == [expected]


@pytest.mark.live
def test_bash_script_completes_from_the_api_and_is_silent_without_one(tmp_path):
    script = """
        eval "$(hvlab completion bash)"
        COMP_LINE='hvlab migrate w' COMP_POINT=15
        _hvlab hvlab; printf '<%s>' "${COMPREPLY[@]}"
        HVLAB_API= _hvlab hvlab; printf '<%s>' "${COMPREPLY[@]}"
    """
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    with serving(FakeApi()) as api:
        api.respond("GET /vms", (200, [{"name": name} for name in NAMES["VM"]]))
        env = {"PATH": path, "HVLAB_API": api.url, "HVLAB_HOME": str(tmp_path)}
        done = subprocess.run(
            ["bash", "-c", script], env=child_environment(env), capture_output=True, text=True
        )

    assert (done.stdout, done.stderr) == (r"<web\ 01><>", "")
