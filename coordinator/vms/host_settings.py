"""Plans that store a node's Hyper-V settings, and log a setting that a client had to ignore."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from coordinator import preconditions, properties, unemulated
from coordinator.eventlog.entries import LogEntry
from coordinator.networks import host_networks
from coordinator.requests import Declined, Request
from coordinator.store.cache import StoreCache
from coordinator.store.rows import NodeRow, node_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.error_codes import ErrorCode
from protocol.event_ids import EventId
from protocol.names import NodeName
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.setting import Value
from protocol.windows.personalities import Feature


def effective_settings(cache: StoreCache, node: NodeRow) -> dict[str, Value | None]:
    """Return a node's settings, with the cluster's value where it has none of its own."""
    is_compressed = properties.value(cache, "MigrationCompression") != "off"
    inherited: dict[str, Value] = {
        "migrations_max": properties.number(cache, "MigrationsPerNode"),
        "migration_performance": "Compression" if is_compressed else "TCPIP",
    }
    return node.host_settings | inherited | dict(node.settings)


@dataclass(frozen=True, slots=True)
class SetHostSettings(Request):
    node: NodeName
    changes: Mapping[str, Value] = field(hash=False)


class SetHostSettingsPlan(Operation[SetHostSettings]):
    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        node = core_state.cache.nodes.get(self.body.node)
        if node is None:
            return preconditions.unknown_node(core_state, self.body.node)
        stored = dict(node.settings)
        if refusal := unemulated.check_values(HOST_SETTINGS, self.body.changes, stored):
            return refusal
        values = {**stored, **self.body.changes}
        if values.get("migrations_max", 1) != 1 and (
            refusal := preconditions.require_feature(core_state, Feature.CONCURRENT_MIGRATIONS)
        ):
            return refusal
        try:
            listed = host_networks.normalize(core_state, str(values.get("migration_networks", "")))
        except ValueError as error:
            return Declined(ErrorCode.BAD_REQUEST, str(error))
        values["migration_networks"] = listed
        changed = sorted(
            (name, value)
            for name, value in values.items()
            if name not in HOST_SETTINGS or value != HOST_SETTINGS[name].default
        )
        row = replace(node, settings=tuple(changed))
        return WriteSet(puts=((node_key(row.name), row.data()),))

    def answer(self, state: CoreState) -> dict[str, object]:
        node = state.cache.nodes[self.body.node]
        return {"node": node.name, **effective_settings(state.cache, node)}


@dataclass(frozen=True, slots=True)
class ReportIgnored(Request):
    text: str
    node: NodeName | None = None


class ReportIgnoredPlan(Operation[ReportIgnored]):
    """Log the warning of a cmdlet, because clients such as Ansible drop warnings."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        node = self.body.node if self.body.node in core_state.cache.nodes else None
        return WriteSet(
            log_entries=(LogEntry(EventId.SETTING_IGNORED, "warning", self.body.text, node),)
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"text": self.body.text}
