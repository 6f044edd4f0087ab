"""A guest that serves clients while it writes to its memory and its disk."""

import pytest

from hvlab import Lab, Refused
from tests.support.needs import POST_COPY_IF_POSSIBLE

pytestmark = pytest.mark.slow

TOPOLOGY = """
name: lab
timing: {delay: 500ms}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
san: {networks: [lan], luns: [{name: d1, size: 128MiB, use: volume}]}
nodes: {node1: {switches: [x]}, node2: {switches: [x]}}
"""
WORKLOAD = "service+wave:rate=2MiB/s+ledger:rate=50/s"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HVLAB_HOME", str(tmp_path_factory.mktemp("home")))
        with Lab(topology=TOPOLOGY, check=True) as started:
            yield started


async def wait_for_entries(lab):
    before = (await lab.vm("web")).steps
    await lab.expect(lambda now: now.vms["web"].steps > before + 5)


async def test_all_parts_go_on_after_migrations_and_a_saved_state(lab):
    await lab.create_vm("web", "8MiB", workload=WORKLOAD, disks=["1MiB"], switch="x")
    async with lab.clients("web", connections=2) as clients:
        for policy in ("2008r2", POST_COPY_IF_POSSIBLE):
            assert (await lab.migrate("web", policy=policy)).outcome == "completed"
            await wait_for_entries(lab)

    assert clients.errors == ()
    assert 0 < clients.response_p50_s <= clients.response_p99_s

    await lab.run("vm", "save", "web")
    await lab.run("vm", "start", "web")
    async with lab.clients("web") as clients:
        await wait_for_entries(lab)

    assert clients.errors == ()


async def test_option_without_effect_is_refused(lab):
    with pytest.raises(Refused, match=r"service\+uniform:rate=1MiB/s") as refusal:
        await lab.create_vm("plain", workload="service:rate=1MiB/s", switch="x", start=False)

    assert refusal.value.code == "not-emulated"
