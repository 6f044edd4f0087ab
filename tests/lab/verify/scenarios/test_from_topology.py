"""Scripts that start from a topology, and scripts that end when the cluster has settled."""

import re

import pytest

from lab.verify.scenarios.execution import play
from lab.verify.scenarios.live.lab import check_live_support, topology_for
from lab.verify.scenarios.metrics import summarize
from lab.verify.scenarios.script import ScriptError, parse
from lab.verify.scenarios.script_checks import find_error
from lab.verify.scenarios.simulated.runner import HEALTHY, SETTLED, SimScenarioRunner

LAB = """
name: office
networks: {lan: {subnet: 10.0.1.0/24}, csv: {subnet: 10.0.3.0/24}}
quorum: {witness: {disk: vote}}
san: {luns: [{name: vote, size: 16MiB}, {name: data, size: 1GiB, use: volume}]}
nodes: {HV1: {memory: 8GiB}, HV2: {memory: 8GiB, networks: [lan]}}
vms: {sql01: {memory: 6GiB, node: HV1}, web01: {memory: 4GiB, node: HV2, workload: uniform}}
"""


@pytest.fixture
def script(tmp_path):
    (tmp_path / "lab #1.yaml").write_text(LAB)
    return lambda text: parse(f'with topology "lab #1.yaml"\n{text}', tmp_path)


def test_builtin_topology_is_found_by_name():
    assert parse("with topology two-nodes").nodes == ("node1", "node2")


def test_missing_topology_is_an_error_of_its_line():
    with pytest.raises(ScriptError, match=r"nowhere\.yaml") as raised:
        parse("# Nothing.\nwith topology nowhere.yaml")

    assert raised.value.line == 2


@pytest.mark.parametrize(
    ("text", "fragment"),
    [
        ("with nodes 3", "set it in the topology"),
        ("with until done", "invalid until 'done'"),
        ("1 kill node1", "unknown name 'node1'"),
        ("1 add HV3", "unknown name 'HV3'"),
        ("1 cut-network lna", "did you mean 'lan'"),
        ("1 cut-link HV2 csv", "HV2 has no link to csv"),
        ("1 heal cut-network lan", "no earlier line"),
        ("expect running = 3", "never"),
    ],
)
def test_script_that_contradicts_its_topology_is_rejected(script, text, fragment):
    assert fragment in str(find_error(script(text)))


def test_settled_run_ends_with_a_vm_that_found_no_room(script):
    runner = SimScenarioRunner(script("with until settled\n1 kill HV1"))

    assert runner.run().endswith(f"{SETTLED}\n")
    assert runner.history().end.running_on == {"web01": ("HV2",)}


def test_settled_run_ends_soon_after_all_vms_run_again():
    runner = SimScenarioRunner(parse("with until settled\n0 vm a on node1\n5 kill node1"))
    runner.run()

    assert summarize(runner.history()).metrics["restarts"] == 1
    assert runner.now_s < 30


def test_live_lab_is_the_topology_with_a_relay_and_visible_guests(script):
    live = topology_for(script("1 cut-network csv"), "play-1")

    assert (live.name, live.relay, live.timing.delay) == ("play-1", True, 1.0)
    assert [vm.parsed_workload.name for vm in live.vms.values()] == ["sweep", "uniform"]


def test_live_lab_refuses_to_fail_a_witness_that_shares_the_san_with_volumes(script):
    assert "volumes would fail" in str(check_live_support(script("1 witness down")))


def test_cluster_with_its_witness_on_the_san_is_healthy(script):
    assert SimScenarioRunner(script("1 sync")).run().endswith(f"{HEALTHY}\n")


def test_unmet_expectations_say_that_a_vm_still_waits_for_its_isolated_node():
    script = parse(
        "with personality 2016\n0 vm a on node1\n5 kill node1\n"
        "expect a on node2\nexpect failover < 30s\nexpect restarts = 1"
    )

    *_, failed, unmeasured, passed = play(SimScenarioRunner(script), "waits").expectations

    for result in (failed, unmeasured):
        assert re.search(r"isolated node node1.* \d+ s left", result.observed)
    assert passed.observed == "1"
