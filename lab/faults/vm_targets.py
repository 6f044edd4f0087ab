"""Finds the VMs and named clients that a fault names in place of a host."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from cli.errors import CliError
from lab.common.errors import LabError, UnknownNode
from lab.deploy.settling import api_of
from lab.net.fabric.client_registry import RunningClient, running_clients
from lab.process.home import LabRecord
from lab.topology.constants import SAN
from lab.topology.marked_yaml import did_you_mean
from protocol.advice import advise
from protocol.api.vms import Vm
from protocol.io import timeouts
from protocol.naming import resolve
from protocol.remedies import NEW_LINUX_VM
from protocol.vm_switch import vm_identity

LOOKUP_TIMEOUT_S = 10.0

VM_ALTERNATIVES = {
    "kill": ("fault kill-guest", "a container image", "fault kill-program"),
    "pause": ("vm pause", "a Linux VM", "fault pause-guest"),
}
"""What to use on a VM, in place of these faults of a host: a command, an exception and its own."""


@dataclass(frozen=True, slots=True)
class SwitchTarget:
    """A Linux VM or a named client, as the VM switch knows it."""

    address: str
    identity: str


async def refuse_vm(
    lab: LabRecord, fault: str, target: str, error: type[LabError] = LabError
) -> None:
    """Raise `error` with the remedy, if a VM or a named client has this name."""
    try:
        async with timeouts.timeout(LOOKUP_TIMEOUT_S):
            name = (await api_of(lab).vm(target))["name"]
    except (CliError, TimeoutError):
        refuse_client(lab, fault, target, error)
        return  # the caller refuses it as an unknown host
    usual, exception, special = VM_ALTERNATIVES[fault]
    remedy = f"{advise(usual, name)}, or for {exception} {advise(special, name)}"
    raise error(f"{name} is a VM, and {fault} takes a node, a coordinator or the SAN: use {remedy}")


def refuse_client(
    lab: LabRecord, fault: str, target: str, error: type[LabError] = LabError
) -> None:
    """Raise `error` with the remedy, if a named client has this name."""
    names = [client.name for client in running_clients(lab.state_dir)]
    name = resolve(target, names)
    if name in names:
        raise error(
            f"{name} is a named client, which has only a link, so {fault} does not apply: use a "
            f"link fault, such as {advise('fault isolate', name)}, or run its program in a Linux VM"
        )


async def fetch_switch_targets(lab: LabRecord, names: Sequence[str]) -> dict[str, SwitchTarget]:
    """As `switch_targets`. The coordinator is asked only if a name is not that of a host."""
    hosts = [program.name for program in (*lab.nodes, *lab.coordinators, *lab.stores, *lab.sans)]
    others = [name for name in names if name not in (*hosts, "coordinator", SAN)]
    if not others:
        return {}
    try:
        async with timeouts.timeout(LOOKUP_TIMEOUT_S):
            vms = await api_of(lab).vms()
    except (CliError, TimeoutError) as error:
        raise UnknownNode(
            f"lab {lab.name!r} has no host {others[0]!r}: its hosts are {', '.join(hosts)}. If "
            "that is a VM, try again when the coordinator answers"
        ) from error
    return switch_targets(names, hosts, vms, running_clients(lab.state_dir))


def switch_targets(
    names: Sequence[str],
    hosts: Collection[str],
    vms: Sequence[Vm],
    clients: Sequence[RunningClient] = (),
) -> dict[str, SwitchTarget]:
    """Return by name the clients and the Linux VMs with an address, or none for a fault of hosts.

    A host hides a VM of the same name. Raises LabError for a name that cannot be a target, or that
    both a VM and a client have.
    """
    guests = {vm["name"]: vm["guest"] for vm in vms}
    targets = {
        vm["name"]: SwitchTarget(vm["address"], vm_identity(vm["folder"], vm["seed"]))
        for vm in vms
        if vm["guest"] == "linux" and vm["address"]
    }
    for client in clients:
        if (vm_name := resolve(client.name, guests)) not in guests:
            targets[client.name] = SwitchTarget(client.address, client.identity)
        elif any(resolve(name, guests) == vm_name for name in names if name not in hosts):
            raise LabError(
                f"{vm_name} is both a VM and a named client: end the client, or rename the VM"
            )
    named = [resolve(name, [*guests, *targets]) for name in names if name not in hosts]
    for name in named:
        if name in targets:
            continue
        if guests.get(name) == "linux":
            raise LabError(f"{name} has no address, so it sends no frames: name its node instead")
        if name in guests:
            raise UnknownNode(
                f"{name} has a synthetic guest, and link faults take only Linux VMs: name its "
                "node, or create a Linux VM",
                remedies=(NEW_LINUX_VM,),
            )
        if targets:  # otherwise the fault refuses it as an unknown host
            hint = did_you_mean(name, [*hosts, *targets])
            raise UnknownNode(f"unknown host, Linux VM or running client {name!r}: {hint}")
    if not named or not targets:
        return {}
    if named_hosts := [name for name in names if name in hosts]:
        raise UnknownNode(
            f"{named_hosts[0]} is a host and {named[0]} is not: name only hosts, or only VMs and "
            "clients"
        )
    return targets
