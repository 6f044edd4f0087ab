from pathlib import Path

import pytest

from lab.common.errors import LabError
from lab.verify.scenarios.execution import load_script
from lab.verify.scenarios.live.lab import (
    check_container_support,
    check_live_support,
    guest_for,
    migration_options_for,
    topology_for,
)
from lab.verify.scenarios.script import parse
from lab.verify.scenarios.script_checks import find_error
from lab.verify.scenarios.simulated.preparation import prepare

SCRIPTS = sorted((Path(__file__).parents[4] / "scenarios").glob("*/script"))


def test_all_scenarios_are_supported_on_live_labs() -> None:
    scripts = {path.parent.name: prepare(load_script(path)) for path in SCRIPTS}

    assert len(scripts) >= 40
    assert {name: why for name, script in scripts.items() if (why := find_error(script))} == {}
    assert {
        name: why for name, script in scripts.items() if (why := check_live_support(script))
    } == {}


def test_topology_has_the_scripts_quorum_mode_and_scaled_times() -> None:
    script = parse("with nodes 2 mode DiskOnly grace 20\n0 kill node1")

    topology = topology_for(script, delay_s=0.2, threshold=5)

    assert list(topology.nodes) == ["node1", "node2"]
    assert topology.quorum.mode == "DiskOnly"
    assert topology.properties == {"QuorumGraceTime": 4}
    assert (topology.relay, len(topology.all_coordinators)) == (False, 1)


def test_topology_has_the_nodes_relay_and_coordinators_the_script_needs() -> None:
    script = parse(
        "1 add node4\n5 isolate node1\n6 pause-agent coordinator\n6 takeover coordinator"
    )

    topology = topology_for(script)

    assert list(topology.nodes) == ["node1", "node2", "node3", "node4"]
    assert topology.relay
    assert (topology.store, len(topology.all_coordinators)) == ("etcd", 2)


MIGRATION = "0 vm a on node1\n5 migrate a to node2\n"


@pytest.mark.parametrize(
    "words",
    [
        *("5 cut-witness node1", "with coordinator-host node1", f"{MIGRATION}S12 kill node1"),
        *("S6 kill node2", "when attempt 1 at S9: kill node2"),
        f"{MIGRATION}S6 kill node2\nexpect client-gap < 1s",
        f"with guest linux\n{MIGRATION}S6 kill node2",
        f"with guest linux\n{MIGRATION}expect client-gap < 1s",
    ],
)
def test_simulation_only_script_is_rejected_with_the_reason(words: str) -> None:
    with pytest.raises(LabError, match="--fabric simulated"):
        topology_for(parse(words))


def test_command_unsupported_only_in_containers_is_reported_with_its_line() -> None:
    script = parse("with guest linux\n0 vm web01 on node1")
    problem = check_container_support(script)

    assert check_live_support(script) is None
    assert problem is not None
    assert problem.line == 1
    assert "synthetic" in str(problem)


def test_containers_support_the_restart_of_an_isolated_node() -> None:
    words = "5 isolate node1\n6 kill node1\n7 restart node1"

    assert check_container_support(parse(words)) is None


def test_drain_migrations_are_slowed_and_blackout_checks_use_a_light_guest() -> None:
    drain = parse("5 drain node1\nS6 kill node2")
    asleep = parse(f"{MIGRATION}when attempt 1 at S6: pause-agent node1\nexpect blackout < 1s")

    assert topology_for(drain).properties["MigrationRate"] == 40
    assert guest_for(asleep) == guest_for(parse("5 kill node1"))
    assert migration_options_for(asleep) == migration_options_for(drain)


def test_migration_is_rate_limited_if_the_script_triggers_on_its_progress() -> None:
    texts = ("5 kill node1", "S6 kill node1", "S11 kill node1", "when round = 1: kill node1")
    calm, *slow = map(parse, texts)

    assert migration_options_for(calm) == ()
    for script in slow:
        rate = dict(migration_options_for(script))["rate_bytes_per_s"]
        assert guest_for(script).memory_bytes / rate > 0.3, "seconds of its first round"
