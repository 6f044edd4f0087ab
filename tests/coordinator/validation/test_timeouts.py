"""Validation retries after a timeout, and tells an overloaded machine from a cut network."""

from collections import Counter
from dataclasses import replace

import pytest

from coordinator.membership.forming import FormCluster
from coordinator.requests import Declined
from coordinator.validation import results
from coordinator.validation.catalogue import applicable_tests
from coordinator.validation.findings import Finding, canceled
from coordinator.validation.steps import PROBES, PROBES_UNDER_LOAD
from protocol.messages import Measure
from protocol.messages.validations import PeerProbeResults, ProbePeers
from tests.coordinator.builders import TIMING, A, B
from tests.coordinator.validation.fake_nodes import Disks, measured
from tests.support.coordinator.validation_runner import newest, result, validate, waiting

LOAD = "a load of 14 on 2 processors"
COMMUNICATION = "Validate Network Communication"
FIREWALL = "Validate Windows Firewall Configuration"


def probed(change, overload="", silent=()):
    """Validate a and b. Each path is reported as `change(path, node, attempt)`."""
    world, disks, attempts = waiting(), Disks(), Counter()

    def answer(agent, message):
        if not isinstance(message, Measure):
            return
        reply = measured(message, agent.name, disks)
        if isinstance(message.task, ProbePeers):
            attempts[agent.name] += 1
            if agent.name in silent:
                return
            paths = (change(path, agent.name, attempts[agent.name]) for path in reply.result.paths)
            reply = replace(reply, result=PeerProbeResults(tuple(paths), overload))
        agent.send(reply)

    for agent in world.agents.values():
        agent.storage = answer
    if validate(world, A, B)["state"] == "Running":
        world.after(90.0)
    return world, newest(world), attempts[A]


def lost(path):
    return replace(path, received=0, delay_s=0.0)


def may_form(world):
    return not isinstance(world.ask(FormCluster("test", (A, B), TIMING)), Declined)


def test_healthy_network_is_probed_once_even_under_load():
    _, row, attempts = probed(lambda path, *_: path, LOAD)

    assert (row["result"], row["inconclusive"], attempts) == ("ClusterApproved", False, 1)


def test_paths_that_each_answer_in_one_of_two_attempts_pass():
    _, row, attempts = probed(lambda path, node, n: lost(path) if (node == A) == (n == 1) else path)

    assert (row["result"], attempts) == ("ClusterApproved", 2)


def test_timeouts_of_all_paths_under_load_are_inconclusive_and_do_not_block_forming():
    world, row, attempts = probed(lambda path, *_: lost(path), LOAD)

    assert (row["inconclusive"], attempts) == (True, PROBES_UNDER_LOAD)
    assert (row["result"], result(row, COMMUNICATION)) == ("ClusterNotApproved", "Canceled")
    assert "inconclusive" in row["message"]
    assert any(LOAD in line["text"] for test in row["tests"] for line in test["lines"])
    assert may_form(world)


def test_timeouts_of_all_paths_on_an_idle_machine_fail():
    world, row, attempts = probed(lambda path, *_: lost(path))

    assert (result(row, COMMUNICATION), row["inconclusive"], attempts) == ("Failed", False, PROBES)
    assert not may_form(world)


def test_cut_path_fails_under_load_if_other_paths_answer():
    world, row, _ = probed(lambda path, node, _: path if path.node == node else lost(path), LOAD)

    assert (result(row, COMMUNICATION), row["inconclusive"]) == ("Failed", False)
    assert not may_form(world)


def test_warning_about_one_path_does_not_approve_another_that_is_inconclusive():
    _, row, _ = probed(lambda path, node, _: replace(path, received=5 if node == A else 0), LOAD)

    assert (row["result"], result(row, COMMUNICATION)) == ("ClusterNotApproved", "Canceled")


def test_timeouts_to_a_starved_node_are_inconclusive():
    _, row, _ = probed(lambda path, node, _: lost(path) if B in (node, path.node) else path, LOAD)

    assert (result(row, COMMUNICATION), row["inconclusive"]) == ("Canceled", True)


@pytest.mark.parametrize(
    ("reason", "verdict"), [("no response within 2 s", "Canceled"), ("refused", "Failed")]
)
def test_closed_port_under_load_is_inconclusive_only_if_it_timed_out(reason, verdict):
    _, row, _ = probed(lambda path, *_: replace(path, received=9, closed_ports=(reason,)), LOAD)

    assert result(row, FIREWALL) == verdict


@pytest.mark.parametrize("overload", ["", LOAD])
def test_node_that_never_reports_its_paths_is_inconclusive_only_under_load(overload):
    _, row, _ = probed(lambda path, *_: path, overload, silent=(B,))

    assert (row["result"], row["inconclusive"]) == ("ClusterNotApproved", bool(overload))


def is_inconclusive(finding):
    test = applicable_tests(True)[0]
    found = {test.name: results.result_data(test, finding, 0.0, 1.0)}
    return results.final_row({}, "Completed", found, 1.0)["inconclusive"]


def test_timeout_under_load_is_inconclusive_even_if_its_text_is_truncated():
    finding = Finding()
    finding.time_out("No answer. " * results.CELL_CHARS_MAX, LOAD)

    assert is_inconclusive(finding)


def test_wording_does_not_make_a_line_inconclusive():
    assert not is_inconclusive(canceled("This is inconclusive"))
