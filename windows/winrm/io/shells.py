"""The two kinds of shell: WinRS, with a process for each command, and PSRP, with one `pwsh -s`."""

import abc
import asyncio
import contextlib
import logging
import os
import signal
import uuid
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from protocol.client.gaps import ACCEPT_VARIABLE, Gap, join_names
from protocol.client.io.journal import SCRIPT_CLOCK, JournalReader
from protocol.io.kernel import pidfd_open
from windows.pwsh.command_line import (
    SHELL,
    Finished,
    RunPowerShell,
    RunProgram,
    RunScript,
    as_script,
    plan_command,
    shell_environment,
)
from windows.winrm import psrp
from windows.winrm.faults import FaultKind, WsmanFault
from windows.winrm.output import Output
from windows.winrm.psrp import POOL, Packet
from windows.winrm.requests import Command, Create, Input, decode_base64

BUFFERED_BYTES_MAX = 8 * 2**20
"""With this much of its output waiting for the client, a process blocks on its next write."""

POOL_BUFFERED_BYTES_MAX = 256 * 2**20
"""The limit for a runspace pool while a request waits for a packet behind that output."""

READ_BYTES = 64 * 1024
LINE_BYTES_MAX = 2**20
PROCESSES_MAX = 25
"""Per shell: Windows' default MaxProcessesPerShell."""

COMMAND_VARIABLE = "HVLAB_WINRM_COMMAND"
"""Marks the gaps of a process and its children in the journal."""

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Host:
    """How processes are started on the node."""

    pwsh: tuple[str, ...]
    environment: Mapping[str, str]
    programs: Path
    """The folder of the node's own programs, such as shutdown."""

    home: Path
    pending: Path
    """The folder with a file for each command whose client has not received its end."""

    logs: Path | None = None
    """The folder of the journal."""

    def for_logon(self, *, is_delegated: bool) -> "Host":
        """Return a copy whose sessions know whether they can make a second hop (SecondHop.cs)."""
        logon = "credssp" if is_delegated else "network"
        return replace(self, environment={**self.environment, "HVLAB_LOGON": logon})


class Child:
    """A process in its own process group, which ends with it."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        assert process.stdin and process.stdout and process.stderr  # noqa: PT018
        self.stdin, self.stdout, self.stderr = process.stdin, process.stdout, process.stderr
        self.is_killed = False
        self._process, self._has_ended = process, False
        # `Process.wait` also waits for the pipes, which a background process may hold.
        try:
            self._pidfd = pidfd_open(process.pid)
        except ProcessLookupError:
            self._end()
        else:
            asyncio.get_running_loop().add_reader(self._pidfd, self._on_exit)

    def kill(self) -> None:
        self.is_killed = True
        self._kill_group()

    async def wait(self) -> int:
        """Return the exit code; after a signal, 128 plus its number."""
        code = await self._process.wait()
        return code if code >= 0 else 128 - code

    def _on_exit(self) -> None:
        asyncio.get_running_loop().remove_reader(self._pidfd)
        os.close(self._pidfd)
        self._end()

    def _end(self) -> None:
        self._kill_group()
        self._has_ended = True

    def _kill_group(self) -> None:
        if not self._has_ended:  # afterwards, another group may have its id
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self._process.pid, signal.SIGKILL)


class Shell(abc.ABC):
    """The commands of one shell, and their output."""

    def __init__(self, request: Create, host: Host) -> None:
        self.request, self._host = request, host
        self._environment = shell_environment(host.environment, request.environment)
        self._outputs: dict[str, Output] = {}
        self._pending: dict[str, Path] = {}
        self._children: dict[str, Child] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._changed = asyncio.Event()
        self._waiting_requests = 0
        self._failure: WsmanFault | None = None
        self.has_ended_with_gap = False
        """Its latest command has, and its client was told so."""

        self._tag = uuid.uuid4().hex
        self._journal = JournalReader(host.logs, "gaps") if host.logs else None
        self._gaps: dict[str, list[Gap]] = {}
        """The open gaps by the key of their process, until a command has ended with them."""

    @abc.abstractmethod
    async def open(self) -> None: ...

    @abc.abstractmethod
    async def start(self, command: Command) -> None: ...

    @abc.abstractmethod
    async def send(self, given: Input) -> None:
        """Pass input on, and wait until it is accepted. Cancelling does not take it back."""

    @abc.abstractmethod
    async def interrupt(self, command_id: str) -> None:
        """Stop a command if it is still running."""

    async def wait_for_output(self, command_id: str) -> Output:
        output = self._output(command_id)
        await self._until(lambda: output.is_ready)
        return output

    def mark_delivered(self, command_id: str) -> None:
        """Note that a shutdown need not wait for the command any longer."""
        if (path := self._pending.pop(command_id, None)) is not None:
            path.unlink(missing_ok=True)

    def forget(self, command_id: str) -> None:
        self.mark_delivered(command_id)
        self._outputs.pop(command_id, None)
        self.notify()

    def close(self, reason: str) -> None:
        """Kill the shell's processes. Requests that are waiting fail with `reason`."""
        self._fail(WsmanFault(FaultKind.NOT_FOUND, f"the shell was closed: {reason}"))
        self._outputs.clear()
        for child in self._children.values():
            child.kill()

    async def wait_closed(self) -> None:
        """Wait until the processes that `close` killed have been reaped."""
        await asyncio.gather(*self._tasks)

    def check_usable(self) -> None:
        if self._failure is not None:
            raise WsmanFault(self._failure.kind, str(self._failure))

    def notify(self) -> None:
        """Wake everything that waits for a change of the shell's state."""
        self._changed.set()
        self._changed = asyncio.Event()

    def _fail(self, fault: WsmanFault) -> None:
        self._failure = self._failure or fault
        for command_id in list(self._pending):
            self.mark_delivered(command_id)
        self.notify()

    def _end(self, key: str, output: Output, exit_code: int) -> None:
        """End a command of process `key`. After a gap that is not accepted, it must not succeed.

        That takes a fault, because Ansible ignores a module's exit code, and a pipeline has none.
        """
        output.exit_code = exit_code
        # A rehearsal judges the gaps itself, and must see what the program does after them.
        if (
            self._journal is None
            or self._host.logs is None
            or (self._host.logs / SCRIPT_CLOCK).exists()
        ):
            return
        for entry in self._journal.read():
            tag, _, own_key = (entry.get("command") or "").partition(" ")
            if tag == self._tag and not entry.get("accepted"):
                self._gaps.setdefault(own_key, []).append(Gap.from_json(entry))
        if (gaps := self._gaps.pop(key, None)) and exit_code == 0:
            output.fault = WsmanFault(
                FaultKind.PROCESS_FAILED,
                "the command has run, but is inconclusive, because it met a gap between hvlab and "
                f"Windows: {' '.join(dict.fromkeys(map(str, gaps)))} Change it, or set its "
                f"variable {ACCEPT_VARIABLE} to '{join_names(gap.name for gap in gaps)}'",
            )

    def _output(self, command_id: str) -> Output:
        if command_id not in self._outputs:
            self.check_usable()
            raise WsmanFault(FaultKind.NOT_FOUND, f"the shell has no command {command_id!r}")
        return self._outputs[command_id]

    def _add_output(self, command_id: str, *, divisible: bool) -> Output:
        self.check_usable()
        if (old := self._outputs.get(command_id)) is not None and old.exit_code is None:
            raise WsmanFault(FaultKind.INVALID_PARAMETER, f"command {command_id} is running")
        if command_id != POOL:
            with contextlib.suppress(OSError):  # a full disk must not stop commands
                self._pending.setdefault(command_id, self._host.pending / uuid.uuid4().hex).touch()
        self.has_ended_with_gap = False
        self._outputs[command_id] = Output(divisible=divisible)
        return self._outputs[command_id]

    async def _until(self, is_done: Callable[[], bool]) -> None:
        """Wait on behalf of a request. Raises WsmanFault if the shell fails first."""
        self._waiting_requests += 1
        self.notify()
        try:
            while not is_done():
                self.check_usable()
                await self._changed.wait()
        finally:
            self._waiting_requests -= 1

    def _run(self, work: Coroutine[Any, Any, None]) -> "asyncio.Task[None]":
        """Run `work` independently of the request that caused it."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _task: self.notify())
        return task

    async def _spawn(self, key: str, argv: Sequence[str]) -> Child:
        try:
            self._host.home.mkdir(parents=True, exist_ok=True)  # a script may have deleted it
            process = await asyncio.create_subprocess_exec(
                *argv,
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.PIPE,
                env={**self._environment, COMMAND_VARIABLE: f"{self._tag} {key}"},
                cwd=self._host.home,
                process_group=0,  # not a session: the lab finds the node's processes by that
                limit=LINE_BYTES_MAX,
            )
        except OSError as exc:
            message = f"cannot start {argv[0]}: {exc.strerror}"
            raise WsmanFault(FaultKind.PROCESS_FAILED, message) from exc
        child = self._children[key] = Child(process)
        if self._failure is not None:  # closed meanwhile
            child.kill()
        return child


class WinrsShell(Shell):
    """A shell that runs command lines."""

    async def open(self) -> None:
        """Do nothing: processes belong to commands."""

    async def start(self, command: Command) -> None:
        if len(self._children) >= PROCESSES_MAX:
            raise WsmanFault(
                FaultKind.QUOTA, f"the shell runs {PROCESSES_MAX} commands: wait for one to finish"
            )
        host, directory = self._host, self.request.working_directory
        plan = plan_command(
            " ".join((command.command, *command.arguments)),
            [path.name for path in host.programs.iterdir()],
            self._environment,
            use_cmd=not command.skip_cmd_shell,
        )
        output = self._add_output(command.command_id, divisible=True)
        match plan:
            case Finished() if not (plan.missing_program or plan.unsupported_call):
                output.add("stdout", plan.stdout.encode())
                output.add("stderr", plan.stderr.encode())
                output.exit_code = plan.exit_code
                return
            case RunPowerShell():
                location = ("-WorkingDirectory", directory) if directory else ()
                argv = (*host.pwsh, "-NonInteractive", *location, *plan.arguments)
            case RunProgram():
                argv = (str(host.programs / plan.name), *plan.arguments)
            case RunScript() | Finished():
                argv = (SHELL, "-c", as_script(plan), str(host.programs), directory or "")
        try:
            child = await self._spawn(command.command_id, argv)
        except BaseException:
            self.forget(command.command_id)
            raise
        self._run(self._collect(command.command_id, child, output))

    async def send(self, given: Input) -> None:
        self._output(given.command_id)
        child = self._children.get(given.command_id)
        if child is None or child.stdin.is_closing():  # it has no use for more input
            return
        child.stdin.write(given.data)
        if given.is_last:
            child.stdin.close()
        else:
            await self._until(self._run(_drain(child.stdin)).done)

    async def interrupt(self, command_id: str) -> None:
        if (child := self._children.get(command_id)) is not None:
            child.kill()
            await self._until(lambda: command_id not in self._children)

    async def _collect(self, command_id: str, child: Child, output: Output) -> None:
        async def read(name: str, stream: asyncio.StreamReader) -> None:
            while data := await stream.read(READ_BYTES):
                output.add(name, data)
                self.notify()
                while output.buffered_bytes > BUFFERED_BYTES_MAX and not child.is_killed:
                    await self._changed.wait()

        await asyncio.gather(read("stdout", child.stdout), read("stderr", child.stderr))
        self._end(command_id, output, await child.wait())
        self._children.pop(command_id, None)


@dataclass
class _Channel:
    """The packets of one pipeline, or of the pool. At most one is unacknowledged."""

    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    awaited_ack: str = ""
    senders: int = 0


class PsrpShell(Shell):
    """A runspace pool."""

    def __init__(self, request: Create, host: Host) -> None:
        super().__init__(request, host)
        self._channels: dict[str, _Channel] = {}
        self._running: dict[str, psrp.PipelineEnd] = {}

    async def open(self) -> None:
        data = psrp.check_fragments(self.request.creation_data or b"")
        self._add_output(POOL, divisible=False)
        location = ("-WorkingDirectory", str(self._host.home))  # it would start in the real $HOME
        child = await self._spawn(POOL, (*self._host.pwsh, "-s", *location))
        self._run(self._collect(child))
        await self._exchange(Packet("Data", POOL, data))

    async def start(self, command: Command) -> None:
        data = psrp.check_fragments(decode_base64("".join(command.arguments)))
        self._add_output(command.command_id, divisible=False)
        self._running[command.command_id] = psrp.PipelineEnd()
        await self._exchange(
            Packet("Command", command.command_id), Packet("Data", command.command_id, data)
        )

    async def send(self, given: Input) -> None:
        self._output(given.command_id)
        if given.data and (given.command_id == POOL or given.command_id in self._running):
            await self._exchange(Packet("Data", given.command_id, psrp.check_fragments(given.data)))

    async def interrupt(self, command_id: str) -> None:
        if command_id in self._running:
            await self._exchange(Packet("Signal", command_id))

    async def _exchange(self, *packets: Packet) -> None:
        await self._until(self._run(self._write(*packets)).done)
        self.check_usable()

    async def _write(self, *packets: Packet) -> None:
        """Write packets of one channel, each after the one before has been acknowledged."""
        command_id = packets[0].command_id
        channel = self._channels.setdefault(command_id, _Channel())
        channel.senders += 1
        async with channel.lock:
            for packet in packets:
                if self._failure is None:
                    channel.awaited_ack = f"{packet.kind}Ack"
                    self._children[POOL].stdin.write(packet.encode())
                while channel.awaited_ack and self._failure is None:
                    await self._changed.wait()
        channel.senders -= 1
        if not channel.senders:
            del self._channels[command_id]

    async def _collect(self, child: Child) -> None:
        errors = self._run(self._log_errors(child))
        try:
            while line := await _read_line(child.stdout):
                if (packet := psrp.parse_packet(line)) is not None:
                    self._dispatch(packet)
                    self.notify()
                    await self._until_room()
        except (WsmanFault, ValueError) as exc:
            log.error("shell %s: invalid packet from pwsh: %s", self.request.shell_id, exc)
            child.kill()
            while await child.stdout.read(READ_BYTES):
                pass
        await errors
        code = await child.wait()
        self._fail(
            WsmanFault(
                FaultKind.PROCESS_FAILED,
                f"the shell's PowerShell process exited with code {code}, and its commands may "
                "have run in part: see hvlab logs, and open a new shell",
            )
        )

    async def _until_room(self) -> None:
        while sum(output.buffered_bytes for output in self._outputs.values()) > (
            POOL_BUFFERED_BYTES_MAX if self._waiting_requests else BUFFERED_BYTES_MAX
        ):
            await self._changed.wait()

    def _dispatch(self, packet: Packet) -> None:
        command_id = packet.command_id
        if packet.kind != "Data":
            channel = self._channels.get(command_id)
            if channel is not None and channel.awaited_ack == packet.kind:
                channel.awaited_ack = ""
            return
        output = self._outputs.get(command_id) or Output(divisible=False)  # else it is discarded
        output.add("stdout", packet.data)
        if command_id in self._running and self._running[command_id].is_in(packet.data):
            del self._running[command_id]
            self._end(POOL, output, 0)
            self._run(self._write(Packet("Close", command_id)))

    async def _log_errors(self, child: Child) -> None:
        while line := await _read_line(child.stderr):
            log.warning("shell %s: pwsh wrote %r", self.request.shell_id, line[:500])


async def _read_line(stream: asyncio.StreamReader) -> bytes:
    """Read a line, or the end of one that is longer than any packet. Return nothing at EOF."""
    while True:
        with contextlib.suppress(ValueError):
            return await stream.readline()


async def _drain(stream: asyncio.StreamWriter) -> None:
    with contextlib.suppress(ConnectionError):
        await stream.drain()
