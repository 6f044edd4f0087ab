"""The route table, from which the server and the OpenAPI document are built."""

from coordinator.io.api.core_client import ASK_S, Asker
from coordinator.io.api.event_stream import Feed
from coordinator.io.api.handlers.cluster import ClusterOperations, cluster_routes
from coordinator.io.api.handlers.forecast import ForecastOperations, forecast_routes
from coordinator.io.api.handlers.groups import GroupOperations, group_routes
from coordinator.io.api.handlers.installations import InstallationOperations, installation_routes
from coordinator.io.api.handlers.log import LogOperations, log_routes
from coordinator.io.api.handlers.migrations import MigrationOperations, migration_routes
from coordinator.io.api.handlers.multicluster import ClustersOperations, House, clusters_routes
from coordinator.io.api.handlers.storage import StorageOperations, storage_routes
from coordinator.io.api.handlers.transfers import TransferOperations, transfer_routes
from coordinator.io.api.handlers.validation import ValidationOperations, validation_routes
from coordinator.io.api.handlers.vms import VmOperations, vm_routes
from coordinator.io.api.handlers.why import WhyOperations, why_routes
from coordinator.io.api.route import Route
from coordinator.io.driver import Occupant
from protocol.names import Timing


class Operations:
    """The handlers of all routes for one cluster."""

    def __init__(
        self,
        driver: Occupant,
        feed: Feed,
        timing: Timing,
        ask_s: float = ASK_S,
        house: House | None = None,
    ) -> None:
        asker = Asker(driver, ask_s)
        self.vms = VmOperations(asker)
        self.migrations = MigrationOperations(asker)
        self.log = LogOperations(feed)
        self.cluster = ClusterOperations(asker, timing)
        self.clusters = ClustersOperations(self.cluster, house)
        self.installations = InstallationOperations(asker)
        self.groups = GroupOperations(asker)
        self.storage = StorageOperations(asker)
        self.forecasts = ForecastOperations(asker)
        self.transfers = TransferOperations(asker)
        self.validations = ValidationOperations(asker)
        self.why = WhyOperations(asker, feed)


def routes(do: Operations) -> tuple[Route, ...]:
    return (
        *cluster_routes(do.cluster),
        *clusters_routes(do.clusters),
        *installation_routes(do.installations),
        *vm_routes(do.vms),
        *group_routes(do.groups),
        *migration_routes(do.migrations),
        *transfer_routes(do.transfers),
        *forecast_routes(do.forecasts),
        *why_routes(do.why),
        *storage_routes(do.storage),
        *validation_routes(do.validations),
        *log_routes(do.log),
    )
