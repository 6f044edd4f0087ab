"""A link to the owner returns to the better network."""

import asyncio

from agent.storage.csv.failback import ANSWERS_MIN, STABLE_S, Failback
from protocol.disks import VolumeMode
from tests.agent.storage.shaped_san import MIB, in_virtual_time, shaped_cluster
from tests.agent.storage.volume_cluster import CSV, OTHER, VM, VOLUME
from tests.support.virtual_time import advance

DATA = memoryview(b"x" * 4096)


@in_virtual_time
async def test_redirected_io_returns_and_no_request_is_sent_twice(tmp_path):
    async with shaped_cluster(tmp_path, round_trip_s=0.07) as cluster:
        a, b = cluster.nodes.values()
        cluster.mode = VolumeMode.REDIRECTED
        cluster.place()
        await b.volumes.make_vhd(VOLUME, "/disk.vhd", MIB)
        disk = await b.volumes.open_vhd(VOLUME, "/disk.vhd", VM, 1)
        link = b.disks.client_driver(VOLUME)._link
        a.server.stop_listening_on(a.addresses[CSV])
        await disk.write(0, [DATA])
        await advance(30)
        assert link.address[1] == a.addresses[OTHER]
        sent_before = a.lun.bytes["out"]
        reports_before = len(b.sent)

        async def write(number):
            await advance(number * 0.02)
            await disk.write(0, [DATA])

        await a.server.listen([a.addresses[CSV]], a.server.port)
        await asyncio.gather(*map(write, range(250)))

        assert link.address[1] == a.addresses[CSV]
        assert a.lun.bytes["out"] - sent_before == 250 * len(DATA)
        assert b.sent[reports_before:] == []


@in_virtual_time
async def test_owner_is_not_lost_while_it_finishes_the_last_connection_s_requests(tmp_path):
    async with shaped_cluster(tmp_path, round_trip_s=8) as cluster:
        a, b = cluster.nodes.values()
        creating = asyncio.create_task(b.volumes.create_file(VOLUME, "/file", 0))
        await advance(1)
        reports_before = len(b.sent)

        a.server.stop_listening_on(a.addresses[CSV])
        await creating

        assert b.sent[reports_before:] == []


@in_virtual_time
async def test_refusal_does_not_send_a_client_to_the_next_network(tmp_path):
    async with shaped_cluster(tmp_path) as cluster:
        a, b = cluster.nodes.values()
        refusals = [None]
        a.server.find = lambda disk: refusals.pop() if refusals else a.disks.owner_driver(disk)

        await cluster.move(a)
        await b.volumes.entries(VOLUME, "/")

        assert not refusals
        assert b.disks.client_driver(VOLUME).network == CSV


def answers_needed(failback):
    return next(count for count in range(1, 100) if failback.on_probe(0))


def test_missed_probe_starts_the_count_again():
    failback = Failback()
    for network in (0, 0, None, None, None):
        assert not failback.on_probe(network)

    assert answers_needed(failback) == ANSWERS_MIN


def test_network_that_fails_soon_after_a_return_must_answer_for_longer():
    failback = Failback()
    failback.on_returned(0.0)
    failback.on_failed(4.0)
    assert answers_needed(failback) == 2 * ANSWERS_MIN

    failback.on_returned(20.0)
    failback.on_failed(21.0 + STABLE_S)
    assert answers_needed(failback) == ANSWERS_MIN
