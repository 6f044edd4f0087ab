"""Warnings about migration setups that work but are not recommended: shared networks and
encryption.
"""

from collections.abc import Iterator

from coordinator import properties
from coordinator.networks.networks import migration_networks_data
from coordinator.networks.vm_addresses import client_network
from coordinator.txn.state import CoreState


def configuration_warnings(state: CoreState) -> tuple[str, ...]:
    """Return one sentence per warning, with its remedy."""
    return (
        *migration_networks_data(state)["warnings"],
        *_client_network_warnings(state),
        *_encryption_warnings(state),
    )


def _client_network_warnings(state: CoreState) -> Iterator[str]:
    """A network with a default gateway counts as the management network, as in the migration
    order.
    """
    network = client_network(state)
    if network is not None and network.gateway and any(a.hello.switches for a in state.agents):
        yield (
            f"Clients reach VMs over network {network.name}, which has a default gateway and "
            "serves management: give them a dedicated network (ClusterAndClient, no gateway)."
        )


def _encryption_warnings(state: CoreState) -> Iterator[str]:
    if properties.number(state.cache, "MigrationEncryption"):
        yield (
            "Live migrations are encrypted, which makes them take up to three times as long: on "
            "a private network, set MigrationEncryption to 0."
        )
