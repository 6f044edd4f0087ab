"""Messages and addresses of the VM switch, which connects Linux guests to the lab.

A worker has two links to the switch: TCP for Ethernet frames, and a UNIX socket for the serial
console. Both carry the same messages. A terminal uses the UNIX socket too, and starts with `Watch`.
So does a named client for its frames, and starts with `ClientOf`.
"""

import json
import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from typing import get_args

from protocol.errors import BadFrame
from protocol.guest_ports import BUILT_IN_FORWARDS, Forward
from protocol.records import from_plain, to_plain
from protocol.vm_settings.adapters import NO_VLAN, Vlan

PAYLOAD_BYTES_MAX = 0xFFFF
CONTROL_SOCKET = "vm-switch.control.sock"
"""It is beside the consoles' socket."""

GUEST_REQUESTS = "guest-requests.json"
"""Also beside that socket. See `agent/vm/qemu/requests.py`."""

GUEST_SUBNET = IPv4Network("10.127.0.0/16")
"""The link of the guests, where the addresses of their VMs are in 127/8."""

CLIENT_NAME_SERVER = str(GUEST_SUBNET[1])
"""The switch answers the lookups of named clients at this address, on every fabric."""

_HEADER = struct.Struct(">BH")


@dataclass(frozen=True, slots=True)
class Plug:
    """How an adapter is connected. Only ports of one `segment` exchange frames.

    `index` is its place among the VM's adapters, of which the first has the VM's address. An empty
    `mac` is the one that is derived from that, and an empty `segment` is the client network.
    """

    index: int = 0
    mac: str = ""
    is_connected: bool = True
    segment: str = ""
    vlan: Vlan = NO_VLAN
    may_spoof: bool = False


PLAIN_PLUG = Plug()


@dataclass(frozen=True, slots=True)
class Attach:
    """The guest runs at `epoch`, and may do so until `until_s` (CLOCK_BOOTTIME).

    `is_boot` means that it has just been started, and knows no earlier connection. The switch
    echoes the message if it admits the guest, and closes the link if not.
    """

    address: str
    vm: str
    node: str
    epoch: int
    until_s: float
    is_boot: bool
    plug: Plug = PLAIN_PLUG
    forwards: tuple[Forward, ...] = BUILT_IN_FORWARDS
    identity: str = ""
    """That of `vm_identity`. It is sent only to a switch that has a `CONTROL_SOCKET`."""


@dataclass(frozen=True, slots=True)
class Renew:
    """Extends the lease. `received` counts the `Data` messages read since `Attach`."""

    until_s: float
    received: int


@dataclass(frozen=True, slots=True)
class Detach:
    """The guest is paused. The switch holds all `Data` after the first `received` messages."""

    received: int


@dataclass(frozen=True, slots=True)
class Watch:
    """A terminal asks for the console of the VM at `address`."""

    address: str


@dataclass(frozen=True, slots=True)
class Data:
    """One Ethernet frame, or bytes of the console."""

    payload: bytes


@dataclass(frozen=True, slots=True)
class Unread:
    """A payload that the worker received but its guest did not read. Precedes `Detach`."""

    payload: bytes


@dataclass(frozen=True, slots=True)
class ClientOf:
    """The `Attach` that follows is that of a named client on this network."""

    network: str
    owns_namespace: bool
    """All processes in the sender's network namespace are the client's, and end with it."""


@dataclass(frozen=True, slots=True)
class Guests:
    """Tells a named client the addresses of the VMs, with the ports that only a gateway has."""

    forwarded_ports: tuple[tuple[str, tuple[int, ...]], ...]


SwitchMessage = Data | Unread | Attach | Renew | Detach | Watch | ClientOf | Guests
_KINDS: tuple[type[SwitchMessage], ...] = get_args(SwitchMessage)


def encode(message: SwitchMessage) -> bytes:
    """Return the message as a kind byte, a length and a body."""
    if isinstance(message, Data | Unread):
        body = message.payload
    else:
        body = json.dumps(to_plain(message)).encode()
    return _HEADER.pack(_KINDS.index(type(message)), len(body)) + body


class MessageReader:
    """Splits a byte stream into messages."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, data: bytes) -> Iterator[SwitchMessage]:
        """Yield the messages that are now complete. Raises BadFrame for an invalid one."""
        self._buffer += data
        while len(self._buffer) >= _HEADER.size:
            kind, length = _HEADER.unpack_from(self._buffer)
            end = _HEADER.size + length
            if kind >= len(_KINDS):
                raise BadFrame(f"unknown VM switch message {kind}")
            if len(self._buffer) < end:
                return
            body = bytes(self._buffer[_HEADER.size : end])
            del self._buffer[:end]
            yield _decode(_KINDS[kind], body)


def _decode(kind: type[SwitchMessage], body: bytes) -> SwitchMessage:
    if kind is Data:
        return Data(body)
    if kind is Unread:
        return Unread(body)
    try:
        message: SwitchMessage = from_plain(kind, json.loads(body))
    except (ValueError, RecursionError):
        raise BadFrame(f"invalid {kind.__name__} message for the VM switch") from None
    return message


def guest_address(address: str) -> IPv4Address:
    """Return the address that DHCP leases to the guest of the VM at `address`.

    Not every guest can use an address in 127/8, so on the loopback fabric 127.A.B.C is 10.127.B.C.
    It must not be shown outside the lab, because the machine would route it to its real network.
    """
    outer = IPv4Address(address)
    return IPv4Address(bytes((10, 127)) + outer.packed[2:]) if outer.is_loopback else outer


def shown_addresses(reported: Iterable[str], address: str) -> list[str]:
    """Return the addresses that a guest reports, with the VM's `address` for the leased one."""
    leased = str(guest_address(address)) if address else ""
    return list(dict.fromkeys(address if each == leased else each for each in reported))


def mac_address(address: str) -> bytes:
    """Return the MAC address of the VM at `address`, which is the same on every node."""
    return b"\x52\x56" + guest_address(address).packed


def vm_identity(folder: str, seed: int) -> str:
    """Return what tells a VM from an earlier one at its address. Its VMId has the same parts."""
    return f"{folder}/{seed}"


def host_label(name: str) -> str:
    """Return a VM's name as a valid host name, which DHCP clients insist on."""
    label = "".join(c if c.isascii() and c.isalnum() else "-" for c in name)
    return label[:63].strip("-") or "linux"
