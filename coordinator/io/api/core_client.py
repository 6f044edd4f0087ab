"""The handlers' access to the core: send a request, or read the latest status snapshot."""

import asyncio
from collections.abc import Callable, Iterable
from http import HTTPStatus

from coordinator import error_numbers
from coordinator.drives.probes import RefreshIsos
from coordinator.history.retention import migration_retention
from coordinator.io.api.pacing import Pacer
from coordinator.io.api.remedies import with_feasible_remedies
from coordinator.io.api.route import Reply, error, refusal_reply, to_reply
from coordinator.io.driver import Backend
from coordinator.jobs.disks import DiskJob
from coordinator.membership.pauses import PauseNode
from coordinator.membership.shutdown import STOPPED, RunState
from coordinator.migration.estimates import EstimateDrain, EstimateVm
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Accepted, Declined, Request, Response, Unknown
from coordinator.resources import core_groups
from coordinator.status.lookup import vms_near
from coordinator.status.snapshot import Data, StatusSnapshot
from coordinator.status.vm_table import CLUSTERED
from coordinator.storage.vm import disk_images, move_cleanup
from coordinator.storage.vm.jobs import FillDisk
from coordinator.storage.vm.vhds import RemoveVmDisk
from coordinator.store.group_rows import KINDS
from coordinator.txn.dry_run import DryRun
from coordinator.vms.create_request import CreateVm
from coordinator.vms.drives import SetDrive
from coordinator.vms.group_operations import MoveGroup, StartGroup
from coordinator.vms.lifecycle import DeleteVm, StartVm
from coordinator.vms.reconfigure import MoveStoppedVm
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.io import timeouts
from protocol.names import VmName
from protocol.suggestions import unknown_name_message
from protocol.vm_settings.drives import iso_path_problem

REQUEST_TIMEOUT_S = 60.0
"""How long a request waits for the store and for a view to commit.

After that its outcome is reported as unknown.
"""

EARLIER_WORK_TIMEOUT_S = move_cleanup.REUSE_GRACE_S + 20.0
EARLIER_WORK_POLL_S = 0.1

APPLY_TIMEOUT_S = 10.0
APPLY_POLL_S = 0.01

TIMED_OUT = Unknown(
    "The request timed out and may still take effect. Check the state before you retry."
)


class CoreClient:
    def __init__(self, backend: Backend, timeout_s: float = REQUEST_TIMEOUT_S) -> None:
        self._backend = backend
        self._timeout_s = timeout_s
        self.pacer = Pacer(backend.snapshot)

    @property
    def is_loaded(self) -> bool:
        return self._backend.is_loaded

    @property
    def snapshot(self) -> StatusSnapshot:
        return self._backend.snapshot()

    async def refresh_isos(self, paths: tuple[str, ...]) -> None:
        """Have the nodes look at these ISO files now, in case they have just been copied."""
        if paths:
            await self.ask(RefreshIsos(paths), HTTPStatus.OK)

    def _isos_for(self, request: Request) -> tuple[str, ...]:
        """Return the ISO files that decide where the request can place VMs."""
        match request:
            case PauseNode() | EstimateDrain():
                return tuple(self.snapshot.state.cache.vm_index.by_iso.keys())
            case MigrateVm(vm) | EstimateVm(vm) | MoveGroup(vm) | MoveStoppedVm(vm):
                pass
            case StartVm(vm) | StartGroup(vm):
                pass
            case CreateVm(spec=spec):
                return tuple(iso for iso in spec.isos if not iso_path_problem(iso))
            case _:
                return ()
        row = self.snapshot.state.cache.vms.get(vm)
        return () if row is None else row.spec.isos

    async def ask(self, request: Request, status: int) -> Reply:
        """Send a request, and return the HTTP reply, which has `status` on success."""
        return to_reply(await self.send(request), status)

    async def send(self, request: Request) -> Response:
        await self.refresh_isos(self._isos_for(request))
        if fill := self._fill_before(request):
            response = await self.send(fill)
            if not isinstance(response, Accepted):
                return response
        try:
            if isinstance(request, MigrateVm):  # each of its refusals is recorded as an attempt
                if request.storage:
                    await self._ask_when_free(DryRun(request))
                response = await self._ask_in_time(request)
            else:
                response = await self._ask_when_free(request)
            if isinstance(response, Declined):
                response = await with_feasible_remedies(response, self._ask_in_time)
        except TimeoutError:
            return TIMED_OUT
        if isinstance(response, Declined) and response.code in error_numbers.CODES:
            return error_numbers.as_specified(self.snapshot.state, request, response)
        return response

    async def _ask_when_free(self, request: Request) -> Response:
        """Repeat a request while its refusal names work that it waits for. Clients do not."""
        deadline_s = asyncio.get_running_loop().time() + EARLIER_WORK_TIMEOUT_S
        while True:
            response = await self._ask_in_time(request)
            is_waiting = isinstance(response, Declined) and response.waits_for
            if not is_waiting or asyncio.get_running_loop().time() >= deadline_s:
                return response
            await asyncio.sleep(EARLIER_WORK_POLL_S)

    def _fill_before(self, request: Request) -> FillDisk | None:
        """Return what must come first, if the request may detach a disk that lacks its image."""
        match request:
            case DeleteVm(vm, keep_disks=True) | RemoveVmDisk(vm, number=1, delete_file=False):
                pass
            case SetDrive(vm, slot=slot, path=str()) if slot is not None:
                pass
            case _:
                return None
        row = self.snapshot.state.cache.vms.get(vm)
        return FillDisk(vm) if row and disk_images.pending_step(row.spec) else None

    async def _ask_in_time(self, request: Request) -> Response:
        """Raises TimeoutError, but not while a node fills a disk: the node ends a stalled copy."""
        async with timeouts.timeout(self._timeout_s) as timeout:
            if not _may_fill_disk(request):
                return await self._backend.ask(request)
            extending = asyncio.create_task(self._extend_while_filling(timeout))
            try:
                return await self._backend.ask(request)
            finally:
                extending.cancel()

    async def _extend_while_filling(self, timeout: asyncio.Timeout) -> None:
        while not timeout.expired():
            state = self.snapshot.state
            running = [job for job in state.cache.disk_jobs.values() if DiskJob(job).worker(state)]
            if any(disk_images.reads_image(state, job.steps[0]) for job in running):
                timeout.reschedule(asyncio.get_running_loop().time() + self._timeout_s)
            await asyncio.sleep(self._timeout_s / 4)

    async def wait_until(self, is_applied: Callable[[StatusSnapshot], bool]) -> None:
        """Let the nodes act on a stored change, so that the reply and the next read show it.

        The change stands even if they do not, as during a fault. The reply then shows what is left.
        """
        deadline_s = asyncio.get_running_loop().time() + APPLY_TIMEOUT_S
        while not is_applied(self.snapshot) and asyncio.get_running_loop().time() < deadline_s:  # noqa: ASYNC110 - snapshots have no event
            await asyncio.sleep(APPLY_POLL_S)

    async def dry_run(self, request: Request) -> Reply:
        """Return the refusal that a request would get now, or else an empty object."""
        return await self.ask(DryRun(request), HTTPStatus.OK)

    def check_running(self) -> Reply | None:
        """Return the error that Windows gives a client of a cluster that is not running."""
        snapshot = self.snapshot
        status = snapshot.overview
        if status["cluster"] is None:
            return self.no_cluster()
        if status["state"] != RunState.RUNNING.value:
            return refusal_reply(STOPPED)
        if status["leader"] is None or not status["quorum"]["has_quorum"]:
            return error(ErrorCode.NO_QUORUM, snapshot.waiting or snapshot.quorum["outlook"])
        return None

    def unknown_attempt(self, number: str) -> Reply:
        message = f"There is no migration attempt {number!r}: check the attempt number."
        if not migration_retention(self.snapshot.state.cache).keeps_all:
            message += " Old ones are deleted, as the MigrationRetention properties ask."
        return self.not_found(ErrorCode.UNKNOWN_ATTEMPT, message)

    def unknown_vm(self, name: str) -> Reply:
        return self._unknown(ErrorCode.UNKNOWN_VM, "VM", name, vms_near(self.snapshot, name))

    def unknown_node(self, name: str) -> Reply:
        hint = "specify a node of this cluster"
        message = unknown_name_message("node", name, self.snapshot.node_names, hint)
        return self.not_found(ErrorCode.UNKNOWN_NODE, message, unknown_name=name)

    def unknown_group(self, name: str) -> Reply:
        if name in self.snapshot.state.cache.vms:
            command = advise("vm make-ha", name)
            hint = f"that VM is not clustered; make it highly available with `{command}`"
            return self._unknown(ErrorCode.UNKNOWN_GROUP, "group", name, (), hint)
        core = () if self.snapshot.cluster_name is None else core_groups.NAMES
        known = (*core, *vms_near(self.snapshot, name, CLUSTERED))
        return self._unknown(ErrorCode.UNKNOWN_GROUP, "group", name, known)

    def unknown_resource(self, name: str) -> Reply:
        snapshot = self.snapshot
        ending = name
        for kind in sorted(KINDS.values(), key=len, reverse=True):
            ending = ending.removeprefix(f"{kind} ")
        vms = vms_near(snapshot, ending, CLUSTERED)
        groups = map(snapshot.state.cache.group, map(VmName, vms))
        known = [group.resource_name(part) for group in groups for part in KINDS]
        known += [disk.name for disk in snapshot.state.cache.disks.values()]
        known = [*snapshot.group_status.shared_resources(), *known]
        return self._unknown(ErrorCode.UNKNOWN_RESOURCE, "resource", name, known)

    def unknown_name(
        self,
        code: ErrorCode,
        kind: str,
        name: str,
        rows: Iterable[Data],
        hint: str = "check the name",
    ) -> Reply:
        """Return the error for a name that is not in `rows`, suggesting a similar one if there is
        any.
        """
        return self._unknown(code, kind, name, (row["name"] for row in rows if row["name"]), hint)

    def _unknown(
        self,
        code: ErrorCode,
        kind: str,
        name: str,
        known: Iterable[str],
        hint: str = "check the name",
    ) -> Reply:
        message = unknown_name_message(kind, name, known, hint)
        return self.not_found(code, message)

    def no_cluster(self) -> Reply:
        message = "There is no cluster yet: form one first."
        return self._check_leads() or error(ErrorCode.NO_CLUSTER, message, other_status=404)

    def not_found(self, code: ErrorCode, message: str, *, unknown_name: str | None = None) -> Reply:
        refusal = Declined(code, message, unknown_name=unknown_name)
        return self._check_leads() or refusal_reply(refusal)

    def reported(self, data: object) -> Reply:
        """Answer with what only the nodes' reports tell. Those go to the leader."""
        snapshot = self.snapshot
        if snapshot.state.is_mirror and snapshot.overview["leader"] is not None:
            return error(ErrorCode.NOT_LEADER, snapshot.waiting)
        return Reply(HTTPStatus.OK, data)

    def _check_leads(self) -> Reply | None:
        """Return 503 if this coordinator is not leading: what it lacks may exist all the same."""
        waiting = self.snapshot.waiting
        return error(ErrorCode.NO_QUORUM, waiting) if waiting else None


def _may_fill_disk(request: Request) -> bool:
    if isinstance(request, CreateVm):
        return disk_images.pending_step(request.spec) is not None
    return isinstance(request, FillDisk)


def is_success(reply: Reply) -> bool:
    return reply.status < HTTPStatus.BAD_REQUEST
