"""Execute WS-Management operations on the endpoint's shells, and end those that are abandoned."""

import asyncio
import contextlib
import logging
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, replace

from protocol.io import timeouts
from protocol.version import VERSION
from windows.winrm import requests, responses
from windows.winrm.faults import FaultKind, WsmanFault, timed_out
from windows.winrm.io.node import Node
from windows.winrm.io.shells import Host, PsrpShell, Shell, WinrsShell
from windows.winrm.requests import Envelope, Operation

SHELLS_MAX = 30
"""Windows' default MaxShellsPerUser."""

CLOSE_TIMEOUT_S = 3.0

log = logging.getLogger(__name__)


@dataclass
class _OpenShell:
    shell: Shell
    requests: int = 0
    idle_timer: asyncio.TimerHandle | None = None


class Service:
    """The shells of one endpoint."""

    def __init__(self, node: Node, host: Host, url: str) -> None:
        self._node, self._host, self._url = node, host, url
        self._shells: dict[str, _OpenShell] = {}

    async def execute(self, envelope: Envelope, operation: Operation, *, is_delegated: bool) -> str:
        """Return the body of the response. Raises WsmanFault."""
        try:
            async with timeouts.timeout(envelope.timeout_s):
                return await self._execute(envelope, operation, is_delegated=is_delegated)
        except TimeoutError:
            raise timed_out() from None

    async def close(self) -> None:
        shells = [entry.shell for entry in self._shells.values()]
        for shell_id in list(self._shells):
            self._close(shell_id, "the node is shutting down")
        with contextlib.suppress(TimeoutError):
            async with timeouts.timeout(CLOSE_TIMEOUT_S):
                await asyncio.gather(*(shell.wait_closed() for shell in shells))

    async def _execute(
        self, envelope: Envelope, operation: Operation, *, is_delegated: bool
    ) -> str:
        match operation:
            case requests.Identify():
                return responses.identity(VERSION)
            case requests.GetConfig():
                return responses.config()
            case requests.Create():
                request = replace(operation, shell_id=operation.shell_id or guid())
                return await self._create(request, self._host.for_logon(is_delegated=is_delegated))
        with self._using(operation.shell_id) as shell:
            match operation:
                case requests.GetShell():
                    shell.check_usable()
                    return responses.shell(shell.request)
                case requests.Delete():
                    self._close(operation.shell_id, "its client deleted it")
                    return ""
                case requests.Command():
                    self._node.check_remote_management()
                    command = replace(operation, command_id=operation.command_id or guid())
                    await shell.start(command)
                    return responses.command(command.command_id)
                case requests.Send():
                    for given in operation.inputs:
                        await shell.send(given)
                    return responses.SEND
                case requests.Receive():
                    return await self._receive(shell, operation, envelope.response_bytes_max)
                case requests.Signal():
                    await shell.interrupt(operation.command_id)
                    if operation.terminate and operation.command_id:
                        shell.forget(operation.command_id)
                    return responses.SIGNAL

    async def _create(self, request: requests.Create, host: Host) -> str:
        self._node.check_remote_management()
        if request.shell_id in self._shells:
            raise WsmanFault(FaultKind.INVALID_PARAMETER, f"shell {request.shell_id} exists")
        if len(self._shells) >= SHELLS_MAX:
            self._close_abandoned()
        if len(self._shells) >= SHELLS_MAX:
            raise WsmanFault(
                FaultKind.QUOTA,
                f"{self._node.name} has {SHELLS_MAX} open shells, which is the limit: close one, "
                "or wait until an abandoned one reaches its idle timeout",
            )
        kind = WinrsShell if request.creation_data is None else PsrpShell
        self._shells[request.shell_id] = _OpenShell(kind(request, host))
        log.info("shell %s opened: %s", request.shell_id, request.resource_uri)
        with self._using(request.shell_id) as shell:
            try:
                await shell.open()
            except BaseException:
                self._close(request.shell_id, "it did not start")
                raise
        return responses.created(request, self._url)

    def _close_abandoned(self) -> None:
        """pywinrm does not close a shell whose command has ended with a fault."""
        for shell_id, entry in list(self._shells.items()):
            if entry.shell.has_ended_with_gap and not entry.requests:
                self._close(shell_id, "its last command met a gap, and the node needs room")

    async def _receive(self, shell: Shell, request: requests.Receive, bytes_max: int) -> str:
        # Output leaves the queue only when it can be sent at once. A client that timed out or
        # disconnected before then finds all of it in its next Receive.
        output = await shell.wait_for_output(request.command_id)
        await self._node.until_reachable()
        if output.fault is not None:
            shell.mark_delivered(request.command_id)
            shell.has_ended_with_gap = True
            raise WsmanFault(output.fault.kind, str(output.fault))
        batch = output.take(bytes_max - responses.RECEIVE_OVERHEAD_BYTES)
        if batch.exit_code is not None:
            shell.mark_delivered(request.command_id)
        shell.notify()
        return responses.received(request.command_id, batch)

    @contextlib.contextmanager
    def _using(self, shell_id: str) -> Iterator[Shell]:
        """Yield a shell. Its idle timeout runs while no request uses it."""
        entry = self._shells.get(shell_id)
        if entry is None:
            raise WsmanFault(
                FaultKind.NOT_FOUND,
                f"{self._node.name} has no shell {shell_id}: it was closed, reached its idle "
                "timeout or ended with a restart; open a new one",
            )
        entry.requests += 1
        if entry.idle_timer is not None:
            entry.idle_timer.cancel()
        try:
            yield entry.shell
        finally:
            entry.requests -= 1
            if not entry.requests and self._shells.get(shell_id) is entry:
                idle_s = entry.shell.request.idle_timeout_s
                entry.idle_timer = asyncio.get_running_loop().call_later(
                    idle_s, self._close, shell_id, f"it was idle for {idle_s:g} s"
                )

    def _close(self, shell_id: str, reason: str) -> None:
        if (entry := self._shells.pop(shell_id, None)) is not None:
            entry.shell.close(reason)
            log.info("shell %s closed: %s", shell_id, reason)


def guid() -> str:
    return str(uuid.uuid4()).upper()
