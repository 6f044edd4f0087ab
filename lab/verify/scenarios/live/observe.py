"""Observation of a live lab: its state and its guests.

Guests are found among the host's processes and read from their shared memory, without asking an
agent.
"""

import os
from collections.abc import Callable
from typing import Any

from agent.vm.qemu.integration import LINE_BYTES_MAX, IntegrationMonitor
from cli.errors import Unreachable
from cli.io.client import Client
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.deploy import worker_probe
from lab.deploy.cluster import Cluster
from lab.net.clients.ssh import BOOT_TIMEOUT_S
from lab.process.clock import steady_time
from lab.process.procfs import is_frozen, stat
from lab.verify.scenarios.conditions import Observation
from lab.verify.scenarios.lab_state import LabState, StoredState, group_by_vm
from protocol.api.attempts import Attempt
from protocol.messages.power import GuestHeartbeat

BOOT_POLL_INTERVAL_S = 0.1


class LabObserver:
    """Collects observations of one lab, starting when its cluster has formed."""

    def __init__(self, cluster: Cluster, check: Callable[[], None] = lambda: None) -> None:
        """`check` raises LabError if the record so far shows a VM that ran twice."""
        self.cluster = cluster
        self._check = check
        self._began_steady_s = steady_time()

    # ---- guests

    def sample_guests(self) -> LabState:
        """Return where guests exist and where they run. Raises LabError if a VM runs twice."""
        self._check()
        by_vm = worker_probe.all_workers(self.cluster.lab)
        try:
            alive = [(vm, copy) for vm, copies in by_vm.items() for copy in copies]
            return LabState(
                group_by_vm((vm, copy.node) for vm, copy in alive if is_executing(copy)),
                group_by_vm((vm, copy.node) for vm, copy in alive),
            )
        finally:
            for copies in by_vm.values():
                for probe in copies:
                    probe.close()

    async def wait_for_boots(self) -> None:
        """Wait until each running guest, a built-in Linux, has booted. Raises LabError."""
        async for _ in Poll(BOOT_TIMEOUT_S, BOOT_POLL_INTERVAL_S):
            self.sample_guests()
            booting = []
            for vm, copies in worker_probe.all_workers(self.cluster.lab).items():
                for probe in copies:
                    with probe:
                        booting += [vm] if is_executing(probe) and not _has_booted(probe) else []
            if not booting:
                return
        raise LabError(f"{', '.join(booting)} did not boot within {BOOT_TIMEOUT_S:.0f} s")

    # ---- state reported by the coordinator

    async def fetch_stored_state(self) -> tuple[StoredState | None, str]:
        """Return the stored state and the witness's holder from the API, or `(None, "")` if they
        are unavailable.
        """
        try:
            api = Client(self.cluster.api.url, timeout_s=0.0)
            status, vms = await api.get("/status"), await api.vms()
            attempts, nodes = await api.attempts(), await api.nodes()
            quorum = await api.get("/quorum")
        except Unreachable:
            return None, ""
        view = status["view"]
        if view is None:
            return None, ""  # the coordinator has not loaded its store yet
        rows = StoredState(
            {row["name"]: row["node"] for row in vms},
            tuple(sorted(view["members"])) if view["committed"] else (),
            tuple(sorted(row["name"] for row in nodes)),
            quorum["mode"],
            {row["attempt"]: row["decision"] for row in attempts},
        )
        return rows, (quorum["witness"] or {}).get("holder") or ""

    async def observe(self) -> Observation:
        """Return the current observation, with all events so far."""
        runs, (rows, _) = self.sample_guests().running_on, await self.fetch_stored_state()
        metrics = {"running": float(len(runs))}
        if rows is not None and rows.members:
            metrics["members"] = float(len(rows.members))
        attempts = await self.cluster.api.attempts()
        if attempts:
            metrics |= migration_progress(attempts[0])  # newest first
        outcomes = {attempt["attempt"]: attempt["outcome"] for attempt in attempts}
        live = {attempt["attempt"]: attempt["live"] for attempt in attempts}
        steps = {number: (now["step"],) for number, now in live.items() if now}
        return Observation(metrics, runs, await self._events(), outcomes, steps)

    async def _events(self) -> list[dict[str, Any]]:
        events = await self.cluster.in_own_time(await self.cluster.events())
        return [event for event in events if event["at"] >= self._began_steady_s]


def migration_progress(attempt: Attempt) -> dict[str, float]:
    """Return the current round and the fraction of its pages that were sent.

    The result is empty outside pre-copy.
    """
    live, rounds = attempt["live"], attempt["rounds"]
    if live is None or live["step"] not in ("S5", "S6"):
        return {}
    pages = rounds[-1]["dirty_pages_at_end"] if rounds else live["pages_total"]
    sent = live["pages_sent"] - sum(round_["pages"] for round_ in rounds)
    return {"round": float(len(rounds)), "sent": sent / max(1, pages)}


def is_executing(probe: worker_probe.WorkerProbe) -> bool:
    """Return whether the guest is running and its process is neither stopped nor frozen."""
    now = stat(probe.process.pid)
    is_stopped = now is None or now.state in "Tt" or is_frozen(probe.process.pid)
    return probe.runs and not is_stopped


def _has_booted(probe: worker_probe.WorkerProbe) -> bool:
    """Return whether a Linux guest has written a heartbeat to its memory."""

    def read_line(fd: int) -> bytes:
        try:
            return os.pread(fd, LINE_BYTES_MAX, 0)
        finally:
            os.close(fd)

    line = worker_probe.open_shared(probe.process, "vm-", read_line, os.O_RDONLY) or b""
    return IntegrationMonitor().sample(line, 0.0, 0.0, 0.0).heartbeat is GuestHeartbeat.OK
