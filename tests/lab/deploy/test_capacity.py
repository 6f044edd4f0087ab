"""The estimate of the processor time that a topology's heartbeats need."""

import re

import pytest

from lab.common.errors import LabError
from lab.deploy.capacity import check_heartbeat_load, usable_processors
from lab.deploy.cluster import make_topology
from lab.deploy.form_cluster import bring_up
from lab.process.home import Home


@pytest.mark.parametrize(("nodes", "delay"), [(4, "50ms"), (16, "250ms"), (64, "1s")])
def test_two_processors_carry_the_documented_sizes(nodes, delay):
    assert check_heartbeat_load(make_topology(nodes, delay=delay), 2) is None


def test_overload_is_a_warning_first_and_then_a_refusal():
    topology = make_topology(64, delay="250ms")

    problems = [check_heartbeat_load(topology, processors) for processors in (16, 4, 1)]

    assert [problem and problem.is_fatal for problem in problems] == [None, False, True]
    assert "48,384 heartbeats a second" in problems[2].message


@pytest.mark.parametrize("processors", [0.5, 1, 2, 3])
def test_suggested_delay_is_enough(processors):
    message = check_heartbeat_load(make_topology(64, delay="250ms"), processors).message

    delay = re.search(r"delay: (\d+ms)", message)[1]

    assert check_heartbeat_load(make_topology(64, delay=delay), processors) is None


def test_more_processors_do_not_help_the_relay():
    topology = make_topology(64, delay="250ms")

    overload = check_heartbeat_load(topology, 64, relayed=topology.networks)

    assert overload.is_fatal
    assert "relay" in overload.message


def test_quota_of_a_container_limits_the_processors(tmp_path):
    quota = tmp_path / "cpu.max"
    unlimited = usable_processors(quota)
    quota.write_text("max 100000\n")
    assert usable_processors(quota) == unlimited >= 1

    quota.write_text("50000 100000\n")
    assert usable_processors(quota) == 0.5


async def test_up_refuses_before_it_touches_a_lab(tmp_path):
    topology = make_topology(64, memory="64MiB", delay="50ms").with_relay()

    with pytest.raises(LabError, match="heartbeats a second"):
        await bring_up(topology, Home(tmp_path), "loopback", print, fresh=True)

    assert list(tmp_path.iterdir()) == []
