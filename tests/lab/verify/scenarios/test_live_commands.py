"""The script commands that only a live lab has."""

import pytest

from cli.errors import UsageError
from lab.verify.scenarios.execution import run_simulated
from lab.verify.scenarios.live_commands import InjectFault, parse_live_command
from lab.verify.scenarios.script import parse
from lab.verify.scenarios.script_checks import find_error


def test_fault_has_its_standard_name_its_target_and_its_options():
    command = parse_live_command("fault  pause-agent source at=S8 nth=2")

    assert command == InjectFault("pause-agent", "source", {"at": "S8", "nth": 2})


def test_run_takes_quoted_arguments_and_several_commands():
    command = parse_live_command("run vm save 'SQL 1' && vm start 'SQL 1'")

    assert command.commands == (("vm", "save", "SQL 1"), ("vm", "start", "SQL 1"))


@pytest.mark.parametrize(
    ("line", "named"),
    [
        ("1 fault", "NAME"),
        ("1 fault dely node1", "delay"),
        ("1 fault wipe-state node1", "wipe-state"),
        ("1 fault delay node1 dely=5ms", "delay"),
        ("1 fault delay node1 delay=soon", "soon"),
        ("1 fault kill source at=S8 nth=0", "nth"),
        ("1 heal fault delay node1", "earlier"),
        ("1 run", "missing"),
        ("1 run vm save a &&", "missing"),
        ("1 run vm save 'a", "quotation"),
        ("1 run down", "down"),
        ("1 run vm ssh a", "terminal"),
        ("1 run vm list --name=other", "--name"),
        ("1 cmdlet Remove-Item file", "cmdlet"),
        ("1 cmdlet Get-VM; Remove-Item file", "cmdlet"),
        ("with links fast", "fast"),
        ("with coordinators 9", "9"),
    ],
)
def test_invalid_line_is_refused_before_a_lab_starts(line, named):
    assert named in str(find_error(parse(line))).removeprefix(repr(line[2:]))


def test_simulation_names_the_line_that_needs_a_live_lab(tmp_path):
    path = tmp_path / "script"
    path.write_text("0 vm a on node1\n5 fault delay node1\n")

    with pytest.raises(UsageError, match=r"line 2.*--fabric loopback"):
        run_simulated(path)
