"""Operator overrides for networks, and the effective roles and metrics that result."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

from coordinator.config import Network
from coordinator.store.serialization import Data, known
from protocol.names import NetworkName

MIGRATION_NETWORKS = "migration-networks"
METRIC_MAX = 0x0FFFFFFF
ROLES = {
    0: "no cluster traffic",
    1: "cluster traffic only",
    3: "cluster and client traffic",
}

AUTOMATIC_FIRST = {False: 1000, True: 10000}
"""The first automatic metric, without and with a default gateway."""

AUTOMATIC_STEP = 100


def network_key(network: NetworkName) -> str:
    return f"network/{network}"


@dataclass(frozen=True, slots=True)
class NetworkRow:
    """Overrides of a network's startup configuration. None leaves a field as configured."""

    name: NetworkName
    role: int | None = None
    metric: int | None = None
    auto_metric: bool | None = None
    migration_rate_bytes_per_s: int = 0
    """Combined limit for one node's migrations on this network. 0 means no limit."""

    def data(self) -> dict[str, Any]:
        return asdict(self)

    @staticmethod
    def read(data: Data) -> "NetworkRow":
        return NetworkRow(**known(NetworkRow, data))


@dataclass(frozen=True, slots=True)
class MigrationNetworksRow:
    """Live migration networks for all VMs. An empty order selects the default order."""

    order: tuple[NetworkName, ...] = ()
    exclude: tuple[NetworkName, ...] = ()

    def data(self) -> dict[str, Any]:
        return {"order": list(self.order), "exclude": list(self.exclude)}

    @staticmethod
    def read(data: Data) -> "MigrationNetworksRow":
        return MigrationNetworksRow(tuple(data["order"]), tuple(data["exclude"]))


def effective(
    networks: Sequence[Network], rows: Mapping[NetworkName, NetworkRow]
) -> tuple[Network, ...]:
    """Return the networks with overrides applied and automatic metrics assigned."""
    return with_automatic_metrics(_with_row(n, rows.get(n.name)) for n in networks)


def _with_row(network: Network, row: NetworkRow | None) -> Network:
    if row is None:
        return network
    return replace(
        network,
        role=network.role if row.role is None else row.role,
        metric=network.metric if row.metric is None else row.metric,
        auto_metric=network.auto_metric if row.auto_metric is None else row.auto_metric,
    )


def with_automatic_metrics(networks: Iterable[Network]) -> tuple[Network, ...]:
    """Assign automatic metrics in configuration order, from 1000, or 10000 with a gateway.

    Networks with a manual metric are skipped, so setting one renumbers those after it.
    """
    following, given = dict(AUTOMATIC_FIRST), []
    for network in networks:
        if network.auto_metric:
            metric = following[network.gateway]
            following[network.gateway] += AUTOMATIC_STEP
            network = replace(network, metric=metric)
        given.append(network)
    return tuple(given)
