"""A condition that compares steps which are not known is neither true nor false."""

import pytest

from hvlab import Inconclusive, Lab, NotSeen
from tests.cli.fake_api import FakeApi, serving

pytestmark = pytest.mark.live

STATUS = {"cluster": "c", "leader": "c", "quorum": {"has_quorum": True}, "nodes": []}
VM = {"name": "db", "state": "Online", "node": "a", "epoch": 1, "address": "", "reason": ""}


@pytest.fixture
def api():
    with serving(FakeApi()) as fake:
        fake.respond("GET /nodes", (200, []))
        fake.respond("GET /status", (200, STATUS))
        yield fake


def report_steps(api, *counts):
    api.respond("GET /vms", *((200, [{**VM, "steps": count}]) for count in counts))


def has_few_steps(cluster):
    return cluster.vms["db"].steps < 5


async def test_expect_waits_until_they_are_known(api):
    report_steps(api, None, 3)

    async with Lab.connect(api.url) as lab:
        seen = await lab.expect(has_few_steps)

    assert seen.vms["db"].steps == 3


async def test_steps_that_stay_unknown_pass_no_check(api):
    report_steps(api, None)

    async with Lab.connect(api.url) as lab:
        with pytest.raises(NotSeen):
            await lab.expect(has_few_steps, within_s=0)
        with pytest.raises(Inconclusive, match="db"):
            await lab.expect_always(has_few_steps, for_s=0)


async def test_other_type_errors_are_raised_at_once(api):
    report_steps(api, 3)

    async with Lab.connect(api.url) as lab:
        with pytest.raises(TypeError):
            await lab.expect(lambda cluster: cluster.vms["db"].steps < "5")
