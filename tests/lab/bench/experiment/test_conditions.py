"""A case's conditions: in the file, in the choice of its lab, and in theory."""

import math

import pytest

from lab.bench.experiment.case import Case
from lab.bench.experiment.conditions import USUAL, Conditions
from lab.bench.experiment.labs import OWN_LAB, lab_topology
from lab.bench.experiment.runner import check_can_run
from lab.bench.experiment.theory import PAYLOAD_SHARE, available_rate, bottleneck, expected_copy_s
from lab.common.errors import TopologyError
from protocol.links import ClassSettings, NetworkLinks
from tests.support.lab.experiment_design import load


def test_conditions_are_read_with_their_units(tmp_path):
    text = "fixed: {link_loss: 1%, source_load: 0}\nfactors: {link_delay: [off, 2ms]}"

    first, second = load(tmp_path, text).cases

    assert first.conditions == Conditions(source_load=0, link_loss=0.01)
    assert second.conditions.link_delay == 0.002


@pytest.mark.parametrize(
    "setting",
    [
        *("memory_in_use: 1GiB", "memory_in_use: 0", "source_load: 17", "target_load: -1"),
        *("link_delay: soon", "link_loss: 100%", "competing_traffic: much"),
    ],
)
def test_invalid_condition_is_refused_by_name(tmp_path, setting):
    with pytest.raises(TopologyError, match=f"fixed.{setting.partition(':')[0]}"):
        load(tmp_path, f"fixed:\n  {setting}")


@pytest.mark.parametrize("name", ["memory_in_use", "link_delay", "copy", "bottleneck"])
def test_placeholder_of_a_released_file_may_have_the_name_of_a_new_key(tmp_path, name):
    (case,) = load(tmp_path, f'fixed: {{memory: "{{{name}}}"}}\nfactors: {{{name}: [8MiB]}}').cases

    assert case.conditions == USUAL


def test_forecast_refuses_what_it_would_ignore(tmp_path):
    with pytest.raises(TopologyError, match="source_load"):
        check_can_run(load(tmp_path, "fixed: {source_load: 1}"), OWN_LAB, predict=True)


def test_all_links_share_one_lab_and_only_they_have_the_relay(tmp_path):
    experiment = load(tmp_path, "factors: {link: [off, 100Mbit/s, 1Gbit/s]}")

    off, slow, fast = (lab_topology(experiment, case, "loopback") for case in experiment.cases)

    assert slow == fast
    assert slow.relay
    assert not off.relay
    assert off.name != slow.name


@pytest.mark.parametrize(
    ("conditions", "classes", "rate"),
    [
        (Conditions(competing_traffic=20), (), 80),
        (Conditions(competing_traffic=70), (), 50),
        (Conditions(competing_traffic=70), (ClassSettings("client", priority=4),), 30),
        (Conditions(competing_traffic=70, competing_network="other"), (), 100),
        (Conditions(competing_traffic=70), (ClassSettings("client", weight=4),), None),
        (Conditions(link_loss=0.01), (), None),
    ],
)
def test_rate_that_a_link_leaves_the_migration(conditions, classes, rate):
    case = Case("", 4096, link_bytes_per_s=100, conditions=conditions)

    left = available_rate(case, "lan", NetworkLinks(classes=classes), streams=1)

    assert left == (rate and pytest.approx(rate * PAYLOAD_SHARE))


def test_theory_counts_the_memory_in_use_and_has_no_answer_for_a_fast_writer():
    idle = Case("", 10**9, conditions=Conditions(memory_in_use=10**7))
    writer = Case("", 10**9, "uniform:rate=20MB/s,set=8MiB", options={"clear_dirty": "round"})

    assert expected_copy_s(idle, 1e7) == 1
    assert expected_copy_s(writer, 1e7) is None


def test_processor_is_blamed_only_with_evidence():
    assert bottleneck(97, 100, is_short_of_cpu=True) == "link"
    assert bottleneck(50, 100, is_short_of_cpu=False) == "unknown"
    assert bottleneck(50, math.inf, is_short_of_cpu=True) == "processor"
