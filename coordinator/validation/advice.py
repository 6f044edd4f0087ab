"""What works, and is still not what is advised where VMs migrate: shared networks, encryption."""

from collections.abc import Iterator

from coordinator import properties
from coordinator.networks.networks import migration_networks_data
from coordinator.networks.vm_addresses import network_of_clients
from coordinator.txn.state import CoreState


def advised_against(state: CoreState) -> tuple[str, ...]:
    """A sentence for each, with the way out of it."""
    return (*migration_networks_data(state)["warnings"], *_of_clients(state), *_of_pages(state))


def _of_clients(state: CoreState) -> Iterator[str]:
    """Who has a default gateway serves management, as for the order of live migration."""
    network = network_of_clients(state)
    if network is not None and network.gateway and any(a.hello.switches for a in state.agents):
        yield (
            f"Clients reach VMs over network {network.name}, which has a default gateway and serves"
            " management: put a network of their own before it (ClusterAndClient, no gateway)."
        )


def _of_pages(state: CoreState) -> Iterator[str]:
    if properties.number(state.cache, "MigrationEncryption"):
        yield (
            "Live migrations are encrypted, which takes up to three times as long: on a private"
            " network set MigrationEncryption to 0."
        )
