"""Validation of nodes before and after cluster formation, on real networks and disks."""

import asyncio
import secrets
from pathlib import Path
from typing import Any

from cli.io.client import Client
from coordinator.validation.storage import LATENCY_WARNING_S
from lab.common.polling import until
from lab.deploy.cluster import ANY_PORT
from lab.deploy.launch import Programs
from lab.deploy.leaders import leading_api
from lab.deploy.provisioning import Provisioner
from lab.deploy.supervisor import start_lab, stop_lab
from lab.process.home import Home
from lab.topology.topology import parse_topology

TOPOLOGY = """
name: {name}
timing: {{delay: 1000ms, threshold: 5}}
networks:
  management: {{subnet: 10.0.1.0/24, gateway: true}}
  csv: {{subnet: 10.0.2.0/24, metric: 900}}
nodes: {{node1: {{memory: 64MiB}}, node2: {{memory: 64MiB}}}}
san:
  luns: [{{name: data1, size: 64MiB, use: disk}}, {{name: data2, size: 64MiB}}]
"""


async def validated(api: Client) -> dict[str, Any]:
    """The result of each test, and the lines of all of them."""
    begun = await api.post("/validations")

    async def look() -> dict[str, Any] | None:
        row: dict[str, Any] = await api.get(f"/validations/{begun['validation']}")
        return None if row["state"] == "Running" else row

    return await until("the validation did not end", look)


def results(row: dict[str, Any], *names: str) -> set[str]:
    return {test["result"] for test in row["tests"] if test["name"] in names}


def lines(row: dict[str, Any], *results: str) -> list[str]:
    return [f["text"] for t in row["tests"] for f in t["lines"] if f["result"] in results]


TRIED = (
    "Validate SCSI-3 Persistent Reservation",
    "Validate Disk Arbitration",
    "Validate Disk Failover",
    "Validate Multiple Arbitration",
)


def assert_latency_is_judged_as_measured(row: dict[str, Any], disks: int) -> None:
    """The latency is that of this machine's disk, so the verdict is held against the figures."""
    (test,) = (test for test in row["tests"] if test["name"] == "Validate Disk Access Latency")
    (table,) = test["tables"]
    assert len(table["rows"]) == 2 * disks
    slowest_ms = max(float(cell) for cells in table["rows"] for cell in cells[2:])
    if test["result"] == "Success":
        assert slowest_ms <= LATENCY_WARNING_S * 1000
    else:
        assert slowest_ms >= LATENCY_WARNING_S * 1000


async def test_nodes_are_validated_before_and_after_they_are_a_cluster(
    home: Home, failure_logs: list[Path]
) -> None:
    topology = parse_topology(TOPOLOGY.format(name=f"lab-{secrets.token_hex(4)}"))
    lab = await start_lab(topology, home, ANY_PORT, Programs())
    try:
        failure_logs.append(lab.state_dir / "logs")
        images = sorted((lab.state_dir).rglob("data*.img"))
        before = [await asyncio.to_thread(image.read_bytes) for image in images]
        api = Client(await leading_api(lab), timeout_s=10.0)

        async def both() -> bool | None:
            status = await api.get("/status")
            return True if len(status["available"]) == 2 else None

        await until("two nodes did not come", both)
        row = await validated(api)
        assert not lines(row, "Failed", "Canceled")
        assert results(row, *TRIED, "Validate Simultaneous Failover") == {"Success"}
        assert_latency_is_judged_as_measured(row, disks=2)
        assert results(row, "Validate Network Communication") == {"Success"}
        after = [await asyncio.to_thread(image.read_bytes) for image in images]
        assert len(images) == 2
        assert before == after, "the disks hold what they held"

        luns = lab.san.ready["luns"]
        provisioner = Provisioner(api, topology, lambda _: None, lab.state_dir, luns)
        await provisioner.form()
        await provisioner.add_disks()
        row = await validated(api)
        assert not lines(row, "Failed", "Canceled")
        assert results(row, *TRIED) == {"Success"}
        assert_latency_is_judged_as_measured(row, disks=1)
        numbers = {disk["id"]: disk["number"] for disk in await api.get("/disks")}
        skipped = f"Disk {numbers[luns['data1']]} was skipped: it is Cluster Disk 1"
        assert any(line.startswith(skipped) for line in lines(row, "Not Applicable"))
    finally:
        await stop_lab(home.lab(topology.name))
