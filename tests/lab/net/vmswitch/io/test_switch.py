"""A real switch with real worker links. The tests take QEMU's end of each link."""

import asyncio
import contextlib
import select
import socket
import time
from dataclasses import dataclass
from functools import partial
from ipaddress import IPv4Address

import pytest

from agent.network.io.proxy_adapter import TunnelConfig
from agent.network.io.switch_link import (
    GuestIdentity,
    SwitchLink,
    connect_console,
    connect_tunnel,
)
from lab.net.clients.serial_console import SerialConsole
from lab.net.fabric.cuts import Cut
from lab.net.fabric.switch_config import GuestNetwork, socket_path
from lab.net.netns.records import write_cuts
from lab.net.vmswitch.control import read_hits, reload_cuts
from lab.net.vmswitch.forwarding import BROADCAST, IPV4
from lab.net.vmswitch.io.program import VmSwitch
from protocol.io.clock import boottime
from protocol.vm_settings.adapters import Vlan
from protocol.vm_switch import PLAIN_PLUG, Attach, Plug, encode, mac_address
from tests.support.other_user import ask, needs_other_user, other_users_socket

SUBNET, WEB, CLIENT, THIRD = "10.0.1.0/24", "10.0.1.254", "10.0.1.253", "10.0.1.252"


@dataclass
class Lease:
    epoch: int
    left_s: float = 600.0

    def has_lease(self):
        return self.left_s > 0

    def lease_left_s(self):
        return self.left_s


class Rig:
    def __init__(self, folder, port):
        self.folder, self.links = folder, []
        self.tunnel = TunnelConfig(SUBNET, "127.0.0.1", "127.0.0.1", port)

    def adapter(self, address, lease, plug=PLAIN_PLUG):
        connect = partial(connect_tunnel, self.tunnel)
        return self._link(socket.SOCK_DGRAM, address, lease, connect, plug)

    def serial(self, lease):
        connect = partial(connect_console, socket_path(self.folder))
        return self._link(socket.SOCK_STREAM, WEB, lease, connect)

    def _link(self, kind, address, lease, connect, plug=PLAIN_PLUG):
        guest = GuestIdentity(address, "vm", f"node{lease.epoch}", lease.epoch == 1, plug)
        self.links.append(SwitchLink(kind, guest, lease, connect))
        return self.links[-1]

    async def until(self, condition):
        """Run the workers' loops and the switch until `condition()` is true."""
        deadline = time.monotonic() + 60
        while not (result := condition()):
            assert time.monotonic() < deadline
            for link in self.links:
                poll = select.poll()
                for fd, events in link.watched().items():
                    poll.register(fd, events)
                link.service(dict(poll.poll(1)))
            await asyncio.sleep(0)
        return result

    async def run(self, link):
        link.resume()
        await self.until(lambda: link.is_attached)
        return link

    async def receive(self, link):
        await self.until(lambda: has_input(link))
        return link.qemu_end.recv(65536)


def has_input(link):
    return bool(select.select([link.qemu_end], [], [], 0)[0])


def frame(source, destination, text):
    header = bytes(16) + IPv4Address(destination).packed
    return mac_address(destination) + mac_address(source) + IPV4 + header + text


@pytest.fixture
async def rig(tmp_path):
    network = GuestNetwork(
        name="lan", subnet=SUBNET, address="10.0.1.5", behind="127.0.0.1", port=0
    )
    switch = VmSwitch([network], lambda: "", tmp_path)
    rig = Rig(tmp_path, *await switch.open(tmp_path))
    yield rig
    for link in rig.links:
        link.close()
    await switch.close()


async def test_frames_cross_a_migration_once_and_in_order(rig):
    client = await rig.run(rig.adapter(CLIENT, Lease(1)))
    source, target = await rig.run(rig.adapter(WEB, Lease(1))), rig.adapter(WEB, Lease(2))
    frames = [frame(CLIENT, WEB, b"%d" % number) for number in range(4)]
    client.qemu_end.send(frames[0])
    assert await rig.receive(source) == frames[0]
    client.qemu_end.send(frames[1])
    await rig.until(lambda: has_input(source))
    source.quiesce()
    assert not has_input(source)
    client.qemu_end.send(frames[2])
    source.qemu_end.send(last_words := frame(WEB, CLIENT, b"sent just before the pause"))
    source.detach()
    assert await rig.receive(client) == last_words
    client.qemu_end.send(frames[3])
    target.resume()
    assert [await rig.receive(target) for _ in range(3)] == frames[1:]
    assert not has_input(source)


async def test_frames_wait_in_the_worker_while_it_has_no_lease(rig):
    client, third = [await rig.run(rig.adapter(address, Lease(1))) for address in (CLIENT, THIRD)]
    web = await rig.run(rig.adapter(WEB, lease := Lease(1)))
    lease.left_s = 0.0  # the switch still believes in the lease
    web.qemu_end.send(late := frame(WEB, CLIENT, b"late"))
    for _ in range(3):
        third.qemu_end.send(marker := frame(THIRD, CLIENT, b"marker"))
        assert await rig.receive(client) == marker
    lease.left_s = 600.0
    assert await rig.receive(client) == late


async def test_stale_copy_is_cut_off_and_not_admitted_again(rig, caplog):
    client = await rig.run(rig.adapter(CLIENT, Lease(1)))
    stale = await rig.run(rig.adapter(WEB, Lease(1)))
    current = await rig.run(rig.adapter(WEB, Lease(2)))
    stale.qemu_end.send(frame(WEB, CLIENT, b"stale"))
    await rig.until(lambda: "stale epoch 1" in caplog.text)
    current.qemu_end.send(wanted := frame(WEB, CLIENT, b"current"))
    assert await rig.receive(client) == wanted
    assert not has_input(client)


async def test_address_outside_the_subnet_is_rejected(rig, caplog):
    (link := rig.adapter("10.9.9.9", Lease(1))).resume()
    await rig.until(lambda: "10.9.9.9" in caplog.text)
    assert not link.is_attached


async def test_terminal_gets_scrollback_and_follows_the_guest(rig):
    source, target = rig.serial(Lease(1)), rig.serial(Lease(2))
    source.qemu_end.send(b"booted ")
    await rig.run(source)
    output, nodes = bytearray(), []
    console = SerialConsole(rig.folder, WEB)
    console.send(b"unread ")
    following = asyncio.create_task(console.follow(output.extend, nodes.append))
    try:
        await rig.until(lambda: output == b"booted " and has_input(source))
        source.quiesce()
        source.detach()
        await rig.until(lambda: nodes[-1] == "")
        console.send(b"typed in the pause")
        await rig.run(target)
        typed = b""
        while not typed.endswith(b"pause"):
            typed += await rig.receive(target)
        target.qemu_end.send(b"moved")
        await rig.until(lambda: output.endswith(b"moved"))
    finally:
        following.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await following
    assert (typed, output) == (b"unread typed in the pause", b"booted moved")
    assert nodes == ["node1", "", "node2"]


@needs_other_user
async def test_other_user_cannot_attach_an_adapter(rig):
    address = ("127.0.0.1", rig.tunnel.port)
    attach = encode(Attach(WEB, "vm", "node1", 1, boottime() + 600, True))
    assert await asyncio.to_thread(ask, other_users_socket(), address, attach) == b""
    assert await asyncio.to_thread(ask, socket.socket(), address, attach) == attach


async def plugged_pair(rig, vlan, other):
    ends = (CLIENT, vlan), (WEB, other)
    return [await rig.run(rig.adapter(address, Lease(1), plug)) for address, plug in ends]


async def replug(rig, link, plug):
    """Forward what the guest has sent, then wait until the switch has the new settings."""
    link.service(dict.fromkeys(link.watched(), select.POLLIN))
    await rig.until(lambda: link.replug(plug))


@pytest.mark.parametrize(
    "apart",
    [Plug(vlan=Vlan("Access", 20)), Plug(segment="node/a/lab"), Plug(is_connected=False)],
    ids=["vlan", "segment", "disconnected"],
)
@pytest.mark.parametrize("side", [0, 1], ids=["sender", "receiver"])
async def test_frames_do_not_pass_until_the_adapters_are_plugged_alike(rig, apart, side):
    links = sender, receiver = await plugged_pair(rig, Plug(), Plug())
    await replug(rig, links[side], apart)

    sender.qemu_end.send(frame(CLIENT, WEB, b"dropped"))
    sender.qemu_end.send(BROADCAST + frame(CLIENT, WEB, b"dropped")[6:])
    await replug(rig, sender, Plug(may_spoof=True))
    receiver.service(dict.fromkeys(receiver.watched(), select.POLLIN))
    await replug(rig, receiver, Plug())
    sender.qemu_end.send(passed := frame(CLIENT, WEB, b"passed"))

    assert await rig.receive(receiver) == passed


async def test_second_adapters_on_one_vlan_exchange_any_frame(rig):
    plugs = [Plug(1, f"00155D00000{n}", vlan=Vlan("Access", 20)) for n in (1, 2)]
    sender, receiver = await plugged_pair(rig, *plugs)

    sender.qemu_end.send(ipv6 := bytes.fromhex("00155D000002 00155D000001 86DD"))

    assert await rig.receive(receiver) == ipv6


async def test_foreign_mac_address_needs_spoofing(rig):
    sender, receiver = await plugged_pair(rig, Plug(), Plug(may_spoof=True))
    sender.qemu_end.send(frame("10.0.1.99", "10.0.1.98", b"dropped"))

    await replug(rig, sender, Plug(may_spoof=True))
    sender.qemu_end.send(passed := frame("10.0.1.99", "10.0.1.98", b"passed"))

    assert await rig.receive(receiver) == passed


async def test_cut_between_nodes_meets_a_guest_that_migrates_behind_it(rig):
    cut = Cut(host="node1", network="lan", peer="node2")
    write_cuts(rig.folder, (cut,))
    await asyncio.to_thread(reload_cuts, rig.folder)
    client = await rig.run(rig.adapter(CLIENT, Lease(1)))
    third = await rig.run(rig.adapter(THIRD, Lease(3)))
    source = await rig.run(rig.adapter(WEB, Lease(1)))
    client.qemu_end.send(before := frame(CLIENT, WEB, b"on one node"))
    assert await rig.receive(source) == before

    source.detach()
    target = await rig.run(rig.adapter(WEB, Lease(2)))
    client.qemu_end.send(frame(CLIENT, WEB, b"across the cut"))
    client.qemu_end.send(frame(CLIENT, THIRD, b"follows it"))
    await rig.receive(third)
    third.qemu_end.send(marker := frame(THIRD, WEB, b"marker"))

    assert await rig.receive(target) == marker
    assert await asyncio.to_thread(read_hits, rig.folder) == {cut}
