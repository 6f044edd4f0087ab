"""The TCP ports of a Linux guest, and the ports at which its clients reach them."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address

SERVICES = {"ssh": 22, "http": 80, "redis": 6379}
"""The built-in guest's servers."""

PORTS_MAX = 64
_SPARE_PORTS = range(20000, 30000)
"""Below the ports that Linux gives to outgoing connections."""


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


def endpoints(address: str, forwards: Mapping[str, Forward]) -> dict[str, str]:
    """Return the ADDRESS:PORT at which clients reach each port of the VM at `address`."""
    is_forwarded = IPv4Address(address).is_loopback
    return {
        name: f"{address}:{forward.client if is_forwarded else forward.guest}"
        for name, forward in forwards.items()
    }


def by_guest_port(named: Mapping[str, str]) -> dict[int, int]:
    """Return the clients' port for each port of the guest, from the result of `endpoints`."""
    return {
        SERVICES.get(name) or int(name): int(endpoint.rpartition(":")[2])
        for name, endpoint in named.items()
    }
