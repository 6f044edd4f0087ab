"""`hvlab play` on real labs, and cleanup after an interrupted run."""

import signal
import subprocess
from pathlib import Path

import pytest

from cli.errors import EXIT_FAILED
from lab.net.netns import records
from lab.net.netns.provision import used_interfaces_and_routes
from lab.process.namespaces import list_namespaces
from lab.process.procfs import is_running
from tests.live.cli import ROOT, WITHIN_S, Cli
from tests.live.wires import needs_rights

SCRIPT = """# A node that is cut off is not waited for.
with nodes 2
0 vm sql01 on node1
5 isolate node2
60 heal node2
"""


@pytest.mark.parametrize(
    "fabric", ["loopback", pytest.param("netns", marks=[needs_rights, pytest.mark.slow])]
)
def test_interrupting_a_scenario_leaves_nothing_behind(fabric: str, tmp_path: Path) -> None:
    """Interrupt during a fault, with processes, networks and rules still in place."""
    cli, script = Cli(tmp_path, ""), tmp_path / "script"
    script.write_text(SCRIPT)
    args = ("play", str(script), "--fabric", fabric, "--junit", str(tmp_path / "verdicts.xml"))
    with subprocess.Popen(
        cli.argv(*args), cwd=ROOT, env=cli.env, stderr=subprocess.PIPE, text=True
    ) as playing:
        assert playing.stderr is not None
        assert "isolate" in next(line for line in playing.stderr if "# isolate" in line)
        (lab,) = cli.home.labs()
        assert any(is_running(process) for process in lab.processes)
        networks = records.find_by_lab(cli.home, lab.name)
        assert (networks is None) is (fabric == "loopback")
        playing.send_signal(signal.SIGINT)
        stderr = playing.stderr.read()
        assert playing.wait(WITHIN_S) == EXIT_FAILED

    assert "hvlab: interrupted before completion" in stderr
    assert not any(is_running(process) for process in lab.processes)
    if networks is not None:  # the rules of a cut were in the switch's namespace
        assert not any(map(networks.names.owns, list_namespaces()))
        assert networks.names.outside not in used_interfaces_and_routes()[0]
    assert cli.home.labs() == ()
    assert not cli.home.failed_logs(lab.name).exists()
    assert not (tmp_path / "verdicts.xml").exists()


def test_scenario_without_a_vm_passes_and_says_so(tmp_path: Path) -> None:
    script = tmp_path / "script"
    script.write_text("with nodes 1\n1 run cluster set AddEvictDelay=1\n")

    result = Cli(tmp_path, "").data("play", str(script), "--fabric", "loopback", apart=True)

    assert "no VM ran" in result["played"][0]["expected"][0]["found"]
