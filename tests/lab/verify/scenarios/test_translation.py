"""`fault` and `run` lines in the simulation, and the pace that they get on a live lab."""

import shlex
from pathlib import Path

import pytest
import typer

from cli.errors import UsageError
from lab.commands.program import program
from lab.deploy.cluster import ANY_PORT
from lab.verify.scenarios.conditions import Observation, StepReached
from lab.verify.scenarios.execution import find_reference, run_simulated
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.judged.impacts import SIMILAR_COMMANDS
from lab.verify.scenarios.judged.playing import load_schedule
from lab.verify.scenarios.judged.replay import Replay
from lab.verify.scenarios.judged.schedule import parse_schedule
from lab.verify.scenarios.requests import OPERATOR_COMMANDS
from lab.verify.scenarios.translation import SHORT_VERBS, command_for, split_options

PAGE = Path(__file__).parents[4] / "docs/reference/scenarios.md"


@pytest.fixture
def write(tmp_path):
    def write_script(lines):
        path = tmp_path / "script"
        path.write_text("0 run vm create db --node node1\n" + lines.replace("; ", "\n"))
        return path

    return write_script


@pytest.mark.parametrize(
    ("taught", "short"),
    [
        ("5 fault kill node1 for=20s", "5 kill node1; 25 restart node1"),
        ("5 fault kill node1; 25 restart node1", "5 kill node1; 25 restart node1"),
        ("5 fault kill owner for=20", "5 kill node1; 25 restart node1"),
        ("5 fault pause node1 agent-only=true for=20s", "5 pause-agent node1; 25 unpause node1"),
        (
            "5 fault cut node1 direction=in for=20s",
            "5 drop-inbound node1; 25 heal drop-inbound node1",
        ),
        (
            "5 fault partition node1 for=20s",
            "5 partition node1 node2,node3; 25 heal node1 node2,node3",
        ),
        ("5 run migrate --to=node3 db", "5 migrate db to node3"),
    ],
)
def test_both_spellings_give_the_same_events(taught, short, write):
    events = run_simulated(write(taught)).result.history.events

    assert events == run_simulated(write(short)).result.history.events


@pytest.mark.parametrize(
    "lines",
    [
        "when db on node1: fault kill node1 for=100s; expect db on node2; expect client-gap < 20s",
        "5 run migrate db --to node2 && migrate db --to node3; expect db on node3",
        "5 run vm stop db && vm start db && migrate db; expect attempt 1 completed",
        "5 run vm save db && vm start db; expect running = 1",
        "5 run drain node1 && resume node1; expect no db on node1",
        "5 run vm create web --memory 8MiB && vm create app; expect running = 3",
        "5 fault kill node1 for=900s; 30 heal fault kill node1 for=900s; expect members = 3",
        "4 fault kill target at=copy nth=2 for=20s; 5 run migrate db --to node2; "
        "20 run migrate db --to node3; expect attempt 2 failed; expect no false down",
    ],
)
def test_script_passes_in_the_simulation(lines, write):
    result = run_simulated(write(lines)).result

    assert [each for each in result.expectations if each.is_unmet] == []


@pytest.mark.parametrize(
    "lines",
    [
        "5 fault kill source at=commit",
        "5 fault kill source",
        "5 run migrate db --to node1",
        "5 fault kill-coordinator for=5s; 6 run vm stop db",
        "4 fault cancel at=copy; 5 run migrate db && vm stop db",
    ],
)
def test_line_without_an_effect_is_inconclusive(lines, write):
    assert run_simulated(write(lines)).result.verdict is Verdict.INCONCLUSIVE


@pytest.mark.parametrize(
    ("lines", "named"),
    [
        ("5 fault isolate node1 port=80", "port"),
        ("5 run migrate db --to node2 --compress zstd", "--compress"),
        ("5 fault kill node9", "node9"),
        ("5 fault pause node1 for=9s; 6 fault pause node1 for=1s", "line 2"),
        ("5 run cluster stop && cluster start", "cluster stop"),
    ],
)
def test_simulation_refuses_what_it_would_leave_out(lines, named, write):
    with pytest.raises(UsageError, match=named):
        run_simulated(write(lines))


@pytest.mark.parametrize("fabric", [None, ANY_PORT])
def test_script_that_runs_nowhere_is_not_sent_to_another_fabric(fabric, write):
    with pytest.raises(UsageError) as refusal:
        load_schedule(write("with noise on; 5 fault delay node1"), fabric)

    assert "--fabric" not in str(refusal.value)


@pytest.mark.parametrize(
    ("lines", "follows"),
    [
        ("5 fault kill node3 for=20s; 15 run migrate db --to node2", True),
        ("5 fault kill node1 for=20s; expect failover < 3s", False),
        ("4 fault cancel at=copy; 5 run migrate db", False),
        ("5 recover", False),
    ],
)
def test_live_lab_follows_only_a_simulated_run_that_is_exact_and_passes(lines, follows, write):
    reference = find_reference(write(lines), ANY_PORT, None, print)

    assert (reference is not None) is follows


def test_run_by_the_clock_waits_for_its_triggers():
    at_event = "when event 1135: fault delay node1"
    at_step = "S5 fault delay node2"
    replay = Replay(parse_schedule(f"{at_event}\n{at_step}"), trigger_wait_s=30)

    assert replay.due_lines(1, None, Observation({}, {}, [{"id": 1135}], {})) == [at_event]
    assert not replay.is_over
    assert replay.due_lines(2, StepReached(1, "S5")) == [at_step]
    assert replay.is_over


def test_translated_commands_exist_and_are_in_the_manual():
    root = typer.main.get_command(program())
    for form in SHORT_VERBS:
        arguments, options = split_options(shlex.split(form))
        command = root
        while hasattr(command, "commands"):
            command = command.commands[arguments.pop(0)]

        assert options.keys() <= {name for each in command.params for name in each.opts}
        assert f"`{form}`" in PAGE.read_text()


def test_every_short_verb_has_the_impact_of_a_command():
    forms = [command.form.split() for command in OPERATOR_COMMANDS]

    assert {form[0] for form in forms if not command_for(form)} == SIMILAR_COMMANDS.keys()


def test_first_example_of_the_manual_passes(tmp_path):
    (tmp_path / "script").write_text(PAGE.read_text().split("```")[1].removeprefix("text\n"))

    assert run_simulated(tmp_path).result.verdict is Verdict.PASS
