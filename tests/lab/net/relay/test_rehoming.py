"""Clients of a VM that moves: whatever breaks, wherever, each byte is heard once, in its turn.

The relay's port and the adapter of a real guest talk over a cable that carries so many bytes and is
then cut. What must come out is written down beside them without any of it.
"""

import itertools
import random
import zlib
from collections.abc import Callable, Iterable, Iterator

import numpy as np
import pytest

from agent.guests.service import ConnectionPages, Service
from agent.network.proxy import ProxiedClients
from agent.network.tcp_state import CONNECTION_SLOTS, ECHO_PORT
from lab.net.relay.ports import Port
from protocol.codec import encode_frame
from protocol.framing import FrameReader
from protocol.messages import Message, TunnelData, TunnelOpen, TunnelResumed
from protocol.names import PAGE_BYTES, Epoch, Workload

TEXTS = (b"one\ntwo\n", b"a longer line\nand half")
ROUNDS_MAX = 400


def right_answers(text: bytes) -> bytes:
    """Return the guest's expected replies to a client that sends `text`."""
    ends = [place + 1 for place, byte in enumerate(text) if byte == ord("\n")]
    answers = (
        b"%d %d %08x\n" % (line, end, zlib.crc32(text[:end])) for line, end in enumerate(ends, 1)
    )
    return b"".join(answers)


class Cable:
    """A tunnel that carries encoded messages both ways and is cut after `left` bytes."""

    def __init__(self, left: int) -> None:
        self.left = left
        self._ends = {"up": FrameReader(), "down": FrameReader()}

    def carry(self, direction: str, messages: Iterable[Message]) -> list[Message]:
        said = b"".join(map(encode_frame, messages))[: max(0, self.left)]
        self.left -= len(said)
        return self._ends[direction].feed(said)


class Vm:
    """A guest, its memory and its current network adapter."""

    def __init__(self) -> None:
        self.memory = np.zeros((1024, PAGE_BYTES // 8), np.uint64)
        self.pages = ConnectionPages(self.memory)
        self.epoch = 0
        self.boot()

    def boot(self) -> None:
        self.adapter = ProxiedClients()
        self.guest = Service(Workload("service"), self.memory, self.adapter)
        self.guest.boot(1)
        self.epoch += 1

    def stand_and_go(self) -> None:
        """Pause and resume the guest from its memory pages alone, as a migration does."""
        self.pages.store(self.adapter.serialize(self.pages.room_bytes))
        self.adapter = ProxiedClients(self.pages.load())
        self.guest = Service(Workload("service"), self.memory, self.adapter)


class Client:
    def __init__(self, port: Port, text: bytes) -> None:
        self.number, self.port = port.add_client(ECHO_PORT), port
        self.end = port.ends[self.number]
        self.text, self.received, self.is_over = text, b"", False

    def talk(self, most: int) -> None:
        said, self.text = self.text[:most], self.text[most:]
        if said:
            self.end.write(said)
        elif not self.text:
            self.end.write_eof()
        while (data := self.end.read(7)) is not None and not self.is_over:
            self.received += data
            if not data:
                self.is_over = True
                self.end.close()
        self.port.mark_pending(self.number)


def talk(
    port: Port, vm: Vm, clients: list[Client], lengths: Iterator[int], cut: Callable[[Vm], None]
) -> int:
    """Until everybody has heard all; `cut` happens to the VM with each end of a cable. How many
    bytes the last cable has carried.
    """
    cable, length = None, 0
    for _ in range(ROUNDS_MAX):
        if cable is None or cable.left <= 0:
            if cable is not None:
                port.unplug()
                cut(vm)
            length = next(lengths)
            cable = Cable(length)
            plug = TunnelOpen("", Epoch(vm.epoch), 2.0, vm.adapter.on_tunnel_open())
            assert not port.rejection_reason(plug, 1.0)
            answer, lost = port.plug(plug)
            assert not lost
            for message in cable.carry("down", [answer]):
                assert isinstance(message, TunnelResumed)
                vm.adapter.on_resumed(message)
        for client in clients:
            client.talk(8)
        for message in cable.carry("down", port.pending_messages()):
            assert isinstance(message, TunnelData)
            vm.adapter.on_segment(message)
        vm.guest.step(100)
        for message in cable.carry("up", vm.adapter.outgoing()):
            assert isinstance(message, TunnelData)
            port.on_message(message)
        if all(client.is_over for client in clients) and not port.ends:
            return length - cable.left
    raise AssertionError(f"they never came to an end: {[client.received for client in clients]}")


def check(cut: Callable[[Vm], None], lengths: Iterator[int]) -> int:
    port, vm = Port(), Vm()
    clients = [Client(port, text) for text in TEXTS]
    used = talk(port, vm, clients, lengths, cut)
    assert [client.received for client in clients] == list(map(right_answers, TEXTS))
    return used


def only_the_cable(vm: Vm) -> None:
    """Lose only the tunnel: the guest keeps running and replying."""
    vm.guest.step(100)


@pytest.mark.parametrize("cut", [Vm.stand_and_go, only_the_cable])
def test_tunnel_cut_after_any_byte_loses_and_duplicates_nothing(cut: Callable[[Vm], None]) -> None:
    whole = check(cut, itertools.repeat(1 << 20))
    for length in range(1, whole + 1):
        check(cut, itertools.chain([length], itertools.repeat(1 << 20)))


@pytest.mark.parametrize("seed", range(50))
def test_repeated_tunnel_cuts_still_deliver_everything(seed: int) -> None:
    chance = random.Random(seed)
    lengths = iter(lambda: chance.randint(60, 300), None)
    check(lambda vm: chance.choice((Vm.stand_and_go, only_the_cable))(vm), lengths)


def plugged(port: Port, vm: Vm) -> tuple[int, ...]:
    """Attach the VM to the port, and return the clients whose connections are lost."""
    answer, lost = port.plug(TunnelOpen("", Epoch(vm.epoch), 2.0, vm.adapter.on_tunnel_open()))
    vm.adapter.on_resumed(answer)
    return lost


def exchange(port: Port, vm: Vm) -> None:
    for message in tuple(port.pending_messages()):
        vm.adapter.on_segment(message)
    vm.guest.step(100)
    for message in tuple(vm.adapter.outgoing()):
        port.on_message(message)


def test_reboot_drops_established_clients_and_serves_new_ones() -> None:
    port, vm = Port(), Vm()
    plugged(port, vm)
    old = Client(port, b"one\n")
    old.talk(9)
    exchange(port, vm)
    old.talk(9)
    assert old.received == right_answers(b"one\n")
    port.unplug()
    new = Client(port, b"two\n")
    new.talk(9)
    vm.boot()
    assert plugged(port, vm) == (old.number,)
    exchange(port, vm)
    new.talk(9)
    assert new.received == right_answers(b"two\n")


def test_client_that_disconnects_during_migration_is_cleaned_up() -> None:
    port, vm = Port(), Vm()
    plugged(port, vm)
    client = Client(port, b"one\n")
    client.talk(9)
    exchange(port, vm)
    port.unplug()
    client.end.close()
    port.mark_pending(client.number)
    vm.stand_and_go()
    assert plugged(port, vm) == ()
    for _ in range(3):
        exchange(port, vm)
    assert not port.ends
    assert not vm.adapter.on_tunnel_open()


def test_clients_beyond_the_connection_limit_are_dropped_and_others_served() -> None:
    port, vm = Port(), Vm()
    clients = []
    while not port.is_full:
        clients.append(Client(port, b"one\n"))
        clients[-1].talk(9)
    plugged(port, vm)
    while not all(client.received or client.is_over for client in clients):
        exchange(port, vm)
        for client in clients:
            client.talk(9)
    answered = [client for client in clients if client.received]
    assert len(answered) == CONNECTION_SLOTS < len(clients)
    assert {client.received for client in answered} == {right_answers(b"one\n")}


def test_adapter_with_stale_epoch_or_expired_lease_is_rejected() -> None:
    port = Port()
    port.plug(TunnelOpen("", Epoch(5), 10.0, ()))
    assert "epoch 5" in port.rejection_reason(TunnelOpen("", Epoch(4), 10.0, ()), 1.0)
    assert "lease has expired" in port.rejection_reason(TunnelOpen("", Epoch(6), 1.0, ()), 1.0)
    assert not port.rejection_reason(TunnelOpen("", Epoch(5), 10.0, ()), 1.0)
    assert not port.rejection_reason(
        TunnelOpen("", Epoch(4), 20.0, ()), 10.0
    )  # nobody is there any more


def test_port_lease_expires_unless_renewed() -> None:
    port = Port()
    port.plug(TunnelOpen("", Epoch(1), 10.0, ()))
    assert port.has_valid_lease(9.0)
    assert not port.has_valid_lease(10.0)
    port.renew(12.0)
    assert port.has_valid_lease(10.0)


def test_client_that_received_data_is_dropped_if_new_adapter_does_not_know_it() -> None:
    port = Port()
    port.plug(TunnelOpen("", Epoch(1), 10.0, ()))
    client = port.add_client(ECHO_PORT)
    port.on_message(TunnelData(client, 0, 0, b"welcome"))
    assert port.ends[client].read(99) == b"welcome"
    port.unplug()
    assert port.plug(TunnelOpen("", Epoch(2), 10.0, ()))[1] == (client,)
