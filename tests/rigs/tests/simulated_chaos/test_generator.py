from dataclasses import replace

import pytest

from coordinator.properties import SetProperties, SetProperty
from lab.verify.scenarios.history import undo_commands
from lab.verify.scenarios.judged.schedule import Schedule, group_with_undo, parse_schedule_line
from lab.verify.scenarios.live.lab import check_live_support
from lab.verify.scenarios.requests import RequestContext, build_request
from lab.verify.scenarios.script_checks import find_error
from tests.rigs.sim.administrator import GENERATORS
from tests.rigs.simulated_chaos.actions import FAULTS, OPERATIONS, ChaosAction
from tests.rigs.simulated_chaos.generator import ChaosConfig, ChaosGenerator, has_quorum
from tests.rigs.simulated_chaos.snapshot import ActiveMigration, ClusterSnapshot

MODES = ("NodeMajority", "NodeAndDiskMajority", "NodeAndFileShareMajority", "DiskOnly")
TERMS = ChaosConfig(("node1", "node2", "node3"), "NodeMajority", 6.0, 600.0, ("S5", "S9"))
SEEN = ClusterSnapshot(members=frozenset(TERMS.nodes), owners={"vm1": "node1", "vm2": "node2"})


def made(seed: int, terms: ChaosConfig = TERMS, seen: ClusterSnapshot = SEEN) -> list[str]:
    """Generate a chaos run against a cluster that changes only by occasional migrations."""
    maker, lines = ChaosGenerator(seed, terms), list[str]()
    lines += maker.initial_lines()
    while not maker.is_over:
        at_s = maker.next_s
        assert not lines or at_s >= 0
        lines += maker.due_lines(at_s, seen)
        number = int(at_s // 5)
        move = ActiveMigration(number, "node1", "node2", terms.steps[number % len(terms.steps)])
        lines += maker.step_lines(at_s, replace(seen, migration=move))
    return lines


def test_same_seed_and_observations_generate_the_same_schedule() -> None:
    assert made(7) == made(7)
    assert made(7) != made(8)


@pytest.mark.parametrize("mode", MODES)
def test_concurrent_faults_never_lose_quorum_outside_outages(mode: str, monkeypatch) -> None:
    monkeypatch.setattr("tests.rigs.simulated_chaos.generator.OUTAGE_FRACTION", 0.0)
    terms = replace(TERMS, mode=mode, nodes=("node1", "node2", "node3", "node4"))
    seen, most = replace(SEEN, members=frozenset(terms.nodes)), 0
    for seed in range(5):
        ends: dict[str, str] = {}
        for text in made(seed, terms, seen):
            fragments = parse_schedule_line(text).text
            ends.pop(fragments, None)
            if undone_by := undo_commands(fragments):
                who = next((word for word in fragments.split() if word.startswith("node")), "")
                ends[undone_by[0]] = who or fragments.split()[0]
            away = set(ends.values())
            most = max(most, len(away))
            assert has_quorum(terms, away, seen), text
    assert most > 1


def test_san_faults_do_not_overlap_and_need_a_san() -> None:
    terms = replace(TERMS, volumes=("Volume1",))
    for seed in range(5):
        ends = set[str]()
        for text in made(seed, terms):
            words = parse_schedule_line(text).text
            ends.discard(words)
            if "san" in words.split() and undo_commands(words):
                assert not ends, text
                ends.add(undo_commands(words)[0])
        assert not ends

    said = " ".join(line for seed in range(5) for line in made(seed, terms)).split()
    assert {"san", "Volume1"} <= set(said)
    assert "san" not in " ".join(line for seed in range(5) for line in made(seed)).split()


def test_every_generated_fault_is_healed() -> None:
    for seed in range(5):
        lines = made(seed)
        alone = [
            parse_schedule_line(lines[group[0]]).text
            for group in group_with_undo(lines)
            if len(group) == 1
        ]

        assert not [words for words in alone if undo_commands(words)]


def test_nodes_left_paused_or_stopped_are_restored_at_the_end() -> None:
    maker = ChaosGenerator(1, replace(TERMS, duration_s=1.0))
    left = replace(SEEN, paused=("node2",), stopped=("node3",))

    lines = [line for _ in range(9) for line in maker.due_lines(maker.next_s, left)]
    words = {parse_schedule_line(line).text for line in lines}

    assert {"resume node2", "start-node node3"} <= words
    assert not maker.is_over


@pytest.mark.parametrize(
    "operation", [*FAULTS, *OPERATIONS], ids=lambda operation: operation.command
)
def test_every_action_is_a_valid_scenario_command_with_a_known_undo(
    operation: ChaosAction,
) -> None:
    names = {"NODE": "node1", "PEER": "node2", "VM": "vm1", "VOLUME": "Volume1"}
    names["MODE"] = "NodeMajority"
    does, undoes = operation.render(names)
    made_of = "with nodes 3 volumes 1 mode NodeAndDiskMajority"
    head = (made_of, "0 vm vm1 on node2", "1 migrate vm1 to node3")
    script = Schedule(head, (f"2 {does}", *((f"3 {undoes}",) if undoes else ()))).script()

    assert find_error(script) is None
    assert (undoes in undo_commands(does)) is bool(undoes)
    assert check_live_support(script) is None


def test_every_request_that_changes_membership_or_votes_is_drawn() -> None:
    context = RequestContext(spec=None, witness_for=lambda mode: None, newest_attempt=int)
    commands = {parse_schedule_line(line).text for seed in range(10) for line in made(seed)}

    drawn = {type(build_request(command.split(), context)) for command in commands}

    assert SetProperties in drawn  # the form of SetProperty in scripts
    assert GENERATORS.keys() - drawn == {SetProperty}
