"""What `make compose-test` checks of the faults inside guests. It gives this file to pytest."""

import asyncio
import time
from collections.abc import Iterator

import pytest

from hvlab import Lab, NotSeen
from tests.support.container_images import busybox, entry, folder, save_image

TOPOLOGY = """\
name: guests
timing: {delay: 2s, threshold: 10}
networks: {lan: {subnet: 10.78.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
san: {luns: [{name: data1, size: 4GiB, use: volume}]}
vms: {app: {memory: 128MiB, container_image: app.tar, node: node1}}
"""
PORT = 81
NOW = b"#!/busybox sh\necho\necho $EPOCHREALTIME\n"
TOLERANCE_S = 0.1


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    home = tmp_path_factory.mktemp("guests")
    save_image(
        home / "app.tar",
        [[busybox(), folder("www/cgi-bin"), entry("www/cgi-bin/now", NOW, mode=0o755)]],
        Cmd=["/busybox", "httpd", "-f", "-p", str(PORT), "-h", "/www"],
        ExposedPorts={f"{PORT}/tcp": {}},
    )
    (home / "guests.yaml").write_text(TOPOLOGY)
    with Lab(topology=home / "guests.yaml", fabric="compose") as started:
        yield started


async def assert_ahead(lab: Lab, by_s: float) -> None:
    reader, writer = await asyncio.open_connection(*await lab.wait_for_port("app", PORT))
    before_s = time.time()
    writer.write(b"GET /cgi-bin/now HTTP/1.0\r\n\r\n")
    reply = await asyncio.wait_for(reader.read(), 120)
    writer.close()
    guest_s = float(reply.split()[-1])
    assert before_s - TOLERANCE_S <= guest_s - by_s <= time.time() + TOLERANCE_S


async def assert_silent(lab: Lab) -> None:
    with pytest.raises(NotSeen):
        await lab.wait_for_port("app", PORT, within_s=1)


async def test_shifted_clock_migrates_and_is_healed_in_a_pause(lab: Lab) -> None:
    await assert_ahead(lab, 0)

    async with await lab.fault("shift-clock", "app", offset="1h"):
        await lab.migrate("app")
        await assert_ahead(lab, 3600)
        await lab.run("vm", "pause", "app")
        await assert_silent(lab)
    await lab.run("vm", "resume", "app")

    await assert_ahead(lab, 0)


async def test_killed_program_stays_dead_through_a_save(lab: Lab) -> None:
    async with await lab.fault("kill-program", "app"):
        await lab.run("vm", "save", "app")
        await lab.run("vm", "start", "app")
        await assert_silent(lab)

    await assert_ahead(lab, 0)


async def test_frozen_guest_outlasts_a_pause_of_its_node(lab: Lab) -> None:
    node = (await lab.run("vm", "show", "app"))["node"]

    async with await lab.fault("pause-guest", "app"):
        await lab.run("fault", "pause", node)
        await lab.run("fault", "unpause", node)
        await assert_silent(lab)

    await assert_ahead(lab, 0)


@pytest.mark.parametrize("is_first", [True, False])
async def test_reset_ends_the_faults_and_sets_the_clock(lab: Lab, is_first: bool) -> None:
    if is_first:
        await lab.reset_between_tests(real_time=True)

    await assert_ahead(lab, 0)

    await lab.fault("shift-clock", "app", offset="-1h")
    await lab.fault("kill-program", "app")
