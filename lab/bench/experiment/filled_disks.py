"""Give a case's VMs disks that have data, by importing a file of this machine."""

import asyncio
import random
import tempfile
import time
import uuid
from pathlib import Path

from agent.storage.vhd.footer import build_footer
from lab.bench.experiment.cluster_settings import ClusterSettings
from lab.deploy.cluster import Cluster

CHUNK_BYTES = 1 << 20


def write_filled_vhd(path: Path, size_bytes: int, in_use_bytes: int) -> None:
    """Write a fixed VHD that begins with random data. The rest is a hole."""
    chunk = random.Random(0).randbytes(CHUNK_BYTES)
    with path.open("wb") as file:
        for offset in range(0, in_use_bytes, CHUNK_BYTES):
            file.write(chunk[: in_use_bytes - offset])
        file.seek(size_bytes)
        file.write(build_footer(size_bytes, uuid.uuid4().bytes, time.time()))


async def import_filled_disks(
    cluster: Cluster, settings: ClusterSettings, paths: list[str]
) -> None:
    """Create the disks at `paths`, each a volume and a path on it."""
    with tempfile.TemporaryDirectory(prefix="hvlab-disk-") as folder:
        file = Path(folder, "filled.vhd")
        await asyncio.to_thread(write_filled_vhd, file, settings.disk, settings.disk_used_bytes)
        for path in paths:
            body = {"path": path, "file": str(file), "size": settings.disk}
            await cluster.api.post("/vhds/import", body | {"kind": settings.disk_kind})
