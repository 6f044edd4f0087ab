"""Takes a host's node out of the cluster before the host stops, and back in when it starts.

A node that just disappears takes the witness and its volumes with it, and the other nodes' guests
wait until those have failed over.
"""

import asyncio
import contextlib
import functools
import math
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import Any

from cli.errors import RequestRefused, UsageError
from cli.io.client import Client
from cli.io.http import Http
from cli.paths import path
from lab.common.errors import LabError
from lab.common.polling import Poll, until
from lab.hosts.manifest import CA, NODE_TOKEN, STATE, TOKEN, Manifest
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.io import timeouts
from protocol.io.os_errors import in_words
from protocol.io.text_file import read_text_file
from protocol.io.tls import client_context
from protocol.tokens import parse_token
from protocol.units import MIB

LEADER_TIMEOUT_S = 8.0
"""Enough for a takeover, in case the leader's host was stopped just before."""

MEMBERSHIP_TIMEOUT_S = 60.0
POLL_INTERVAL_S = 0.2
RETRY_INTERVAL_S = 1.0

START = "start"
RESUME = "resume"
NOTHING_TO_UNDO = (ErrorCode.NODE_NOT_STOPPED, ErrorCode.NODE_DOWN, ErrorCode.NODE_NOT_PAUSED)

Report = Callable[[str], None]


class NodeService:
    """A file in `state/` records each request that the next start must undo.

    So a node that an operator has paused or stopped stays that way.
    """

    def __init__(self, manifest: Manifest, folder: Path, report: Report) -> None:
        self._manifest = manifest
        self._folder = folder
        self._report = report
        agent = manifest.program("agent")
        self._node = "" if agent is None else agent.name

    async def leave(self) -> None:
        """Drain and stop the node. Report what prevents that: the host must be able to stop."""
        if self._manifest.program("san") is not None:
            self._report("this host runs the SAN, so all shared disks wait for its return")
        try:
            api = await self._connect()
            await self._warn_of_last_spare(api)
            if cluster := await self._cluster(api):
                await self._drain_and_stop(cluster)
        except (LabError, OSError) as exc:
            if self._node:
                self._report(
                    f"{self._node} stops without having left the cluster, so guests on it and on "
                    f"other nodes may stop: {in_words(exc)}"
                )

    def request_start(self) -> None:
        """Have the next start of the host also start the node's cluster service."""
        if self._node:
            self._pending(START).touch()

    async def rejoin(self) -> None:
        """Undo `leave`, and wait until the node is a member. Raises LabError."""
        if not self._node or not any(self._pending(action).exists() for action in (START, RESUME)):
            return
        cluster = await self._cluster(await self._connect())
        if cluster is not None and (await cluster.get("/cluster"))["state"] != "Running":
            # Starting a node would start the cluster that an operator stopped.
            raise LabError("the cluster is stopped: run hvlab cluster start")
        for action in (RESUME, START):
            await self._undo(cluster, action)
        if cluster is not None:
            await self._until(cluster, "did not become a member", lambda row: row["joined"])

    async def rejoin_eventually(self) -> None:
        while True:
            with contextlib.suppress(LabError):
                await self.rejoin()
                return
            await asyncio.sleep(RETRY_INTERVAL_S)

    async def _drain_and_stop(self, cluster: Client) -> None:
        await self._until_no_migration(cluster)  # a VM that is arriving must be drained too
        row = await cluster.node(self._node)
        if row["state"] == "Down":
            return
        if not row["stopped"]:
            if row["vms"] and row["state"] != "Joining" and not row["draining"]:
                if not row["paused"]:
                    self._pending(RESUME).touch()
                await cluster.post(path("nodes", self._node, "pause"), {"drain": True})
            await self._until_drained(cluster)
            await self._until_no_migration(cluster)
            self.request_start()
            await cluster.post(path("nodes", self._node, "stop"))
        await self._until(cluster, "is not Down", lambda row: row["state"] == "Down")
        await self._undo(cluster, RESUME)

    async def _until_no_migration(self, cluster: Client) -> None:
        """The cluster refuses to stop a node that is part of one."""
        async for _ in Poll(math.inf, POLL_INTERVAL_S):
            status = await cluster.get("/status/summary")
            if not any(
                self._node in (row["source"], row["target"]) for row in status["migrations"]
            ):
                return
            if not status["leader"]:
                await self._connect()  # raises if no leader is left to end it

    async def _until_drained(self, cluster: Client) -> None:
        """There is no timeout: each migration has its own, which depends on its size."""
        async for _ in Poll(math.inf, POLL_INTERVAL_S):
            row = await cluster.node(self._node)
            if row["state"] not in ("Up", "Paused"):
                await self._connect()  # raises if no leader is left to end the drain
            if not row["draining"]:
                break
        if row["running_vms"]:
            names = ", ".join(row["running_vms"])
            self._report(f"these VMs have not migrated, and stop: {names}. {row['drain_reason']}")

    async def _warn_of_last_spare(self, api: Client) -> None:
        status = await api.get("/status/summary")
        here = {program.name for program in self._manifest.programs}
        members = status.get("etcd_members", [])
        for kind, rows, needed in (
            ("coordinators", status.get("coordinators", []), 1),
            ("etcd members", members, len(members) // 2 + 1),
        ):
            failed = ("Down", "Unreachable", "NoLeader")
            working = {row["name"] for row in rows if row["state"] not in failed}
            if working & here and len(working - here) < needed:
                self._report(f"too few {kind} are left without this host, so failover stops")

    async def _undo(self, cluster: Client | None, action: str) -> None:
        if cluster is not None and self._pending(action).exists():
            try:
                await cluster.post(path("nodes", self._node, action))
            except RequestRefused as exc:
                if exc.code not in NOTHING_TO_UNDO:
                    raise
        self._pending(action).unlink(missing_ok=True)

    def _pending(self, action: str) -> Path:
        return self._folder / STATE / f"{action}-node"

    async def _until(self, cluster: Client, failure: str, holds: Callable[[Any], bool]) -> None:
        async def check() -> bool | None:
            return holds(await cluster.node(self._node)) or None

        await until(f"{self._node} {failure}", check, MEMBERSHIP_TIMEOUT_S, POLL_INTERVAL_S)

    async def _cluster(self, api: Client) -> Client | None:
        for row in await api.get("/clusters"):
            if any(node["name"] == self._node for node in row["nodes"]):
                return api.for_cluster(row["name"])
        return None

    async def _connect(self) -> Client:
        """Return a client once a coordinator leads. Raises LabError."""
        if not self._manifest.api:
            command = advise("hosts init", "TOPOLOGY", "FOLDER")
            raise LabError(f"its folder names no API: run {command}, and copy it again")
        api = Client(",".join(self._manifest.api), http=_FolderHttp(self._folder))
        cause = "no coordinator answers"
        with contextlib.suppress(TimeoutError):
            async with timeouts.timeout(LEADER_TIMEOUT_S):
                async for _ in Poll(math.inf, POLL_INTERVAL_S):
                    status = await api.get("/status/summary")
                    if status["leader"]:
                        return api
                    cause = status["waiting"]
        raise LabError(cause)


class _FolderHttp(Http):
    """Takes the CA and the token from the host's folder, and not from the environment."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self._folder = folder

    @functools.cached_property
    def _tls_context(self) -> ssl.SSLContext:
        try:
            return client_context(self._folder / CA)
        except ValueError as exc:
            raise UsageError(str(exc)) from None

    def _token_header(self) -> dict[str, str]:
        file = self._folder / (TOKEN if (self._folder / TOKEN).exists() else NODE_TOKEN)
        try:
            token = parse_token(read_text_file(file, MIB), str(file))
        except (OSError, ValueError) as exc:
            raise UsageError(f"cannot use the token in {file}: copy the folder again") from exc
        return {"Authorization": f"Bearer {token}"}
