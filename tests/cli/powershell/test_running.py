"""Line after line: what a person types, answered by a fake API."""

import io
import os
import signal
from pathlib import Path

import pytest
import rich.console
from prompt_toolkit.completion import CompleteEvent
from prompt_toolkit.document import Document
from prompt_toolkit.history import InMemoryHistory
from prompt_toolkit.input import create_pipe_input
from prompt_toolkit.output import DummyOutput

from cli.errors import EXIT_FAILED, EXIT_NO_API, EXIT_USAGE, Interrupted
from cli.io import runner
from cli.io.client import Client
from cli.io.prompt import ChoiceCompleter, Prompt
from cli.io.session import LiveSession
from cli.powershell.conversing import converse
from cli.session import Choice, CommonOptions, Complete
from tests.cli.calling import call
from tests.cli.commands.test_nodes import node
from tests.cli.fake_api import FakeApi
from tests.cli.powershell.conftest import installation
from tests.cli.powershell.scripting import ps
from tests.cli.powershell.test_moving import ATTEMPT


class Typist(LiveSession):
    """Types these lines; None for Ctrl-C, which also comes whenever there is something to wait for.
    Keeps the prompts, and what Tab offers at each.
    """

    lines: list[str | None]
    prompts: list[str]
    offered: list[list[str]]
    code: int

    async def read_line(self, prompt: str, complete: Complete) -> str | None:
        self.prompts.append(prompt)
        self.offered.append([one.text for one in complete("Get-ClusterNode ")])
        if not self.lines:
            return None
        line = self.lines.pop(0)
        if line is None:
            raise Interrupted("dropped")
        return line

    async def sleep(self, seconds: float | None = None) -> None:
        if seconds != 0:
            os.kill(os.getpid(), signal.SIGINT)
        await super().sleep(seconds)


def conversation(api: FakeApi, *lines: str | None) -> Typist:
    """What came of it once all lines were typed."""
    status = {"cluster": "C1", "nodes": [node()], "groups": [], "networks": []}
    api.say("GET /status", (200, status))
    api.say("GET /disks", (200, []))
    out, err = (rich.console.Console(file=io.StringIO(), width=160) for _ in range(2))

    async def live() -> Typist:
        client = Client(api.url, timeout_s=0)
        typist = Typist(client, CommonOptions(), out, err, look_every_s=0.001)
        typist.lines, typist.prompts, typist.offered = list(lines), [], []
        typist.code = await converse(typist)
        return typist

    return runner.run(live())


def said(console: rich.console.Console) -> str:
    assert isinstance(console.file, io.StringIO)
    return console.file.getvalue()


def test_lines_share_variables_and_a_script_may_take_several(api: FakeApi) -> None:
    typist = conversation(api, "$a = 2", "if ($a) {", "  $a + 1", "}", "exit 4", "9")

    assert (typist.code, said(typist.out)) == (4, "3\n")
    assert typist.prompts == ["PS C1> ", "PS C1> ", ">> ", ">> ", "PS C1> "]
    assert typist.offered[0] == ["node1"]


def test_exit_ends_a_session_with_a_node_before_the_shell(api: FakeApi) -> None:
    api.say("GET /nodes", (200, [node()]))
    api.say("GET /installations", (200, [installation()]))

    typist = conversation(api, "Enter-PSSession node1", "$env:COMPUTERNAME", "exit", "exit")

    assert (typist.code, said(typist.out)) == (0, "node1\n")
    assert typist.prompts == ["PS C1> ", "[node1]: PS C1> ", "[node1]: PS C1> ", "PS C1> "]


def test_mistakes_and_ctrl_c_end_a_line_and_not_the_shell(api: FakeApi) -> None:
    typist = conversation(api, "class X { }", "if ($a) {", None, "(1", "", "'on'")

    assert (typist.code, said(typist.out)) == (0, "on\n")
    assert "line 1, column 1: class is outside" in said(typist.stderr)
    assert "line 1, column 1: the ( is never closed" in said(typist.stderr)


def test_ctrl_c_ends_a_pipeline_and_not_the_shell(api: FakeApi) -> None:
    typist = conversation(api, "1; Start-Sleep 1000; 2", "'on'")

    assert (typist.code, said(typist.out)) == (0, "1\non\n")


def test_ctrl_c_leaves_a_migration_alone_and_says_so(cluster: FakeApi) -> None:
    cluster.say("POST /vms/sql01/migrate", (202, {"attempt": 7}))
    cluster.say("GET /attempts/7", (200, ATTEMPT))

    typist = conversation(cluster, "Move-ClusterVirtualMachineRole sql01")

    assert "The migration goes on" in said(typist.stderr)


def test_the_end_of_the_input_ends_the_shell_with_its_last_error(api: FakeApi) -> None:
    assert conversation(api, "1", "if (").code == EXIT_USAGE


async def test_a_person_edits_a_line_and_ends_with_ctrl_d() -> None:
    with create_pipe_input() as keys:
        prompt = Prompt(InMemoryHistory(), input=keys, output=DummyOutput())
        keys.send_text("Get-X\x7fY\r")
        assert await prompt.read_line("PS> ", lambda typed: []) == "Get-Y"
        keys.send_text("\x04")
        assert await prompt.read_line("PS> ", lambda typed: []) is None
        keys.send_text("Get\x03")
        with pytest.raises(Interrupted):
            await prompt.read_line("PS> ", lambda typed: [])


def test_a_choice_takes_the_place_of_what_was_begun() -> None:
    choices = ChoiceCompleter(lambda typed: [Choice("node1", len(typed), "node")])

    (offered,) = choices.get_completions(Document("no"), CompleteEvent())

    assert (offered.text, offered.start_position, offered.display_meta_text) == (
        "node1",
        -2,
        "node",
    )


def test_exit_codes_are_those_of_every_command(cluster: FakeApi, tmp_path: Path) -> None:
    script = tmp_path / "x.ps1"
    script.write_text("Get-ClusterNode > $null\nexit 7")

    assert ps(cluster, "Get-ClusterNode {").code == EXIT_USAGE
    assert call(cluster.url, "shell", "-File", str(script)).code == 7
    assert call(cluster.url, "shell", "-File", str(tmp_path / "no.ps1")).code == EXIT_USAGE
    assert call(cluster.url, "shell", "-File", "a", "-Command", "b").code == EXIT_USAGE
    assert call("http://127.0.0.1:1", "shell", "-Command", "Get-ClusterNode").code == EXIT_NO_API


def test_a_script_has_parameters(cluster: FakeApi, tmp_path: Path) -> None:
    script = tmp_path / "x.ps1"
    script.write_text('param([string]$Node, [int]$Many = 2)\n"$Node $($Many + 1)"')

    def out(*words: str) -> str:
        return call(cluster.url, "shell", "-File", str(script), "--", *words).out

    assert (out("-Node", "node1"), out("node2", "5"), out()) == ("node1 3\n", "node2 6\n", " 3\n")
    assert call(cluster.url, "shell", "-File", str(script), "--", "-Nodes", "a").code == EXIT_FAILED
    assert call(cluster.url, "shell", "Get-ClusterNode").code == EXIT_USAGE


def test_output_goes_into_a_file(cluster: FakeApi, tmp_path: Path) -> None:
    file = tmp_path / "nodes.txt"

    said = ps(cluster, f"Get-ClusterNode | % Name > '{file}'; 'more' >> '{file}'; 1 > '{tmp_path}'")

    assert file.read_text() == "node1\nnode2\nmore\n"
    assert f"{tmp_path} cannot be written: Is a directory" in said.err
