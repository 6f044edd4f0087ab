"""Form a cluster from programs that are already running, given their API URL."""

import contextlib
import hashlib
import os
from dataclasses import replace
from functools import partial
from pathlib import Path

from cli.docker_commands import compose_command, compose_project
from cli.errors import CliError, Unreachable
from cli.io.client import Client
from cli.settled import Part
from lab.common.errors import LabError
from lab.common.polling import Poll, until
from lab.containers.edited_topology import WANTED, hold_back
from lab.containers.old_volumes import describe_old_volumes, find_old_volumes
from lab.deploy.applied import Applied, not_applied, read_applied, replace_topology, write_applied
from lab.deploy.applying import Applier
from lab.deploy.cluster_comparison import find_remedy
from lab.deploy.form_vms import Journal
from lab.deploy.program_sources import find_changed_sources
from lab.deploy.provisioning import Note, Provisioner, has_cluster
from lab.deploy.san import lun_ids
from lab.deploy.settling import read_lab_missing, until_settled
from lab.deploy.shared_folder import HOST_VOLUMES, NOT_APPLIED_MARKER
from lab.net.compose.addressing import STATE
from lab.topology.changes import Kind, compare, settings_of
from lab.topology.topology import Topology, load_topology
from protocol.naming import is_file_name

API_TIMEOUT_S = 30.0
START_POLL_INTERVAL_S = 0.25
FIRST_START_TIMEOUT_S = 300.0
OTHER_CALLER_TIMEOUT_S = 120.0
RECOVERY_TIMEOUT_S = 60.0
STARTED, FINISHED = "started", "finished"


class FolderJournal:
    """A journal that has an empty file for each entry."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def __contains__(self, entry: str) -> bool:
        return self._file(entry).exists()

    def add(self, entry: str) -> None:
        self._file(entry).touch()

    def _file(self, entry: str) -> Path:
        name = entry if is_file_name(entry) else hashlib.sha256(entry.encode()).hexdigest()
        return self._folder / name


async def form_at(
    url: str, topology: Topology, note: Note, wait_s: float = 0.0, *, resume: bool = False
) -> bool:
    """Form the cluster and return True, or return False if it already exists.

    `wait_s` is the time allowed for the programs to start. An existing cluster is left unchanged,
    except that with `resume` it gets what it lacks of the topology.
    """
    if wait_s:
        await _until_started(url, topology, wait_s)
    api = Client(url, timeout_s=API_TIMEOUT_S) if wait_s else Client(url)
    provisioner = _provisioner(api, topology, note, set())
    is_new = not await has_cluster(api) and await _create_cluster(provisioner)
    if (is_new or resume) and topology.members:
        await provisioner.provision()
        await until_settled(api, "the cluster was formed", note)
    return is_new


async def form_once(
    url: str, topology: Topology, note: Note, progress: Path, folder: Path | None = None
) -> None:
    """Form the cluster on a lab's first start, and finish a start that was interrupted.

    The existing folder `progress` gets a file for each finished step. None is repeated, so what the
    user has since deleted, be it a VM or the cluster, stays deleted. Then apply the changes of the
    topology, if the lab has a `folder` that records them.
    """
    journal = FolderJournal(progress)
    applied = None if folder is None else read_applied(folder)
    is_held_back = folder is not None and (folder / WANTED).exists()
    if FINISHED in journal and applied is None and not is_held_back:
        if folder is None or not await _has_changed_sources(url, topology):
            return
        applied = Applied(settings_of(topology))
    api = Client(url, timeout_s=API_TIMEOUT_S)
    if FINISHED not in journal and (old := await _old_volumes(api, topology)):
        raise LabError(describe_old_volumes(_project(), topology, old))
    await _until_started(url, topology, FIRST_START_TIMEOUT_S)
    provisioner = _provisioner(api, topology, note, journal)
    if FINISHED not in journal:
        if folder is not None and applied is not None:
            applied = await _after_first_start(provisioner, applied)
            write_applied(folder, applied)
        await _finish_first_start(provisioner)
    if folder is None or (applied is None and not is_held_back):
        return
    await _until_recovered(provisioner)
    if is_held_back:
        provisioner = await _compare_held_back(provisioner, folder)
    applied = read_applied(folder) or Applied(settings_of(provisioner.topology))
    await _apply_changes(provisioner, applied, folder)


async def apply_changed_sources(url: str, topology: Topology, note: Note, folder: Path) -> None:
    """Apply the edits of the VMs' files and images to a lab that has kept running."""
    applied = read_applied(folder)
    if applied is not None or await _has_changed_sources(url, topology):
        provisioner = _provisioner(Client(url, timeout_s=API_TIMEOUT_S), topology, note, set())
        await _apply_changes(provisioner, applied or Applied(settings_of(topology)), folder)
        publish_not_applied(folder)


def publish_not_applied(folder: Path) -> None:
    if not_applied(folder):
        (folder / NOT_APPLIED_MARKER).touch()
    else:
        (folder / NOT_APPLIED_MARKER).unlink(missing_ok=True)


def _project() -> str:
    return compose_project(os.environ) or "hvlab"


def _again() -> str:
    # `restart` would return before the changes are applied.
    return compose_command(_project(), "up", "--wait", "--force-recreate", "console")


async def _old_volumes(api: Client, topology: Topology) -> list[str]:
    if members := find_old_volumes(HOST_VOLUMES, topology.nodes, clusters=()):
        with contextlib.suppress(CliError):  # without the clusters, no volume is known to be old
            clusters = [cluster["id"] for cluster in await api.get("/clusters")]
            return find_old_volumes(HOST_VOLUMES, members, clusters)
    return []


async def _has_changed_sources(url: str, topology: Topology) -> bool:
    with contextlib.suppress(CliError):  # there is no leader, or no cluster
        return bool(await find_changed_sources(Client(url, timeout_s=API_TIMEOUT_S), topology))
    return False


async def _after_first_start(provisioner: Provisioner, applied: Applied) -> Applied | None:
    """Return what the cluster has once a first start is finished with an edited topology."""
    if not await has_cluster(provisioner.api):
        return None
    if "create_vms" not in provisioner.journal:
        existing = {row["name"] for row in await provisioner.api.vms()}
        created = {
            name: vm for name, vm in applied.settings.get("vms", {}).items() if name in existing
        }
        applied.settings["vms"] = settings_of(provisioner.topology).get("vms", {}) | created
    return applied


async def _until_recovered(provisioner: Provisioner) -> None:
    async for _ in Poll(RECOVERY_TIMEOUT_S, START_POLL_INTERVAL_S):
        with contextlib.suppress(CliError):
            missing = await read_lab_missing(provisioner.api)
            awaited = [each.part for each in missing if not each.has_failed]
            if not awaited:
                return
            members = {row["name"] for row in await provisioner.api.nodes()}
            without_container = members - provisioner.topology.nodes.keys()
            if awaited == [Part.MEMBER] * len(without_container):
                return


async def _compare_held_back(provisioner: Provisioner, folder: Path) -> Provisioner:
    """Add the changes that commands have made to the topology, and name a remedy for the others."""
    wanted = load_topology(folder / WANTED)
    remedies = {}
    for change in compare(settings_of(provisioner.topology), settings_of(wanted)):
        if change.kind is Kind.FIXED:
            remedy = await find_remedy(replace(provisioner, topology=wanted), change)
            remedies[change.path] = remedy.describe(_again()) if remedy else None
    topology = hold_back(wanted, folder, remedies)
    replace_topology(folder, topology)
    return replace(provisioner, topology=topology)


async def _apply_changes(provisioner: Provisioner, applied: Applied, folder: Path) -> None:
    topology = provisioner.topology
    unusable = {
        node: f"{describe_old_volumes(_project(), topology, [node])}. Then run {_again()}"
        for node in await _old_volumes(provisioner.api, topology)
    }
    save = partial(write_applied, folder)
    await Applier(provisioner, applied, save, _again(), unusable).apply()


async def _finish_first_start(provisioner: Provisioner) -> None:
    journal = provisioner.journal
    if await has_cluster(provisioner.api):
        is_ours = STARTED in journal
    else:
        journal.add(STARTED)
        is_ours = await _create_cluster(provisioner)
    if is_ours and provisioner.topology.members:
        await provisioner.provision()
    journal.add(FINISHED)


def _provisioner(api: Client, topology: Topology, note: Note, journal: Journal) -> Provisioner:
    luns = lun_ids(topology)
    return Provisioner(api, topology, note, STATE, luns, is_remote=True, journal=journal)


async def _until_started(url: str, topology: Topology, wait_s: float) -> None:
    """Wait until there is a cluster, or all nodes are connected to a leader."""
    problem: Exception = LabError("no coordinator answered")
    async for _ in Poll(wait_s, START_POLL_INTERVAL_S):
        try:
            status = await Client(url, timeout_s=0).get("/status")
        except CliError as exc:
            if not isinstance(exc, Unreachable) and getattr(exc, "status", None) != 503:
                raise
            problem = exc
            continue
        missing = [node for node in topology.nodes if node not in status["available"]]
        if status["cluster"] is not None or not missing:
            return
        problem = LabError(
            f"the leading coordinator has no connection from {', '.join(missing)} after "
            f"{wait_s:g} s: see hvlab status, and the logs on the hosts"
        )
    raise problem


async def _create_cluster(provisioner: Provisioner) -> bool:
    """Create the cluster. If another caller is faster, wait until it is done and return False."""
    api = provisioner.api
    topology = provisioner.topology
    try:
        await provisioner.create_cluster()
    except LabError:
        if not await has_cluster(api):
            raise
    else:
        return True
    volumes = sum(lun.use == "volume" for lun in topology.san.luns) if topology.san else 0

    async def is_done() -> bool | None:
        usable = [row for row in await api.get("/volumes") if row["state"] != "offline"]
        vms = {row["name"] for row in await api.vms()}
        return True if len(usable) >= volumes and vms >= topology.vms.keys() else None

    failure = "another command is forming the cluster, and did not add its volumes and VMs"
    await until(failure, is_done, OTHER_CALLER_TIMEOUT_S, every_s=0.2)
    return False
