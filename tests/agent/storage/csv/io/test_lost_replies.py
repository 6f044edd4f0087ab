"""An open whose reply is lost with its connection leaves no grant behind."""

import asyncio

import pytest

from protocol.messages import OpenFile
from protocol.vm_files import VhdPath
from tests.agent.storage.shaped_san import MIB, in_virtual_time, shaped_cluster
from tests.agent.storage.volume_cluster import CSV, OTHER, VM, VOLUME
from tests.support.virtual_time import advance


def cut_before_reply(owner, client, networks):
    """Cut the networks once the owner has opened a file for writing. Return its file system."""
    driver = owner.disks.owner_driver(client.disks.client_driver(VOLUME)._link._hello.disk)
    serve = driver.serve

    async def serve_and_cut(incarnation, request, payload):
        reply = await serve(incarnation, request, payload)
        if isinstance(request, OpenFile) and request.is_writable:
            driver.serve = serve
            for network in networks:
                owner.server.stop_listening_on(owner.addresses[network])
        return reply

    driver.serve = serve_and_cut
    return driver.service.mount.filesystem


@pytest.mark.parametrize("networks", [[CSV], [CSV, OTHER]], ids=["one-network", "all-networks"])
@in_virtual_time
async def test_guest_gets_the_layer_of_its_checkpoint(networks, tmp_path):
    async with shaped_cluster(tmp_path) as cluster:
        a, b = cluster.nodes.values()
        await b.volumes.make_vhd(VOLUME, "/disk.vhd", MIB)
        disk = await b.volumes.open_vhd(VOLUME, "/disk.vhd", VM, 1)
        filesystem = cut_before_reply(a, b, networks)

        adding = asyncio.create_task(disk.add_layer(VhdPath(VOLUME, "/layer.avhd")))
        await advance(10)
        await a.server.listen([a.addresses[CSV]], a.server.port)
        await adding
        await disk.close()
        await advance(1)

        assert filesystem.metadata.grants == {}


@in_virtual_time
async def test_open_that_is_given_up_while_the_owner_is_unreachable(tmp_path):
    async with shaped_cluster(tmp_path) as cluster:
        a, b = cluster.nodes.values()
        await b.volumes.create_file(VOLUME, "/file", MIB)
        filesystem = cut_before_reply(a, b, [CSV, OTHER])

        with pytest.raises(TimeoutError):
            await asyncio.wait_for(b.volumes.open_file(VOLUME, "/file", VM, 1, writable=True), 10)
        await a.server.listen([a.addresses[CSV]], a.server.port)
        await b.volumes.remove_file(VOLUME, "/file")

        assert filesystem.metadata.grants == {}
