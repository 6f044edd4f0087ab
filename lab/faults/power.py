"""Shuts a node down and starts it again, as an operator would with its power button."""

import asyncio
import contextlib
import math
import threading
from collections.abc import Callable
from typing import Any

from cli.errors import CliError, Inconclusive, RequestRefused
from cli.io.client import Client
from cli.paths import path
from cli.results import describe_given_up, loss_error, read_given_up
from cli.session import Data
from lab.common.errors import LabError
from lab.common.polling import Poll, until
from lab.faults.breakpoints import BOOT
from lab.faults.process_ops import operations_for
from lab.process.home import LabRecord
from protocol.advice import advise
from protocol.api.quorum import have_votes_settled
from protocol.error_codes import ErrorCode
from protocol.io.breakpoints import FOLDER, report_hit

SERVICE_STOP_TIMEOUT_S = 300.0
DRAIN_TIMEOUT_S = 1200.0
BOOT_TIMEOUT_S = 120.0
QUORUM_TIMEOUT_S = 30.0
"""How long a restart waits for the quorum that the cluster lost with the node."""

VOTE_CHANGE_TIMEOUT_S = 60.0
"""Three of the longest default leases: a node waits for old grants before it takes a witness."""

POLL_INTERVAL_S = 0.2
OFF_S = 3.0
"""How long a restarting node stays off, so that sessions with it break and scripts see it go."""

SERVICE_DELAY_S = 5.0
"""How long a late cluster service starts after its node, so that a script's next call misses it."""


async def _post_with_settled_votes(cluster: Client, route: str) -> None:
    """Repeat a request that is refused while the votes change, as the new ones may allow it."""
    async for _ in Poll(VOTE_CHANGE_TIMEOUT_S, POLL_INTERVAL_S):
        before = await cluster.get("/quorum")
        try:
            await cluster.post(route)
        except RequestRefused as refusal:
            if refusal.code == ErrorCode.CLUSTER_STOPPED:
                raise  # no node takes the witness of a stopped cluster
            after = await cluster.get("/quorum")
            is_settled = have_votes_settled(before) and have_votes_settled(after)
            if is_settled and after["index"] == before["index"]:
                raise
        else:
            return
    await cluster.post(route)


async def _post_when_idle(cluster: Client, route: str) -> None:
    """Repeat a request while the node is in a migration: to go down then would lose its VMs."""
    async for _ in Poll(DRAIN_TIMEOUT_S, POLL_INTERVAL_S):
        try:
            await _post_with_settled_votes(cluster, route)
        except RequestRefused as refusal:
            if refusal.code != ErrorCode.NODE_BUSY:
                raise
        else:
            return


def _has_unsaved_memory(vm: Data) -> bool:
    """A VM that is pending may be paused for lack of a lease, or may have no node yet."""
    if vm["saved"] or vm["state"] in ("Offline", "Failed"):
        return False
    return vm["state"] != "OnlinePending" or vm.get("uptime_s") is not None


def _waits_for_node(vm: Data) -> bool:
    should_run = vm["clustered"] and vm["wish"] == "on"
    return bool(should_run and vm["state"] == "Offline" and vm["reason"])


class NodePower:
    """The power operations of one node."""

    def __init__(self, record: LabRecord, node: str) -> None:
        self.record, self.node = record, node
        self.lab = Client(
            ",".join(coordinator.api for coordinator in record.coordinators) or record.api
        )
        self.memory_given_up: list[Data] = []
        """After a shutdown: the node's VMs that were neither moved, saved nor shut down."""

        self.left_without_quorum: list[str] = []
        """After a shutdown that the quorum does not survive: the VMs that run on other nodes."""

        self.on_vacated: Callable[[], None] = lambda: None
        """Called in a shutdown once those two are known, before the node's processes end."""

        self._lost_with_quorum: list[str] | None = None
        """Those of `left_without_quorum` that lost their memory, once a restart has shown it."""

        self._stranded: dict[str, str] = {}
        """After a shutdown: why each of the node's groups that should run has no other node."""

        self._is_restart = False
        self._event_before = 0
        self._unanswered = ""
        """Why the cluster could not say what became of the node's VMs, if it could not."""

    def error(self) -> CliError | None:
        """Return the error of a shutdown that has lost memory, or may have."""
        unknown = self._describe_unknown()
        return loss_error(self.memory_given_up) or (Inconclusive(unknown[0]) if unknown else None)

    def _describe_unknown(self) -> list[str]:
        if not self._unanswered:
            return []
        return [
            f"The cluster could not be asked to move or save the VMs of {self.node} "
            f"({self._unanswered}). Any that ran there have lost their memory: once a coordinator "
            "answers, hvlab events names them."
        ]

    def warnings(self) -> list[str]:
        """Return sentences about the VMs that wait, and about memory that is given up."""
        lines = [*describe_given_up(self.memory_given_up), *self._describe_unknown()]
        lines += [f"VM {vm} is left without a node: {why}." for vm, why in self._stranded.items()]
        if self._stranded:
            lines.append(f"{advise('power on', self.node)} brings the node back.")
        if self._lost_with_quorum:
            loss = f"{', '.join(self._lost_with_quorum)} was lost"
        elif self._lost_with_quorum is None and self.left_without_quorum:
            loss = (
                f"{', '.join(self.left_without_quorum)} is lost, unless {self.node} is back within "
                "a resiliency period (from 2016) or a QuorumGraceTime that you have set "
                f"({advise('power on', self.node)})"
            )
        else:
            return lines
        return [
            *lines,
            f"The shutdown of {self.node} ended the quorum, so the memory of {loss}. To keep it, "
            f"run {advise('vm save', 'VM')} (Save-VM) before such a shutdown, or "
            "hvlab cluster stop (Stop-Cluster), which saves the VMs on shared storage.",
        ]

    async def shut_down(self) -> None:
        """Stop the cluster service, which moves the node's groups away, and end its processes.

        If the cluster refuses, as it does to keep its quorum, the node stops its VMs where they
        are, and goes down all the same.
        """
        try:
            if cluster := await self._cluster():
                await self._vacate(cluster)
        except CliError as error:
            self._unanswered = str(error).rstrip(".")
        self.on_vacated()
        await operations_for(self.record)["kill"](self.record, self.node, False)
        await self._start_service()  # it starts with the node, however that is started

    async def start(self) -> None:
        """Start the node, and wait until it answers and, given a quorum, has rejoined."""
        await operations_for(self.record)["restart"](self.record, self.node, False)
        await self._wait_until_back()

    async def restart(self, on_boot: Callable[[], None] | None = None) -> None:
        """With `on_boot`, which is called once the node answers, the service starts late."""
        self._is_restart = True
        had_quorum = await self._has_quorum()
        await self.shut_down()
        await asyncio.sleep(OFF_S)
        if (await self._pass_boot_breakpoint()).get("without_service"):
            await self._start_without_service()
            return
        if on_boot is None:
            await self.start()
        else:
            await self._start_with_late_service(on_boot)
        if had_quorum:
            async for _ in Poll(QUORUM_TIMEOUT_S, POLL_INTERVAL_S):
                if await self._has_quorum():
                    break
            await self._wait_until_back()
        with contextlib.suppress(CliError):
            if self.left_without_quorum and (cluster := await self._cluster()):
                self._lost_with_quorum = await self._find_lost_with_quorum(cluster)

    async def _find_lost_with_quorum(self, cluster: Client) -> list[str] | None:
        """Wait until each VM that was left without quorum runs again, or its loss is logged."""
        stranded = set(self.left_without_quorum)
        async for _ in Poll(QUORUM_TIMEOUT_S, POLL_INTERVAL_S):
            vms = await cluster.vms()
            settled = {vm["name"] for vm in vms if vm["state"] in ("Online", "Offline")}
            logged = await read_given_up(cluster.get, self._event_before, {})
            lost = {row["vm"] for row in logged if row["memory"] == "lost"}
            if stranded <= settled | lost:
                return sorted(stranded & lost)
        return None

    async def _start_with_late_service(self, on_boot: Callable[[], None]) -> None:
        is_held = await self._hold_service()
        try:
            await self._start_without_service()
            on_boot()
            if is_held:
                await asyncio.sleep(SERVICE_DELAY_S)
        finally:
            await self._start_service()
        await self._wait_until_back()

    async def _hold_service(self) -> bool:
        """Keep the node from joining, unless its cluster needs it for a quorum."""
        with contextlib.suppress(CliError):
            if await self._has_quorum() and (cluster := await self._cluster()):
                await cluster.post(path("nodes", self.node, "stop"))
                return True
        return False

    async def _start_without_service(self) -> None:
        await operations_for(self.record)["restart"](self.record, self.node, False)
        await until(f"{self.node} did not start", self._answers, BOOT_TIMEOUT_S, POLL_INTERVAL_S)

    async def _wait_until_back(self) -> None:
        await until(f"{self.node} did not start", self._is_back, BOOT_TIMEOUT_S, POLL_INTERVAL_S)

    async def _has_quorum(self) -> bool:
        with contextlib.suppress(CliError):
            if cluster := await self._cluster():
                return bool((await cluster.get("/cluster"))["has_quorum"])
        return False

    async def _pass_boot_breakpoint(self) -> dict[str, Any]:
        """Wait for as long as the fault `stays-down` holds the node. Return a fault's reply."""
        hit = {"point": BOOT, "node": self.node}
        folder = self.record.state_dir / FOLDER
        # Not asyncio.to_thread, whose thread would keep the process from ending on Ctrl-C.
        replies: list[dict[str, Any]] = []
        threading.Thread(
            target=lambda: replies.append(report_hit(folder, hit, timeout_s=None)), daemon=True
        ).start()
        async for _ in Poll(math.inf, POLL_INTERVAL_S):
            if replies:
                break
        if replies[0].get("unanswered"):
            raise LabError(
                f"{self.node} did not boot: start it with {advise('power on', self.node)}"
            )
        return replies[0]

    async def _cluster(self) -> Client | None:
        for row in await self.lab.get("/clusters"):
            if any(node["name"] == self.node for node in row["nodes"]):
                return self.lab.for_cluster(row["name"])
        return None

    async def _vacate(self, cluster: Client) -> None:
        """Get the VMs off the node, and note those whose memory is not kept."""
        newest = await cluster.get("/log", limit=1)
        self._event_before = newest[-1]["index"] if newest else 0
        own = {vm["name"] for vm in await cluster.vms() if vm["node"] == self.node}
        ends_quorum = False
        try:
            await self._stop_service(cluster)
        except CliError as error:
            code = error.code if isinstance(error, RequestRefused) else None
            ends_quorum = code == ErrorCode.QUORUM_WOULD_BE_LOST
            if ends_quorum or code == ErrorCode.CLUSTER_STOPPED:
                await self._stop_vms(cluster)
        vms = await cluster.get("/vms")
        if not (ends_quorum or self._is_restart):
            waiting = filter(_waits_for_node, vms)
            self._stranded = {vm["name"]: vm["reason"] for vm in waiting if vm["name"] in own}
        for vm in filter(_has_unsaved_memory, vms):
            if vm["node"] == self.node:
                reason = f"The cluster could not stop VM {vm['name']} before {self.node} went down."
                self.memory_given_up.append({"vm": vm["name"], "memory": "lost", "reason": reason})
            elif ends_quorum:
                self.left_without_quorum.append(vm["name"])
        logged = await read_given_up(cluster.get, self._event_before, {"node": self.node})
        named = {row["vm"] for row in self.memory_given_up}
        self.memory_given_up += [row for row in logged if row["vm"] not in named]

    async def _stop_vms(self, cluster: Client) -> None:
        with contextlib.suppress(CliError):  # the quorum is gone
            async for _ in Poll(SERVICE_STOP_TIMEOUT_S, POLL_INTERVAL_S):
                if not (await cluster.post(path("nodes", self.node, "stop-vms")))["remaining"]:
                    break

    async def _stop_service(self, cluster: Client) -> None:
        where = path("nodes", self.node)
        with contextlib.suppress(CliError):  # the node is stopped even if it cannot be drained
            await _post_when_idle(cluster, f"{where}/shut-down")
            async for _ in Poll(DRAIN_TIMEOUT_S, POLL_INTERVAL_S):
                if not (await cluster.node(self.node))["draining"]:
                    break
        try:
            # The drain may be stuck or have been cancelled.
            await _post_when_idle(cluster, f"{where}/stop")
        except RequestRefused:
            if not (await cluster.node(self.node))["stopped"]:
                raise
        async for _ in Poll(SERVICE_STOP_TIMEOUT_S, POLL_INTERVAL_S):
            if (await cluster.node(self.node))["state"] == "Down":
                break

    async def _start_service(self) -> None:
        with contextlib.suppress(CliError):
            if cluster := await self._cluster():
                row = await cluster.node(self.node)
                if row["stopped"]:
                    await cluster.post(path("nodes", self.node, "start"))

    async def _answers(self) -> bool | None:
        with contextlib.suppress(CliError):
            if any(row["node"] == self.node for row in await self.lab.get("/installations")):
                return True
        return None

    async def _is_back(self) -> bool | None:
        with contextlib.suppress(CliError):
            if not await self._answers():
                return None
            cluster = await self._cluster()
            if cluster is None or not (await cluster.get("/cluster"))["has_quorum"]:
                return True
            await self._start_service()
            row = await cluster.node(self.node)
            if row["state"] in ("Up", "Paused") and row["joined"]:
                return True
        return None
