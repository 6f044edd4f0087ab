"""The TCP ports of a Linux guest, and the ports at which its clients reach them."""

import enum
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address

SERVICES = {"ssh": 22, "http": 80, "redis": 6379}
"""The built-in guest's servers."""

SERVICE_WORKLOAD_PORTS = {"echo": 7, "http": 80, "redis": 6379}
"""The servers of a synthetic guest with the workload `service`."""

PORTS_MAX = 64
_SPARE_PORTS = range(20000, 30000)
_STANDBY_PORTS = range(30000, 32768)
"""Both are below the ports that Linux gives to outgoing connections."""


class Holder(enum.Enum):
    """Who listens on a port of a VM's address in 127/8."""

    NOBODY = enum.auto()
    VM = enum.auto()
    HOST = enum.auto()
    """A server of the machine, which listens on all addresses."""


FindHolder = Callable[[str, int], Holder]


@dataclass(frozen=True, slots=True)
class Forward:
    """Where ports are forwarded, as on the loopback fabric, `client` leads to the port `guest`."""

    guest: int
    client: int


def client_port(port: int) -> int:
    """Return the usual port on which clients reach a VM's `port` on the loopback fabric.

    Ports below 1024 are remapped because binding them needs privileges.
    """
    return port if port >= 1024 else 8000 + port


def parse_ports(value: object) -> tuple[int, ...]:
    """Read one port or a list of them, each a number or NUMBER/tcp. Raises ValueError."""
    ports = []
    for given in value if isinstance(value, list | tuple) else [value]:
        digits = str(given).strip().lower().removesuffix("/tcp")
        if not (digits.isdecimal() and len(digits) <= 5 and 0 < int(digits) <= 0xFFFF):
            raise ValueError(
                f"invalid port {given!r}: expected only the guest's TCP port, from 1 to 65535"
            )
        ports.append(int(digits))
    if len(set(ports)) > PORTS_MAX:
        raise ValueError(f"a VM has at most {PORTS_MAX} ports: name those that it needs")
    return tuple(dict.fromkeys(ports))


def all_forwards(declared: Iterable[Forward], *, has_program: bool) -> dict[str, Forward]:
    """Return a guest's ports by name: the built-in servers, and the declared ports by number."""
    forwards = {str(forward.guest): forward for forward in declared}
    built_in = {
        name: Forward(port, client_port(port))
        for name, port in SERVICES.items()
        if str(port) not in forwards and (name == "ssh" or not has_program)
    }
    return built_in | forwards


BUILT_IN_FORWARDS = tuple(all_forwards((), has_program=False).values())
SERVICE_WORKLOAD_FORWARDS = {
    name: Forward(port, client_port(port)) for name, port in SERVICE_WORKLOAD_PORTS.items()
}


def assign_forwards(
    ports: Iterable[int], is_free: Callable[[int], bool], *, has_program: bool
) -> tuple[Forward, ...]:
    """Give each port its usual client port, or a spare one if the VM or the host has that."""
    usual = [Forward(port, client_port(port)) for port in ports]
    everything = all_forwards(usual, has_program=has_program).values()
    taken = {forward.client for forward in everything if forward not in usual}
    assigned = []
    for forward in usual:
        candidates = (forward.client, *_SPARE_PORTS)
        client = next(port for port in candidates if port not in taken and is_free(port))
        taken.add(client)
        assigned.append(Forward(forward.guest, client))
    return tuple(assigned)


def avoid_host_ports(
    address: str, forwards: Iterable[Forward], find_holder: FindHolder
) -> tuple[Forward, ...]:
    """Return the forwards in order, with a standby port for each one that the host has now.

    The host may start a server at any time after the VM's creation. So whoever opens the ports and
    whoever reports them both call this. A standby port stays in use while the VM holds it, also if
    the host's server has ended.
    """
    forwards = tuple(forwards)
    stored = sorted(forward.client for forward in forwards)
    placed = []
    for forward in forwards:
        # No two forwards share a candidate, so each choice is independent of the others.
        candidates = _STANDBY_PORTS[stored.index(forward.client) :: len(stored)]
        holders = ((port, find_holder(address, port)) for port in candidates if port not in stored)
        standby, holder = next(
            (pair for pair in holders if pair[1] is not Holder.HOST), (forward.client, Holder.HOST)
        )
        is_moved = holder is Holder.VM or find_holder(address, forward.client) is Holder.HOST
        placed.append(Forward(forward.guest, standby) if is_moved else forward)
    return tuple(placed)


def endpoints(address: str, forwards: Mapping[str, Forward]) -> dict[str, str]:
    """Return the ADDRESS:PORT at which clients reach each port of the VM at `address`."""
    is_forwarded = IPv4Address(address).is_loopback
    return {
        name: f"{address}:{forward.client if is_forwarded else forward.guest}"
        for name, forward in forwards.items()
    }


def by_guest_port(named: Mapping[str, str]) -> dict[int, int]:
    """Return the clients' port for each port of the guest, from the result of `endpoints`."""
    numbers = SERVICES | SERVICE_WORKLOAD_PORTS
    return {
        numbers.get(name) or int(name): int(endpoint.rpartition(":")[2])
        for name, endpoint in named.items()
    }
