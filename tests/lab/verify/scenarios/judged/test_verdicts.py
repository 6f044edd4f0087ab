"""Which disruptions and errors a fault or a request accounts for."""

from dataclasses import replace

import pytest

from lab.verify.checker.causes import Activity, CommandError
from lab.verify.checker.dependencies import Dependency, Role, find_dependencies
from lab.verify.checker.disruptions import Disruption
from lab.verify.checker.record import Attempt, Owner, Record, View
from lab.verify.recording.fault_impacts import Layout, fault_impact
from lab.verify.scenarios.judged.impacts import commands_impact
from lab.verify.scenarios.judged.monitors import LoadMonitor
from lab.verify.scenarios.judged.verdicts import find_problems
from lab.verify.scenarios.live_commands import parse_live_command

RESTART = Disruption("vm1", "restart", at_s=101, length_s=5, node="node1")
PAUSE = Disruption("vm1", "pause", at_s=101, length_s=5, node="node1")
STALL = Disruption("vm1", "disk-stall", at_s=101, length_s=5, node="node1")
OUTAGE = Disruption("vm1", "client-outage", at_s=101, length_s=5)
SWITCHOVER = replace(PAUSE, cause="migration")
LAYOUT = Layout(
    cluster_networks=["csv", "migration", "public"],
    client_networks=["public"],
    san_networks=["storage"],
)
NEEDED = [Dependency("vm1", Role.HOST, "node1"), Dependency("vm1", Role.STORAGE, "node2")]


def fault(words, began_s=100, ended_s=110, coordinators=("c1",)):
    command = parse_live_command(f"fault {words}")
    victims = frozenset(() if command.name == "cut-network" else command.target.split())
    impact = fault_impact(command, victims, replace(LAYOUT, coordinators=coordinators))
    return Activity(impact, victims, began_s, ended_s, is_fault=True)


def request(words, code=None):
    error = code and CommandError(words, code, "it failed", (100, 110))
    names = frozenset(words.split()[-1:])
    return Activity(commands_impact([words.split()]), names, 100, 110, error=error)


@pytest.mark.parametrize(
    ("cause", "disruption"),
    [
        (fault("kill node1"), RESTART),
        (fault("kill node2"), STALL),
        (fault("kill-guest vm1"), RESTART),
        (fault("cut node1 network=csv"), STALL),
        (fault("cut-network storage"), replace(RESTART, cause="storage")),
        (fault("cut node1 network=public"), OUTAGE),
        (fault("cut node1 network=migration"), SWITCHOVER),
        (fault("isolate c1"), OUTAGE),
        (fault("kill c1"), SWITCHOVER),
        (fault("cut-san node2"), STALL),
        (fault("limit-bandwidth node1 rate=1Mbit/s"), STALL),
        (fault("delay node1 delay=2s"), RESTART),
        (request("vm save vm1"), PAUSE),
        (request("vm stop vm1"), RESTART),
    ],
)
def test_disruption_with_a_cause_is_no_problem(cause, disruption):
    assert find_problems([cause], [disruption], dependencies=NEEDED) == []


@pytest.mark.parametrize(
    ("cause", "disruption"),
    [
        (fault("kill node2"), RESTART),
        (fault("kill node2"), PAUSE),
        (fault("kill node2"), OUTAGE),
        (fault("kill node3"), STALL),
        (fault("kill node3"), SWITCHOVER),
        (fault("kill c1"), PAUSE),
        (fault("kill c1"), OUTAGE),
        (fault("kill c1"), STALL),
        (fault("witness-down"), PAUSE),
        (fault("witness-down"), STALL),
        (fault("cut node1 network=csv"), PAUSE),
        (fault("cut node1 network=csv"), OUTAGE),
        (fault("cut node1 network=migration"), STALL),
        (fault("cut-san node1"), PAUSE),
        (fault("cut-san node3"), STALL),
        (fault("kill-san"), replace(PAUSE, cause="lease-expired")),
        (fault("storage-fails node1"), PAUSE),
        (request("node stop node2"), PAUSE),
        (fault("kill node1", began_s=10, ended_s=20), RESTART),
        (fault("kill-guest vm2"), RESTART),
        (fault("kill c1"), RESTART),
        (fault("cut node1 network=csv"), RESTART),
        (fault("limit-bandwidth node1 rate=10Mbit/s"), STALL),
        (fault("packet-loss node1 fraction=1%"), OUTAGE),
        (fault("migration-fails"), PAUSE),
        (request("migrate vm1"), PAUSE),
        (request("vm save vm1"), RESTART),
        (request("vm save vm2"), STALL),
    ],
)
def test_disruption_beyond_the_impact_of_its_cause_is_a_problem(cause, disruption):
    (problem,) = find_problems([cause], [disruption], dependencies=NEEDED)

    assert problem.during == (101, 106)


def test_fault_accounts_for_nothing_after_the_cluster_was_healthy():
    kill = fault("kill node1", began_s=90, ended_s=95)
    assert find_problems([kill], [RESTART]) == []

    kill.recovered_s = 98

    assert len(find_problems([kill], [RESTART])) == 1


def test_pause_that_outlasts_its_request_is_a_problem():
    pause = Disruption("vm1", "pause", at_s=101, length_s=20)

    assert len(find_problems([request("checkpoint create vm1")], [pause])) == 1


def test_two_failures_at_once_account_for_any_restart():
    assert find_problems([fault("kill node2"), fault("kill node3")], [RESTART]) == []


def test_loss_of_the_target_of_a_committed_migration_accounts_for_a_restart():
    move = Dependency("vm1", Role.HOST, "node2", (99, 103))

    assert find_problems([fault("kill node2")], [RESTART], dependencies=[move]) == []
    assert find_problems(
        [fault("kill node2")], [RESTART], dependencies=[replace(move, role=Role.TARGET)]
    )


@pytest.mark.parametrize("second", ["kill c1", "cut node3 network=csv"])
def test_losses_of_different_kinds_do_not_add_up(second):
    assert find_problems([fault("kill node2"), fault(second)], [RESTART])


@pytest.mark.parametrize(
    ("nodes", "witness_votes", "disruption", "problems"),
    [(3, 0, PAUSE, 1), (2, 1, PAUSE, 0), (2, 1, RESTART, 1), (2, 0, RESTART, 0)],
)
def test_votes_decide_whether_a_loss_reaches_the_survivors(
    nodes, witness_votes, disruption, problems
):
    votes = {f"node{number}": 1 for number in range(1, nodes + 1)}
    view = View(
        at=0, view=1, members=tuple(votes), holds=True, votes=votes, witness_votes=witness_votes
    )

    assert len(find_problems([fault("kill node2")], [disruption], views=[view])) == problems


def test_former_owner_of_a_volume_does_not_reach_its_guests():
    first = Owner(at=0, kind="volume", name="Volume1", node="node2", epoch=1)
    record = Record([first, replace(first, at=50, node="node3", epoch=2)])
    needed = find_dependencies(record, {"vm1": ["Volume1"]})

    assert find_problems([fault("kill node2")], [STALL], dependencies=needed)
    assert not find_problems([fault("kill node3")], [STALL], dependencies=needed)


@pytest.mark.parametrize(
    ("words", "disruption"),
    [
        ("pause node3", RESTART),
        ("pause node3", OUTAGE),
        ("cut node3 network=migration", OUTAGE),
    ],
)
def test_source_of_a_migration_can_harm_its_guest_only_in_a_post_copy(words, disruption):
    precopy = Attempt(
        at=99, attempt=1, vm="vm1", source="node3", target="node1", decision="committed", began_s=99
    )

    def problems(line):
        needed = find_dependencies(Record([line]), {})
        return find_problems([fault(words)], [disruption], dependencies=needed)

    assert problems(precopy)
    assert not problems(replace(precopy, post_copy=True))
    assert problems(replace(precopy, post_copy=True, ended_s=90, began_s=80))


def test_lease_that_ends_needs_a_cause_however_short_the_pause():
    pause = replace(PAUSE, length_s=0.2, cause="lease-expired")

    assert find_problems([fault("witness-down")], [pause])
    assert not find_problems([fault("isolate node1")], [pause])


def test_guest_that_is_still_down_long_after_its_fault_is_a_problem():
    down = replace(RESTART, length_s=60, has_ended=False)

    assert find_problems([fault("kill node1")], [down])


def test_connection_must_survive_a_live_migration_but_not_a_restart():
    reset = replace(OUTAGE, length_s=0.01, cause="connection lost")
    blackout = replace(SWITCHOVER, length_s=0.01)

    assert find_problems([request("migrate vm1")], [blackout], resets=[reset])
    assert not find_problems([request("vm stop vm1")], [RESTART], resets=[reset])


def test_loss_of_a_minority_does_not_account_for_a_silent_api():
    assert find_problems([fault("kill node1")], [], api_outages=[(100, 108)])


def test_outage_of_a_guest_that_stood_is_not_reported_twice():
    assert len(find_problems([], [PAUSE, OUTAGE])) == 1


@pytest.mark.parametrize(
    ("other", "code", "problems"),
    [
        (fault("delay node1 delay=20ms"), "migration-failed", 1),
        (fault("delay node1 delay=20ms"), "node-unreachable", 1),
        (fault("delay node1 delay=20ms"), "vm-busy", 1),
        (fault("delay node1 delay=20ms"), "same-node", 0),
        (request("vm save vm1"), "vm-busy", 0),
        (request("vm save vm2"), "unknown-vm", 1),
        (request("vm save vm2"), "storage-move-failed", 1),
        (fault("kill node1"), "migration-failed", 0),
        (fault("kill node1"), "internal", 1),
        (fault("kill node1"), "usage-error", 1),
        (request("vm stop vm1"), "migration-failed", 0),
        (request("vm stop vm2"), "migration-failed", 1),
    ],
)
def test_operation_may_fail_only_with_a_cause(other, code, problems):
    assert len(find_problems([other, request("migrate vm1", code)], [])) == problems


@pytest.mark.parametrize(("coordinators", "problems"), [(["c1"], 0), (["c1", "c2", "c3"], 1)])
def test_client_must_follow_a_standby_while_the_leader_is_frozen(coordinators, problems):
    pause = fault("pause c1", ended_s=122, coordinators=coordinators)

    assert len(find_problems([pause], [], api_outages=[(100, 122)])) == problems


def test_overload_must_last_or_stop_the_machine():
    load = LoadMonitor()
    for at_s in range(100):
        is_busy = at_s == 10 or 40 <= at_s < 60
        load.add(at_s, "a load of 9" if is_busy else "", late_s=2.0 if at_s == 90 else 0.0)

    assert not load.overload((8, 12))
    assert load.overload((45, 50)) == "a load of 9"
    assert "2.0 s" in load.overload((85, 89))
