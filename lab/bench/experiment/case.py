"""One case of an experiment or a benchmark."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from coordinator.migration.io.schemas import MigrateBody
from lab.bench.experiment.actions import QUICK_MIGRATION
from lab.bench.experiment.cluster_settings import ClusterSettings
from lab.bench.experiment.conditions import USUAL, Conditions
from protocol.workload import parse_workload


@dataclass(frozen=True)
class Case:
    """A guest and how to migrate it. `options` holds the other fields of the request."""

    name: str
    memory_bytes: int
    workload: str = "idle"
    fill: str = "random"
    policy: str = "2008r2"
    options: Mapping[str, Any] = field(default_factory=dict)
    verify: str = "off"
    link_bytes_per_s: int = 0
    estimate_first: bool = False
    qemu: str = ""
    """The guest that QEMU migrates instead, `minimal` or `linux`."""

    levels: Mapping[str, Any] = field(default_factory=dict)
    """The values of the experiment's factors, as typed."""

    entry: str = ""
    """The name of the case's entry in `cases`, unless that name depends on a factor."""

    conditions: Conditions = field(default=USUAL, repr=False)
    """Not in the repr, whose hash the journals of all releases store."""

    cluster: ClusterSettings | None = field(default=None, repr=False)
    """None if the file has no such setting. Its one VM is then migrated, but not watched."""

    @property
    def settings(self) -> ClusterSettings:
        return self.cluster or ClusterSettings()

    @property
    def serves_clients(self) -> bool:
        return parse_workload(self.workload).name == "service"

    @property
    def volume_bytes(self) -> int:
        """The space that all VMs may take on their volume, with their saved memory."""
        settings = self.settings
        images = settings.checkpoints + (settings.action.operation == QUICK_MIGRATION)
        layers = settings.checkpoints + (settings.disk_kind == "fixed")
        disk_bytes = layers * sum(settings.disk_sizes)
        if settings.disk_kind != "fixed":
            disk_bytes += settings.disks * settings.disk_used_bytes
        return settings.vms * (disk_bytes + images * self.used_bytes)

    @property
    def used_bytes(self) -> int:
        return self.conditions.memory_in_use or self.memory_bytes

    @property
    def changes_links(self) -> bool:
        conditions = self.conditions
        return bool(self.link_bytes_per_s or conditions.link_delay or conditions.link_loss)

    @property
    def request(self) -> MigrateBody:
        return MigrateBody.model_validate_json(json.dumps(self.options))

    @property
    def rate_bytes_per_s(self) -> int:
        """The lower of the rate limit and the link rate; 0 without either."""
        return min(filter(None, (self.request.rate, self.link_bytes_per_s)), default=0)
