"""All answers about placement agree with each other, because they come from one list of rules."""

import re

import pytest

from coordinator.groups import placement_rules
from coordinator.groups.placement import Candidates, describe
from coordinator.groups.placement_rules import Arrival, Obstacle, Rule
from coordinator.membership.pauses import PauseNode
from coordinator.migration import compatibility, estimates
from coordinator.migration.drain_forecast import DrainForecast
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from coordinator.resources.control import RefreshGroup
from coordinator.vms import roles
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup
from coordinator.vms.lifecycle import StartVm, StopVm
from lab.topology.topology import parse_topology
from protocol.error_codes import ErrorCode
from protocol.names import Verify
from tests.coordinator.builders import spec
from tests.coordinator.driver import formed, with_vm
from tests.coordinator.groups.flawed_clusters import FLAW_CODES, REQUESTS, STARTS, FlawedCluster
from tests.coordinator.operating import accepted, refusal
from tests.coordinator.plan_harness import SQL, PlanHarness
from tests.support.coordinator.groups_placement import group
from windows.whatif.answers import answer_cases
from windows.whatif.cases import cases_of

SEEDS = range(60)


def codes_of(cluster, nodes):
    return {code for node in nodes for flaw in cluster.flaws[node] for code in FLAW_CODES[flaw]}


@pytest.fixture(scope="module", params=REQUESTS)
def answers(request):
    """Each cluster, the outcome without a node, and the outcome for each named node."""
    clusters = [FlawedCluster(seed, request.param) for seed in SEEDS]
    return [
        (cluster, cluster.ask(), {node: cluster.ask(node) for node in cluster.targets})
        for cluster in clusters
    ]


def test_generated_requests_are_both_accepted_and_refused(answers):
    assert {anywhere.node is None for _, anywhere, _ in answers} == {False, True}


def test_request_without_a_node_succeeds_exactly_if_it_does_for_a_named_one(answers):
    for cluster, anywhere, named in answers:
        takers = {node for node, outcome in named.items() if outcome.node == node}

        assert anywhere.node in (takers or {None}), cluster.flaws


def test_node_without_flaws_is_accepted(answers):
    for cluster, _, named in answers:
        for node, outcome in named.items():
            assert cluster.flaws[node] or outcome.node == node, outcome


def test_refusal_has_the_code_of_a_flaw_that_a_node_has(answers):
    for cluster, anywhere, named in answers:
        codes = codes_of(cluster, named)
        if cluster.request in STARTS and all("down" in flaws for flaws in cluster.flaws.values()):
            codes.add("volume-offline")  # no node has mounted the volume
        assert anywhere.code in (None, *codes), anywhere


def test_named_node_is_refused_for_a_flaw_of_its_own(answers):
    for cluster, _, named in answers:
        for node, outcome in named.items():
            if outcome.code is not None and cluster.request not in STARTS:
                assert outcome.code in codes_of(cluster, node), outcome


def test_refused_move_or_creation_names_every_node(answers):
    for cluster, anywhere, named in answers:
        if anywhere.code is not None and cluster.request not in STARTS:
            listed = re.findall(r"(?:node|of|,|and) ([a-e])\b", anywhere.message)
            assert set(listed) == set(named), anywhere


def test_suggested_nodes_are_accepted(answers):
    suggested = [
        (node, named[node])
        for _, _, named in answers
        for outcome in named.values()
        for choices in re.findall(r"or choose ([a-e](?: or [a-e])*)\.", outcome.message)
        for node in choices.split(" or ")
    ]

    assert suggested or answers[0][0].request in STARTS
    for node, outcome in suggested:
        assert outcome.node == node, outcome


@pytest.mark.parametrize("kind", ["migrate", "move off", "move saved"])
def test_comparison_begins_with_the_refusal_of_the_move(kind):
    for cluster in (FlawedCluster(seed, kind) for seed in SEEDS):
        for node in cluster.targets:
            refusals = compatibility.of_move(cluster.state, cluster.harness.row(), node)
            codes = [declined.code for declined in refusals]

            assert next(iter(codes), None) == cluster.ask(node).code
            assert set(codes) <= codes_of(cluster, node)


def test_forecasts_agree_with_the_migration():
    for cluster in (FlawedCluster(seed, "migrate") for seed in SEEDS):
        vm = cluster.harness.row()
        target = cluster.ask().node

        assert estimates.default_target(cluster.state, vm) == target
        assert DrainForecast("a", 1).place(cluster.state, vm) == target
        for node in cluster.targets:
            declined = estimates.check_target(cluster.state, vm, node)
            assert (declined and declined.code) == cluster.ask(node).code


def test_obstacle_that_all_nodes_share_is_the_cause():
    harness = PlanHarness(memory_bytes=1)
    harness.put("group/sql01", group(possible=("a", "b")).data())

    declined = Candidates(harness.state, harness.vm(), Arrival.QUICK).refusal()

    assert "each of b and c has less than 64 MiB" in declined.message


def test_long_list_of_nodes_is_cut_short():
    harness = PlanHarness("abcdefghijkl", memory_bytes=1)
    rejections = Candidates(harness.state, harness.vm(), Arrival.LIVE).explain()

    assert describe(rejections).startswith("each of b, c, d, e, f, g, h and 4 more nodes has less")


def test_only_node_of_a_cluster_is_not_said_to_lack_memory():
    assert refusal(with_vm(formed("a")), MoveGroup(SQL, None)).code == "no-other-owner"


# ---- A rule that is added to the list alone

TRIAL = "is on trial"
TRIAL_CODE = ErrorCode.CANNOT_OWN


@pytest.fixture
def on_trial(monkeypatch):
    """Add a rule to the list, and return the set of nodes that it excludes."""
    nodes = set()

    def is_not_on_trial(need, node):
        if node not in nodes:
            return None
        return Obstacle(Declined(TRIAL_CODE, f"Node {node} {TRIAL}."), TRIAL, "end the trial")

    monkeypatch.setattr(placement_rules, "RULES", (*placement_rules.RULES, Rule(is_not_on_trial)))
    return nodes


@pytest.fixture
def world():
    return with_vm(formed())


def test_new_rule_reaches_creation_and_start(world, on_trial):
    accepted(world, StopVm(SQL))
    on_trial.update("abc")

    for request in (CreateVm("web", spec(), None, True), StartVm(SQL)):
        declined = refusal(world, request)
        assert declined.code == TRIAL_CODE
        assert f"each of a, b and c {TRIAL}. End the trial." in declined.message

    on_trial.remove("c")
    assert accepted(world, StartVm(SQL))["node"] == "c"


def test_new_rule_reaches_failover(world, on_trial):
    on_trial.update("bc")
    world.die("a")
    world.after(10)
    assert f"each of b and c {TRIAL}" in world.row(f"vm/{SQL}")["waiting"]

    on_trial.remove("c")
    world.after(3)
    assert world.vm(SQL)["node"] == "c"


def test_new_rule_reaches_moves(world, on_trial):
    on_trial.update("bc")

    for node in ("b", None):
        assert refusal(world, MoveGroup(SQL, node)).code == TRIAL_CODE
        assert refusal(world, MigrateVm(SQL, node, "", Verify.OFF)).code == TRIAL_CODE


def test_new_rule_reaches_a_drain(world, on_trial):
    on_trial.update("bc")
    accepted(world, PauseNode("a", True), 5)
    assert f"each of b and c {TRIAL}" in world.node("a")["drain_reason"]

    on_trial.remove("c")
    accepted(world, PauseNode("a", True))
    assert world.vm(SQL)["node"] == "c"


def test_new_rule_reaches_comparison_forecasts_and_reports(world, on_trial):
    on_trial.add("b")
    state = world.core.state
    vm = state.cache.vms[SQL]

    assert [declined.code for declined in compatibility.of_move(state, vm, "b")] == [TRIAL_CODE]
    assert refusal(world, estimates.EstimateVm(SQL, "b")).code == TRIAL_CODE
    assert estimates.default_target(state, vm) == "c"
    assert DrainForecast("a", 1).place(state, vm) == "c"
    assert f"node b {TRIAL}" in roles.report(state, vm)["checks"][-1]["message"]
    assert accepted(world, RefreshGroup(SQL))["warnings"] == [f"Node b {TRIAL}."]


@pytest.mark.parametrize("case", ["fail-a", "drain-a"])
def test_new_rule_reaches_whatif(on_trial, case):
    on_trial.update("bc")
    topology = parse_topology(
        "name: lab\n"
        "networks: {lan: {subnet: 10.0.1.0/24}}\n"
        "nodes: {a: , b: , c: }\n"
        "vms: {sql01: {memory: 8MiB, node: a}}\n"
    )

    (outcome,) = answer_cases(topology, "lab.yaml", cases_of(topology, [case]))

    assert [finding.code for finding in outcome.findings if finding.vm == SQL] == [TRIAL_CODE]
