"""A checked lab whose processes see the wall clock step, as in a VM whose host has slept."""

import os
import time

import pytest

from hvlab import Lab
from hvlab.lab import lifetime_of
from hvlab.lab._failure_report import sections
from protocol.event_ids import EventId
from tests.live.faults.checked_labs import LEDGER, TOPOLOGY, works

HOUR_S = 3600
SLACK_S = 600
"""Longer than the test, and far shorter than a step."""

SITECUSTOMIZE = """
import os, time
real_time = time.time
time.time = lambda: real_time() + int(os.readlink({link!r}))
"""


@pytest.fixture
def set_clock(tmp_path, monkeypatch):
    """Return a function that sets how far ahead the clock of all child processes is."""
    link = tmp_path / "ahead"

    def set_ahead(seconds):
        link.with_suffix(".new").symlink_to(str(seconds))
        link.with_suffix(".new").replace(link)

    set_ahead(0)
    (tmp_path / "sitecustomize.py").write_text(SITECUSTOMIZE.format(link=str(link)))
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path / "home"))
    return set_ahead


async def test_timestamps_follow_the_clock_and_durations_and_the_checker_do_not(set_clock):
    async with Lab(topology=TOPOLOGY, check=True) as lab:
        set_clock(HOUR_S)
        await lab.create_vm("vm", node="node1", checkpoints=["early"], **LEDGER)
        await works(lab, "vm", steps=200)
        recent = await lab._api.get("/log", since=time.time() + HOUR_S - SLACK_S)
        assert EventId.GROUP_ONLINE in [event["id"] for event in recent]
        assert EventId.CLUSTER_FORMED not in [event["id"] for event in recent]

        await lab.run("fault", "kill", "coordinator")
        set_clock(3 * HOUR_S)
        await lab.run("fault", "restart", "coordinator")
        await works(lab, "vm")
        assert 0 < (await lab._api.get("/vms/vm"))["uptime_s"] < SLACK_S

        await lab.run("checkpoint", "apply", "vm", "early")
        await works(lab, "vm")
        (revert,) = await lab._api.get("/log", id=str(EventId.DISKS_REVERTED))
        assert 0 < revert["at"] - revert["since"] < SLACK_S

        await lab.run("fault", "kill", "node1")
        set_clock(-HOUR_S)
        await lab.expect(lambda now: now.vms["vm"].node != "node1")
        await works(lab, "vm")
        await lab.migrate("vm")

        disruptions = await lab.disruptions("vm")
        assert all(0 <= each.length_s < SLACK_S for each in disruptions)
        assert disruptions[-1].at_s == pytest.approx(time.time() - HOUR_S, abs=SLACK_S)
        answers = (await lab._api.get("/vms/vm/why"))["answers"]
        (downtime,) = (answer for answer in answers if answer["about"] == "downtime")
        assert 0 < downtime["seconds"] < SLACK_S
        time_line = dict(sections(lifetime_of(lab)))[f"time line of {lab.name}"]
        assert time_line.index("injected: kill node1") < time_line.index("requested: vm")
