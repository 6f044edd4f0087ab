"""What `hvlab whatif` takes to depend on a network, and the choices that it leaves to Windows."""

import pytest

from lab.common.errors import TopologyError
from lab.topology.topology import parse_topology
from lab.verify.scenarios.execution import run_simulated
from lab.verify.scenarios.expectations import Verdict
from windows.whatif.answers import answer_cases
from windows.whatif.cases import cases_of

LAN = "lan: {subnet: 10.0.1.0/24, gateway: true}"
CSV = "csv: {subnet: 10.0.2.0/24}"
SHARE = "quorum: {witness: {share: w}}"
DISK_ON_SAS = """
quorum: {witness: {disk: w}}
san: {bus: SAS, luns: [{name: data, size: 1GiB, use: volume}, {name: w, size: 1GiB}]}
"""
PAIR = "{x: {memory: 1GiB, node: a}, y: {memory: 1GiB, node: b}}"


def text(more="", nodes="{a: , b: }", networks=LAN, vms=PAIR):
    head = "name: lab\npersonality: 2012r2\ntiming: {delay: 2s, threshold: 3}\n"
    return f"{head}networks: {{{networks}}}\nnodes: {nodes}\nvms: {vms}\n{more}"


def answers(lab, *names, source="lab.yaml"):
    topology = parse_topology(lab)
    return list(answer_cases(topology, source, cases_of(topology, names)))


def replayed(folder, lab, name):
    """Return the answer to a case, once its script has been seen to give the same."""
    (folder / "lab.yaml").write_text(lab)
    (answer,) = answers(lab, name, source=str(folder / "lab.yaml"))
    (folder / "script").write_text(answer.script)
    assert run_simulated(folder).result.verdict is Verdict.PASS
    return answer


def test_file_share_witness_is_lost_with_the_only_network(tmp_path):
    assert replayed(tmp_path, text(SHARE), "fail-lan").has_quorum is False


@pytest.mark.parametrize(("cut", "moved"), [("a", {"x": "b"}), ("b", {"y": "a"})])
def test_node_that_is_cut_off_from_the_witness_does_not_win_it(tmp_path, cut, moved):
    answer = replayed(tmp_path, text(SHARE), f"fail-link-{cut}-lan")

    assert answer.verdict is Verdict.PASS
    assert answer.moved_to == moved


def test_either_node_may_win_a_disk_witness_that_needs_no_network(tmp_path):
    lab = text(DISK_ON_SAS, "{a: {memory: 8GiB}, b: {memory: 1GiB}}")
    answer = replayed(tmp_path, lab, "fail-lan")

    assert answer.choice == "the witness goes to b"
    assert answer.stay_down == ["x"]


@pytest.mark.parametrize(("failed", "other"), ["ab", "ba"])
def test_either_of_two_nodes_without_a_witness_may_have_the_vote(tmp_path, failed, other):
    answer = replayed(tmp_path, text(), f"fail-{failed}")

    assert answer.has_quorum is False
    assert f"{other} is the node without a vote" in answer.findings[0].cause


@pytest.mark.parametrize(("quorum", "more"), [(SHARE, "c: , d: "), ("", "c: "), ("", "c: , d: ")])
def test_nodes_that_reach_only_the_coordinator_have_no_quorum(quorum, more):
    (answer,) = answers(text(quorum, f"{{a: , b: , {more}}}"), "fail-lan")

    assert answer.has_quorum is False


def test_setting_that_names_the_node_without_a_vote_leaves_no_choice():
    first, second = answers(text("properties: {LowerQuorumPriorityNodeID: 1}"), "fail-a", "fail-b")

    assert first.verdict is Verdict.PASS
    assert second.has_quorum is False
    assert second.choice == ""


def test_coordinator_on_the_failed_network_does_not_change_the_answer():
    lab = text(f"{SHARE}\ncoordinator: {{networks: [lan]}}", networks=f"{LAN}, {CSV}")
    (answer,) = answers(lab, "fail-lan")

    assert answer.findings == []


@pytest.mark.parametrize(("adapters", "moved"), [(1, {"x": "b"}), (2, {})])
def test_adapter_takes_all_networks_that_it_carries_unless_it_is_in_a_team(adapters, moved):
    uplink = f"{{adapters: {adapters}, networks: [lan, csv]}}"
    nodes = f"{{a: {{switches: [out], uplinks: {{out: {uplink}}}}}, b: }}"
    (answer,) = answers(text(SHARE, nodes, f"{LAN}, {CSV}"), "fail-link-a-csv")

    assert answer.moved_to == moved


def test_node_with_a_private_switch_that_was_not_chosen_is_a_warning():
    nodes = (
        "{a: {switches: [s]}, b: {switches: [s]}, c: {switches: [s], switch_types: {s: Private}}}"
    )
    vms = "{x: {memory: 1GiB, node: a, switch: s, group: {PreferredOwners: [a, b]}}}"
    (answer,) = answers(text(nodes=nodes, vms=vms), "drain-a")

    assert answer.verdict is Verdict.PASS
    assert [finding.code for finding in answer.findings] == ["other-switch-type"]


@pytest.mark.parametrize(
    ("keys", "fragment"),
    [
        ("uplinks: {out: {}}", "has no switch 'out'"),
        ("switches: [out], uplinks: {out: {networks: [lna]}}", "did you mean 'lan'"),
        ("switches: [out], switch_types: {out: Private}, uplinks: {out: {}}", "is Private"),
        ("switches: [out], uplinks: {out: {adapter: 2}}", "did you mean 'adapters'"),
    ],
)
def test_invalid_uplink_is_refused(keys, fragment):
    with pytest.raises(TopologyError, match=fragment):
        parse_topology(text(nodes=f"{{a: {{{keys}}}, b: }}"))
