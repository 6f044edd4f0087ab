"""Lets a host that has lost its `state/` return under the names that its programs had."""

from pathlib import Path

from coordinator.store.io.etcd import COORDINATOR_KEYS, INSTANCE_ID
from coordinator.store.io.sqlite import STORE
from lab.common.errors import LabError
from lab.deploy import in_use
from lab.hosts.database import open_etcd
from lab.hosts.etcd_member import EtcdMember
from lab.hosts.folders import write_private
from lab.hosts.manifest import Manifest
from lab.hosts.node_service import NodeService, Report
from lab.hosts.supervisor import check_addresses, locked
from protocol.advice import advise


async def prepare_replacement(manifest: Manifest, folder: Path, report: Report) -> None:
    """Do what the next start of the host needs. Raises LabError or ClusterError."""
    with locked(folder, manifest):
        # This machine has the addresses, and their ports are free, so the old programs are gone.
        check_addresses(manifest)
        _check_san(manifest, folder)
        _check_sqlite(manifest, folder)
        if program := manifest.program("etcd"):
            member = EtcdMember(program, folder)
            if member.has_data:
                report(
                    f"{member.name} has data, and keeps it. If that is damaged, stop the host, "
                    f"move {member.data_dir} away, and run this again"
                )
            else:
                await member.replace()
        await _adopt_coordinator_id(manifest, folder)
        for program in manifest.programs:
            is_blank_san = program.kind == "san" and not any(program.state_dir(folder).iterdir())
            if program.kind == "agent" or is_blank_san:
                in_use.give_up(folder, in_use.parts_of_program(program.options_in(folder)))
        NodeService(manifest, folder, report).request_start()


def _check_san(manifest: Manifest, folder: Path) -> None:
    san = manifest.program("san")
    if san is not None and not (state_dir := san.state_dir(folder)).is_dir():
        raise LabError(
            f"host {manifest.host} runs the SAN, whose LUNs no other host has: mount or restore "
            f"{state_dir} first. To start with blank LUNs, create it as an empty folder"
        )


def _check_sqlite(manifest: Manifest, folder: Path) -> None:
    coordinator = manifest.program("coordinator")
    if coordinator is None or coordinator.values("--etcd", folder):
        return
    if not (coordinator.state_dir(folder) / STORE).exists():
        raise LabError(
            f"host {manifest.host} had the only database: mount its disk, or use "
            f"{advise('hosts restore', folder, 'FILE')}. With an empty one, "
            f"{advise('hosts start', folder)} tries the disk witness's copy"
        )


async def _adopt_coordinator_id(manifest: Manifest, folder: Path) -> None:
    """Copy the id to which etcd has bound the coordinator's name."""
    coordinator = manifest.program("coordinator")
    if coordinator is None or not coordinator.values("--etcd", folder):
        return
    async with open_etcd(manifest, folder) as store:
        claim = await store.get(COORDINATOR_KEYS + coordinator.name)
    if claim.value is not None:
        state_dir = coordinator.state_dir(folder)
        write_private(state_dir / INSTANCE_ID, str(claim.value[INSTANCE_ID]).encode())
