"""One read of everything that a step's result, or the choice of the next step, depends on."""

import asyncio
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Self

from cli.io.client import Client
from cli.paths import path
from protocol.windows.personalities import Feature, Personality
from tests.live.model.lists import NODES, Lists, Row

WITNESS_BYTES = 32 << 20
SPARE_BYTES = 34 << 20
"""The sizes by which the witness's LUN and the spare one are told apart from the volumes."""


def _exported_vms(exports: Path) -> list[str]:
    return sorted(str(folder.relative_to(exports)) for folder in exports.glob("*/*"))


@dataclass(frozen=True)
class Read(Lists):
    """The lists, and further rows by name. No request is repeated."""

    quorum: Row
    networks: dict[str, Row]
    groups: dict[str, Row]
    migration_networks: Row
    checkpoints: dict[str, list[str]]
    """The names of each VM's checkpoints."""

    merging: set[str]
    """The VMs with a deleted checkpoint whose disks have yet to be merged."""

    exports: list[str]
    """The folders of the exported VMs, relative to that of all exports."""

    @classmethod
    async def take(cls, api: Client, exports: Path) -> Self:
        routes = ("/quorum", "/networks", "/groups", "/migration-networks")
        routes += ("/groups/Cluster%20Group",)
        replies = await asyncio.gather(
            Lists.fetch(api), *map(api.get, routes), return_exceptions=True
        )
        for error in (reply for reply in replies if isinstance(reply, BaseException)):
            raise error
        lists, quorum, networks, groups, order, core_group = replies
        trees = [await api.get(path("vms", name, "checkpoints")) for name in lists.vms]
        return cls(
            **{field.name: getattr(lists, field.name) for field in fields(Lists)},
            quorum=Row(**quorum),
            networks={row["name"]: Row(**row) for row in networks},
            groups={row["name"]: Row(**row) for row in (*groups, core_group)},
            migration_networks=Row(**order),
            checkpoints={
                tree["vm"]: [row["name"] for row in tree["checkpoints"]] for tree in trees
            },
            merging={tree["vm"] for tree in trees if tree["merge_pending"] or tree["job"]},
            exports=_exported_vms(exports),
        )

    def vms_in(self, *power_states: str) -> list[str]:
        """Return the VMs, in these power states if given, whose node and volumes are in service."""
        return [
            name
            for name, vm in self.vms.items()
            if self.is_served(vm) and (vm.power_state in power_states or not power_states)
        ]

    def roles_in(self, *power_states: str) -> list[str]:
        return [name for name in self.vms_in(*power_states) if self.vms[name].highly_available]

    def is_served(self, vm: Row) -> bool:
        """Before 2012 a merge begins when its VM stops, and the manual has the VM wait for it."""
        is_merging = vm.name in self.merging and vm.power_state in ("Off", "Saved")
        return super().is_served(vm) and not is_merging

    def is_in_service(self, at: str) -> bool:
        volume = self.volumes.get(at.partition("/")[0])
        return super().is_in_service(at) and (volume is None or volume.state != "offline")

    def usable_volumes(self) -> list[str]:
        return [name for name in self.volumes if self.is_in_service(name)]

    def other_nodes(self, than: str) -> list[str]:
        return [node for node in self.nodes_in("Up") if node != than]

    def members(self) -> list[str]:
        return self.nodes_in("Up", "Paused")

    def leavers(self) -> list[str]:
        """Return the nodes that may leave. A VM whose volume is out of service could not follow."""
        return self.spare_nodes() if self.are_all_served() else []

    def are_all_served(self) -> bool:
        return len(self.vms_in()) == len(self.vms)

    def spare_nodes(self) -> list[str]:
        """Return all nodes if all are in service and vote. Any one of them may then leave."""
        voters = [node for node in self.nodes_in("Up") if self.nodes[node].weight]
        return voters if len(voters) == len(NODES) else []

    def disk_of_size(self, size_bytes: int) -> Row | None:
        return next((disk for disk in self.disks.values() if disk.size_bytes == size_bytes), None)

    def supports(self, feature: Feature) -> bool:
        return Personality(self.quorum.personality).supports(feature)
