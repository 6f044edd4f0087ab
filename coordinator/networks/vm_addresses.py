"""Allocates IP addresses to VMs that serve clients: service workloads and Linux guests."""

from collections.abc import Iterator
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network

from coordinator.config import Network
from coordinator.networks.networks import current_networks
from coordinator.requests import Declined
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.names import VmSpec
from protocol.units import exact_size
from protocol.workload import SERVICE_BYTES_MIN

CLIENT_ROLE = 3
NEEDS_ADDRESS = "The service workload needs its own address for clients"


def client_network(state: CoreState) -> Network | None:
    """Return the network for VM addresses: the first with the client role."""
    return next(
        (network for network in current_networks(state) if network.role == CLIENT_ROLE), None
    )


def with_address(state: CoreState, spec: VmSpec) -> VmSpec | Declined:
    """Return `spec` with a permanent address if its guest serves clients, or a refusal.

    The highest free address is used, because nodes are numbered from the bottom.
    """
    if spec.guest is not None:
        return _with_linux_address(state, spec)
    if spec.workload.name != "service":
        return spec
    if not spec.switch and spec.adapters is None:
        message = f"{NEEDS_ADDRESS}, on a virtual switch: specify one with --switch."
        return Declined(ErrorCode.NO_ADDRESS, message, is_lab_limit=True, other_status=422)
    if spec.memory_bytes < SERVICE_BYTES_MIN:
        message = f"The service workload needs a VM of at least {exact_size(SERVICE_BYTES_MIN)}."
        return Declined(ErrorCode.BAD_MEMORY, message, is_lab_limit=True)
    network = client_network(state)
    if network is None:
        message = (
            f"{NEEDS_ADDRESS}, but no network allows clients: give one the role ClusterAndClient."
        )
        return Declined(ErrorCode.NO_ADDRESS, message, is_lab_limit=True)
    subnet, taken = IPv4Network(network.vms or network.subnet), _node_addresses(state, network)
    if not network.vms and any(address not in subnet for address in taken):
        message = (
            f"{NEEDS_ADDRESS}, but this lab has no relay to forward their traffic: give its nodes "
            "`switches` in the topology so that hvlab up starts one, or start the lab with "
            "--fabric netns."
        )
        return Declined(ErrorCode.NO_ADDRESS, message, is_lab_limit=True)
    return _with_free_address(state, spec, network, subnet)


def with_current_address(state: CoreState, spec: VmSpec) -> VmSpec:
    """Return `spec` with a new address, if its own is from a loopback subnet that the lab has left.

    A lab that was copied or resumed may have other addresses, and another lab those that it had.
    """
    if not spec.address or not (address := IPv4Address(spec.address)).is_loopback:
        return spec
    for network in current_networks(state):
        subnets = filter(None, (network.subnet, network.vms, network.linux_vms))
        if any(address in IPv4Network(subnet) for subnet in subnets):
            return spec
    renewed = with_address(state, spec)
    return spec if isinstance(renewed, Declined) or not renewed.address else renewed


def _with_linux_address(state: CoreState, spec: VmSpec) -> VmSpec | Declined:
    """Give a Linux VM an address, if a VM switch serves a client network. It runs without, too."""
    for network in current_networks(state):
        if network.role == CLIENT_ROLE and network.linux_vms:
            return _with_free_address(state, spec, network, IPv4Network(network.linux_vms))
    return replace(spec, address="")


def _with_free_address(
    state: CoreState, spec: VmSpec, network: Network, subnet: IPv4Network
) -> VmSpec | Declined:
    reserved = {*map(str, _node_addresses(state, network)), *state.neighbours.addresses}
    of_vms = state.cache.vm_index.by_address.keys()
    free = next(
        (
            candidate
            for candidate in _descending(subnet)
            if candidate not in of_vms and candidate not in reserved
        ),
        None,
    )
    if free is None:
        message = (
            f"Every address of {network.name} ({subnet}) is in use: delete a VM that has one. "
            "With --keep-disks, its disks stay."
        )
        return Declined(ErrorCode.NO_ADDRESS, message, is_lab_limit=True)
    return replace(spec, address=free)


def _descending(subnet: IPv4Network) -> Iterator[str]:
    """Yield the subnet's host addresses from the highest, without the cost of `IPv4Address`."""
    for number in range(int(subnet.broadcast_address) - 1, int(subnet.network_address), -1):
        yield f"{number >> 24}.{number >> 16 & 255}.{number >> 8 & 255}.{number & 255}"


def _node_addresses(state: CoreState, network: Network) -> set[IPv4Address]:
    """Return the nodes' addresses on the network."""
    return {
        IPv4Address(address)
        for node in state.cache.nodes
        if (agent := state.agents.by_node(node)) is not None
        for name, address in agent.hello.endpoint.addresses
        if name == network.name
    }
