from pathlib import Path

import pytest

from lab.verify.scenarios.script import parse
from lab.verify.scenarios.simulated.runner import SETTLED, SimScenarioRunner
from lab.verify.scenarios.simulated.settling import QUIET_S

FULL_CLUSTER = Path(__file__).parents[4] / "scenarios/preemption-2008r2"


def test_node_that_joins_while_a_vm_waits_is_not_removed_again():
    text = "with topology lab.yaml until settled\n5 kill node1\n40 restart node1\n"
    runner = SimScenarioRunner(parse(text, FULL_CLUSTER))
    assert "sql01 boots on node1-2" in runner.run()
    assert [event["id"] for event in runner.history().events].count(1135) == 1


@pytest.mark.parametrize(
    ("settings", "commands"),
    [
        ("nodes 2 personality 2012", "5 stop-node node2"),
        ("nodes 3 personality 2012r2", "5 shutdown node1"),
        ("nodes 4 personality 2012r2", "5 stop-node node4\n6 stop-node node3"),
        ("nodes 3 personality 2012r2 mode NodeAndDiskMajority", "5 kill node3\n20 restart node3"),
        ("nodes 3 personality 2016", "5 drain node1\n20 failback node1"),
        ("nodes 3 personality 2012r2 volumes 1", "5 stop-node node1"),
        ("topology two-nodes-witness", "5 cut-network migration\n30 heal cut-network migration"),
    ],
)
def test_nothing_changes_after_the_cluster_has_settled(settings, commands):
    script = parse(f"with {settings} until settled\n0 vm a on node1\n{commands}\n")
    runner = SimScenarioRunner(script, is_coded=False)
    assert SETTLED in runner.run()
    revision = runner.cluster.store.revision

    runner.cluster.run(40.0)

    assert runner.cluster.store.revision == revision


def test_migration_that_outlasts_the_quiet_time_is_waited_for():
    script = parse("with nodes 2 until settled\n0 vm a on node1\n5 migrate a to node2\n")
    runner = SimScenarioRunner(script, is_coded=False)
    runner.cluster.pages_per_s = 0.1

    assert SETTLED in runner.run()
    assert runner.cluster.checker.attempts[1]["ended_at"] is not None
    assert runner.now_s > QUIET_S + 10
