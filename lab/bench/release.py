"""Runs a lab with the programs of another commit, so that a benchmark can compare with them."""

import asyncio
import contextlib
import os
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

from cli.io.client import Client
from lab.common.errors import LabError
from lab.deploy.cluster import Cluster
from lab.deploy.supervisor import stop_lab
from lab.process.home import Home
from lab.process.interrupts import uninterrupted
from protocol.io.packages import ROOT

LAB = "bench"
_MAIN = "import sys; from hvlab._root import main; sys.exit(main())"


def export_commit(commit: str, folder: Path) -> None:
    """Write the files of `commit` to `folder`. Raises LabError unless this is a clone with it."""
    folder.mkdir(parents=True)
    try:
        archive = ["git", "-C", str(ROOT), "archive", commit]
        tar = subprocess.run(archive, capture_output=True, check=True).stdout
        subprocess.run(["tar", "-x", "-C", str(folder)], input=tar, check=True)
    except (OSError, subprocess.CalledProcessError):
        raise LabError(f"it needs git, and a clone of hvlab that has commit {commit}") from None


@contextlib.asynccontextmanager
async def cluster_of(source: Path, topology: str, folder: Path) -> AsyncIterator[Cluster]:
    """Start a lab with the `hvlab up` of the checkout `source`, and stop it on exit."""
    await asyncio.to_thread(folder.mkdir, parents=True)
    (folder / "topology.yaml").write_text(f"name: {LAB}\n{topology}")
    home = Home.temporary(folder / "home")
    env = {**os.environ, "PYTHONPATH": str(source), "HVLAB_HOME": str(home.root)}
    argv = [sys.executable, "-P", "-c", _MAIN, "up", str(folder / "topology.yaml")]
    try:
        up = await asyncio.to_thread(subprocess.run, argv, env=env, capture_output=True, text=True)
        if up.returncode:
            message = home.rescue_logs(up.stderr.strip())
            raise LabError(f"the lab of {source} did not start: {message}")
        record = home.lab(LAB)
        yield Cluster(record, Client(record.api, timeout_s=30.0))
    finally:
        with uninterrupted(), contextlib.suppress(LabError):
            await stop_lab(home.lab(LAB))
