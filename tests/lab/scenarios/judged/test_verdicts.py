"""Which disruptions and errors a fault or a request accounts for."""

import pytest

from lab.checker.disruptions import Disruption
from lab.scenarios.judged.impacts import commands_impact, fault_impact
from lab.scenarios.judged.monitors import LoadMonitor
from lab.scenarios.judged.verdicts import Activity, CommandError, Move, find_problems
from lab.scenarios.live_commands import parse_live_command

RESTART = Disruption("vm1", "restart", at_s=101, length_s=5, node="node1")
PAUSE = Disruption("vm1", "pause", at_s=101, length_s=5, node="node1")
STALL = Disruption("vm1", "disk-stall", at_s=101, length_s=5, node="node1")
OUTAGE = Disruption("vm1", "client-outage", at_s=101, length_s=5)


def fault(words, began_s=100, ended_s=110, coordinators=("c1",)):
    command = parse_live_command(f"fault {words}")
    victims = frozenset(command.target.split())
    impact = fault_impact(command, victims, coordinators=coordinators, sole_networks=["storage"])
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
        (fault("cut-network storage"), RESTART),
        (fault("limit-bandwidth node1 rate=1Mbit/s"), STALL),
        (fault("delay node1 delay=2s"), RESTART),
        (request("vm save vm1"), PAUSE),
        (request("vm stop vm1"), RESTART),
    ],
)
def test_disruption_with_a_cause_is_no_problem(cause, disruption):
    assert find_problems([cause], [disruption]) == []


@pytest.mark.parametrize(
    ("cause", "disruption"),
    [
        (fault("kill node2"), RESTART),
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
    (problem,) = find_problems([cause], [disruption])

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
    move = Move("vm1", "node2", (99, 103))

    assert find_problems([fault("kill node2")], [RESTART], moves=[move]) == []


def test_outage_of_a_guest_that_stood_is_not_reported_twice():
    assert len(find_problems([], [PAUSE, OUTAGE])) == 1


@pytest.mark.parametrize(
    ("other", "code", "problems"),
    [
        (fault("delay node1 delay=20ms"), "migration-failed", 1),
        (fault("delay node1 delay=20ms"), "node-unreachable", 1),
        (fault("delay node1 delay=20ms"), "vm-busy", 0),
        (fault("kill node1"), "migration-failed", 0),
        (fault("kill node1"), "internal", 1),
        (fault("kill node1"), "bad-words", 1),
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
