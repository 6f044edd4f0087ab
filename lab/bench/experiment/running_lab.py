"""A testbed in a user's running lab. It adds VMs of its own, and removes them again."""

import secrets
from dataclasses import dataclass, field

from cli.io.client import Client
from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.saved import changed_facts
from lab.bench.experiment.testbed import Place, Testbed
from lab.common.errors import LabError
from lab.deploy.cluster import Cluster
from lab.process.interrupts import uninterrupted
from protocol.advice import advise
from protocol.units import exact_size

SETTINGS = {
    "/nodes": ("migration_performance", "migration_slots", "migration_rate_bytes_per_s"),
    "/networks": ("role", "metric", "migration_rate_bytes_per_s"),
    "/volumes": ("redirected",),
}
"""With the cluster's properties, what decides a lab's results and can be changed while it runs."""


async def read_settings(url: str) -> dict[str, object]:
    api = Client(url)
    properties = await api.get("/cluster/properties")
    settings = {row["name"]: row["value"] for row in properties if row["writable"]}
    for route, keys in SETTINGS.items():
        for row in await api.get(route):
            settings |= {f"{key} of {row['name']}": row[key] for key in keys}
    return settings


async def require_same_settings(url: str, before: dict[str, object]) -> None:
    if changes := changed_facts(before, await read_settings(url), "absent"):
        raise LabError(
            f"the lab was changed during the experiment ({'; '.join(changes)}), so the last run "
            "is discarded: repeat the command, and leave the lab as it is meanwhile"
        )


@dataclass(kw_only=True)
class RunningLab(Testbed):
    """`topology` and `folder` are not used. `memory_bytes` is the size of the largest VM."""

    cluster: Cluster
    memory_bytes: int
    vm: str = field(default_factory=lambda: f"experiment-{secrets.token_hex(4)}")
    is_own: bool = False

    @property
    def nodes(self) -> tuple[str, ...]:
        return self.place.source, self.place.target

    async def start(self) -> Cluster:
        """Choose two nodes with room, so that no VM of the user's has to give way."""
        if self._cluster is None:
            nodes = tuple(
                node["name"]
                for node in await self.cluster.api.nodes()
                if node["state"] == "Up" and node["memory_free_bytes"] >= self.memory_bytes
            )[:2]
            if len(nodes) < 2:
                raise Unsupported(
                    f"the lab needs two nodes that are Up and have {exact_size(self.memory_bytes)} "
                    "free: see hvlab node list, or use less memory"
                )
            self.place = Place(source=nodes[0], target=nodes[1])
            self._cluster = self.cluster
        return self.cluster

    async def stop(self) -> None:
        try:
            with uninterrupted():
                await self.abandon()
        except LabError as error:
            commands = (advise(words, vm) for vm in self.vms for words in ("vm stop", "vm delete"))
            raise LabError(
                f"the experiment's VMs may still be in the lab ({error}): run {'; '.join(commands)}"
            ) from error
        finally:
            self._guest = None
            self.vms = []
