"""The `hosts` section of a topology: which machine runs which program, and at which addresses."""

import itertools
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Annotated

from pydantic import BeforeValidator, Field

from lab.topology.marked_yaml import KeyPath, did_you_mean
from lab.topology.networks import Address
from lab.topology.parts import Part
from lab.topology.san import SAN
from protocol.naming import name_key

if TYPE_CHECKING:
    from lab.topology.topology import Topology

Problem = tuple[KeyPath, str]

ADMIN = "admin"
"""The folder that `hvlab hosts init` writes beside those of the hosts."""


def _as_list(value: object) -> object:
    return [part.strip() for part in value.split(",")] if isinstance(value, str) else value


class Host(Part):
    """A machine."""

    addresses: Annotated[tuple[Address, ...], BeforeValidator(_as_list)] = Field(
        description="Its IPv4 address on each of its networks. The API uses the first, and "
        "etcd also those on cluster networks."
    )
    runs: Annotated[tuple[str, ...], BeforeValidator(_as_list)] = Field(
        description="Its programs: a node, a coordinator, san, and one of the etcd members e1, e2 "
        "and e3."
    )


def host_of(topology: "Topology", program: str) -> str | None:
    return next((name for name, host in topology.hosts.items() if program in host.runs), None)


def addresses_of(topology: "Topology", host: str) -> dict[str, str]:
    """Return the host's address on each network that it has one on."""
    return {
        name: str(address)
        for name, network in topology.networks.items()
        for address in topology.hosts[host].addresses
        if address in network.subnet
    }


def networks_needed(topology: "Topology") -> dict[str, tuple[str, ...]]:
    """Return the networks of each node and coordinator, and of the SAN."""
    return {
        **{node: topology.networks_of(node) for node in topology.nodes},
        **{
            coordinator: topology.networks_of_coordinator(coordinator)
            for coordinator in topology.all_coordinators
        },
        **({} if topology.san is None else {SAN: topology.networks_of_san}),
    }


def check_hosts(topology: "Topology", etcd_members: Sequence[str]) -> Iterator[Problem]:
    if not topology.hosts:
        return
    members = etcd_members if topology.store == "etcd" else ()
    for problems in (
        itertools.chain(_check_names(topology), _check_addresses(topology)),
        _check_programs(topology, members),
        _check_placement(topology, members),
    ):
        if first := next(problems, None):
            yield first
            yield from problems
            return


def _check_names(topology: "Topology") -> Iterator[Problem]:
    taken = {ADMIN}
    for name in topology.hosts:
        if name_key(name) in taken:
            yield ("hosts", name), f"the host name {name!r} is reserved or taken: choose another"
        taken.add(name_key(name))


def _check_addresses(topology: "Topology") -> Iterator[Problem]:
    owners: dict[object, str] = {}
    for name, host in topology.hosts.items():
        place = ("hosts", name, "addresses")
        if not host.addresses:
            yield place, f"host {name!r} has no address: list one for each of its networks"
        for address in host.addresses:
            if address in owners:
                yield place, f"{address} is already an address of host {owners[address]!r}"
            owners[address] = name
        for network, settings in topology.networks.items():
            if sum(address in settings.subnet for address in host.addresses) > 1:
                yield place, f"host {name!r} has several addresses on {network!r}: keep one"


def _check_programs(topology: "Topology", members: Sequence[str]) -> Iterator[Problem]:
    needed = networks_needed(topology)
    kinds = {
        "node": topology.nodes,
        "coordinator": topology.all_coordinators,
        "etcd member": members,
    }
    placed: dict[str, str] = {}
    for name, host in topology.hosts.items():
        place = ("hosts", name, "runs")
        if not host.runs:
            yield place, f"host {name!r} runs nothing: list its programs, or remove it"
        for program in host.runs:
            if program not in needed and program not in members:
                hint = did_you_mean(program, [*needed, *members])
                yield place, f"host {name!r} runs the unknown program {program!r}: {hint}"
            elif program in placed:
                yield place, f"{program!r} already runs on host {placed[program]!r}: remove one"
            placed[program] = name
            for network in needed.get(program, ()):
                if network not in addresses_of(topology, name):
                    yield (
                        ("hosts", name, "addresses"),
                        f"{program!r} is on network {network!r}, but host {name!r} has no address "
                        f"in {topology.networks[network].subnet}: add one, or list the networks "
                        f"of {program!r}",
                    )
        for kind, group in kinds.items():
            if sum(program in group for program in set(host.runs)) > 1:
                yield place, f"host {name!r} runs several {kind}s, which need the same ports"


def _check_placement(topology: "Topology", members: Sequence[str]) -> Iterator[Problem]:
    missing = [
        network for network in networks_needed(topology) if host_of(topology, network) is None
    ]
    absent = [member for member in members if host_of(topology, member) is None]
    if len(absent) < len(members):  # with none, the cluster uses an etcd that already exists
        missing += absent
    if missing:
        yield ("hosts",), f"no host runs {', '.join(missing)}: add each to the runs of a host"
