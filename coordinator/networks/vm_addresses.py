"""Which address a VM has where clients find it, and why it can have none."""

from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network

from coordinator.config import Network
from coordinator.networks.networks import networks_of
from coordinator.requests import Declined
from coordinator.txn.state import Scene
from protocol.names import VmSpec
from protocol.units import exact_size
from protocol.workload import SERVICE_BYTES_MIN

FOR_CLIENTS = 3
ANSWERS = "Workload service answers clients at an address of the VM's own"


def network_of_clients(scene: Scene) -> Network | None:
    """Where VMs have their addresses: the first network for clients."""
    return next((one for one in networks_of(scene) if one.role == FOR_CLIENTS), None)


def with_address(scene: Scene, spec: VmSpec) -> VmSpec | Declined:
    """The specification with an address for good, if its guest answers clients.

    It is the highest that is free on its network, since hosts count from the other end.
    """
    if spec.workload.name != "service":
        return spec
    if not spec.switch:
        sentence = f"{ANSWERS}, on a virtual switch: name one with --switch."
        return Declined(422, "no-address", sentence)
    if spec.memory_bytes < SERVICE_BYTES_MIN:
        sentence = f"Workload service needs a VM of at least {exact_size(SERVICE_BYTES_MIN)}."
        return Declined(422, "bad-memory", sentence)
    network = network_of_clients(scene)
    if network is None:
        sentence = f"{ANSWERS}, and no network here is for clients (ClusterAndClient): make one so."
        return Declined(409, "no-address", sentence)
    subnet, taken = IPv4Network(network.vms or network.subnet), _taken(scene, network)
    if not network.vms and any(address not in subnet for address in taken):
        sentence = (
            f"{ANSWERS}, and this lab has no relay that could take them to it: give its nodes "
            "`switches` in the topology, and hvlab up starts one; or start it with --fabric netns."
        )
        return Declined(409, "no-address", sentence)
    taken |= {IPv4Address(vm.spec.address) for vm in scene.book.vms.values() if vm.spec.address}
    taken |= {IPv4Address(address) for address in scene.neighbours.addresses}
    last = int(subnet.broadcast_address) - 1
    numbers = range(last, int(subnet.network_address), -1)
    free = next((one for one in map(IPv4Address, numbers) if one not in taken), None)
    if free is None:
        sentence = f"Every address of {network.name} ({subnet}) is taken: delete a VM that has one."
        return Declined(409, "no-address", sentence)
    return replace(spec, address=str(free))


def _taken(scene: Scene, network: Network) -> set[IPv4Address]:
    """What nodes have on that network."""
    return {
        IPv4Address(address)
        for node in scene.book.nodes
        if (agent := scene.agents.at(node)) is not None
        for name, address in agent.hello.endpoint.addresses
        if name == network.name
    }
