"""A Linux VM in a two-node lab, migrated by hvlab."""

from lab.bench.experiment.testbed import (
    MIGRATION_TIMEOUT_S,
    NODES,
    POLL_INTERVAL_S,
    VM,
    blackout_s,
    time_to_resume_s,
)
from lab.deploy.cluster import Cluster
from protocol.guest_ports import SERVICES
from tests.rigs.bench.linux.clients import Endpoint, GuestLost, wait_for_redis
from tests.rigs.bench.linux.results import FORECASTS, Migrated, Variant


class LabGuest:
    def __init__(self, cluster: Cluster, memory_bytes: int) -> None:
        self._cluster = cluster
        self._memory_bytes = memory_bytes
        self._target = NODES[1]
        self.address = ""
        self.redis: Endpoint = ("", 0)

    async def create(self) -> None:
        body = {"name": VM, "guest": "linux", "memory": self._memory_bytes, "node": NODES[0]}
        await self._cluster.api.post("/vms", body)
        row = await self._cluster.wait_online(VM)
        self.address = row["address"]
        self.redis = self.address, SERVICES["redis"]
        await wait_for_redis(self.redis)

    async def forecast(self, variant: Variant) -> None:
        """Have the guest's writes sampled, so that the next migration has a prediction."""
        await self._cluster.api.post(f"/vms/{VM}/estimate", {"to": self._target, **variant.options})

    async def migrate(self, variant: Variant) -> Migrated:
        cluster, body = self._cluster, {"to": self._target, **variant.options}
        attempt = (await cluster.api.post(f"/vms/{VM}/migrate", body))["attempt"]
        record = await cluster.wait_ended(attempt, MIGRATION_TIMEOUT_S, POLL_INTERVAL_S)
        if record["outcome"] != "completed":
            raise GuestLost(f"the migration ended as {record['outcome']}: {record['reason']}")
        self._target = record["source"]
        predicted, prepare_s = record["predicted"], record["steps"]["S5"]  # the memory is populated
        return Migrated(
            total_s=await time_to_resume_s(cluster, record) - prepare_s,
            prepare_s=prepare_s,
            blackout_s=blackout_s(record),
            wire_bytes=record["wire_bytes"],
            blackout_parts=record["blackout"],
            forecast_errors={
                key: predicted[key] / measured - 1
                for key in FORECASTS
                if predicted and (measured := record[key])
            },
        )
