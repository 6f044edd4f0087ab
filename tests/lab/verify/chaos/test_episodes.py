"""The schedules of chaos on the guide's cluster, and their shrinking."""

import pytest

from lab.faults.impact import SLOWS
from lab.faults.live import LINUX_VM, LIVE_FAULTS
from lab.verify.chaos.episodes import generate_schedule
from lab.verify.chaos.live_actions import LIVE_FAULT_ACTIONS, Need
from lab.verify.chaos.shrinking import shrink_episodes
from lab.verify.recording.fault_impacts import Layout, fault_impact
from lab.verify.scenarios.judged.result import ChaosResult
from lab.verify.scenarios.judged.schedule import join_episodes, split_episodes
from lab.verify.scenarios.live.lab import topology_for
from lab.verify.scenarios.live_commands import parse_live_command
from lab.verify.scenarios.script_checks import find_error

FAILURE = "vm1 stood without need: for 5.0 s"
SCHEDULE = """\
# A failure.
with nodes 3 links 100Mbit/s
0 run vm create vm1 --memory 4MiB
0 recover
1 run checkpoint create vm1
2 recover
3 fault pause node1
4 recover
5 fault kill node2
6 run migrate vm1
7 run csv move Volume1
8 heal fault kill node2
8 recover
"""

CLUSTER_FAULTS = {name for name, row in LIVE_FAULTS.items() if row.needs != LINUX_VM}


def test_seed_alone_determines_the_schedule():
    assert generate_schedule(7, 60, Need) == generate_schedule(7, 60, Need)
    assert generate_schedule(7, 60, Need) != generate_schedule(8, 60, Need)


def test_every_live_fault_has_an_action():
    assert {action.template.split()[0] for action in LIVE_FAULT_ACTIONS} >= CLUSTER_FAULTS


def test_every_live_fault_is_drawn():
    lines = [
        line.split() for seed in range(40) for line in generate_schedule(seed, 120, Need).lines
    ]

    assert {words[2] for words in lines if words[1] == "fault"} == CLUSTER_FAULTS


@pytest.mark.parametrize("seed", range(8))
def test_schedule_is_a_valid_script_for_a_lab_with_rates(seed):
    script = generate_schedule(seed, 120, Need).script()

    assert find_error(script) is None
    assert all(network.rate for network in topology_for(script).networks.values())


def test_some_labs_send_heartbeats_and_migrations_over_one_link_with_classes():
    topologies = [topology_for(generate_schedule(seed, 1, Need).script()) for seed in range(8)]

    assert any(network.classes for each in topologies for network in each.networks.values())


def test_post_copy_is_drawn_with_and_without_a_fault_at_its_steps():
    text = generate_schedule(1, 600, Need).text()

    assert text.count("--policy post-copy") > text.count("at=S14") > 0


def test_linux_guests_get_episodes_without_slow_links():
    schedule = generate_schedule(1, 600, Need, is_linux=True)

    assert find_error(schedule.script()) is None
    assert schedule.script().creates_linux_vms
    assert "limit-bandwidth" not in schedule.text()


def test_only_slowdowns_are_left_for_recover_to_heal():
    for episode in split_episodes(generate_schedule(1, 600, Need).lines):
        commands = [line.split(maxsplit=1)[1] for line in episode]
        for command in commands:
            if command.startswith("fault") and f"heal {command}" not in commands:
                fault = parse_live_command(command)
                assert fault_impact(fault, (), Layout()) is SLOWS


def test_programs_that_are_not_installed_are_not_needed():
    text = "".join(generate_schedule(seed, 120, ()).text() for seed in range(20))

    assert "cmdlet" not in text
    assert "post-copy" not in text
    assert "coordinators 3" not in text


def test_episodes_join_to_the_lines_from_which_they_were_split():
    lines = generate_schedule(1, 60, Need).lines

    assert tuple(join_episodes(split_episodes(lines))) == lines


async def shrink(*needed, tries=30):
    async def replay(schedule):
        assert find_error(schedule.script()) is None
        return FAILURE if all(command in schedule.text() for command in needed) else ""

    result = ChaosResult(seed=1, fabric="loopback", schedule=SCHEDULE, failure=FAILURE)
    return await shrink_episodes(result, replay, tries)


async def test_failure_shrinks_to_the_lines_that_it_needs():
    shrunk = await shrink("kill node2", "migrate")

    assert shrunk.lines[2:] == (
        "1.000 fault kill node2",
        "2.000 run migrate vm1",
        "4.000 heal fault kill node2",
        "4.000 recover",
    )


async def test_earlier_episode_stays_if_the_failure_needs_it():
    shrunk = await shrink("checkpoint", "migrate")

    assert shrunk.lines[2:] == (
        "1.000 run checkpoint create vm1",
        "1.000 recover",
        "3.000 run migrate vm1",
        "3.000 recover",
    )


async def test_failure_that_does_not_recur_is_not_shrunk():
    assert await shrink("a race") is None
