"""Runs the `fault` and `run` lines of a script side by side, and notes when each had an effect."""

import asyncio
import json
import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from cli.errors import EXIT_OK, Inconclusive, UsageError
from cli.io.runner import INTERNAL_ERROR
from hvlab._paths import child_environment
from hvlab.io.command import PLAIN_BATCH, Command, in_thread
from lab.faults.armed import FAULT_ERRORS, ArmedFault
from lab.faults.options import parse_options, parse_trigger
from lab.home import Home, LabRecord
from lab.polling import Poll
from lab.scenarios.judged.impacts import SLOWS, Impact, commands_impact, fault_impact
from lab.scenarios.judged.verdicts import Activity, CommandError, is_plain_refusal
from lab.scenarios.live_commands import LAB_FOLDER, SINGLE_WORD_COMMANDS, InjectFault, RunCommands
from lab.topology.topology import load_topology
from protocol.error_codes import ErrorCode

OUTPUT_CHARS_MAX = 500


@dataclass
class _HeldFault:
    command: InjectFault
    activity: Activity
    number: int
    armed: ArmedFault | None = None
    is_due_to_heal: asyncio.Event = field(default_factory=asyncio.Event)


class Activities:
    def __init__(self, lab: LabRecord, seed: int, note: Callable[[str], None]) -> None:
        self.all: list[Activity] = []
        self.ineffective: dict[int, str] = {}
        """Why a command had no effect, by its number."""

        self.hits: dict[int, tuple[float, tuple[str, ...]]] = {}
        """When each fault fired and the hosts that it hit, by its command's number."""

        self._lab = lab
        self._sole_networks = _sole_networks(lab)
        self._seed = seed
        self._note = note
        self._faults: dict[asyncio.Task[None], _HeldFault] = {}
        self._requests: dict[asyncio.Task[None], RunCommands] = {}
        self._processes: list[Command] = []
        self._idle_processes: list[Command] = []

    async def aclose(self) -> None:
        tasks = [*self._faults, *self._requests]
        for task in tasks:
            task.cancel()
        for process in self._processes:
            process.kill()
        await asyncio.gather(*tasks, return_exceptions=True)

    # ---- faults

    def inject(self, command: InjectFault, number: int) -> None:
        activity = Activity(SLOWS, frozenset(), time.time(), is_fault=True)
        held = _HeldFault(command, activity, number)
        self.all.append(activity)
        self._faults[asyncio.create_task(self._hold(held))] = held

    def heal(self, command: InjectFault) -> None:
        """Begin to heal the oldest such fault."""
        for held in self._faults.values():
            if held.command == command and not held.is_due_to_heal.is_set():
                held.is_due_to_heal.set()
                return

    async def heal_all(self, *, keeps_slowdowns: bool = False) -> None:
        tasks = [
            task
            for task, held in self._faults.items()
            if not keeps_slowdowns or self._impact(held.command, ()) is not SLOWS
        ]
        for task in tasks:
            self._faults[task].is_due_to_heal.set()
        await asyncio.gather(*tasks)

    async def take_evidence(self) -> None:
        """Let the heals end, and verify the faults that stay."""
        for task, held in self._faults.items():
            if held.is_due_to_heal.is_set():
                await task
                continue
            async for _ in Poll(math.inf):
                if task.done() or held.armed:
                    break
            try:
                if held.armed:
                    await held.armed.verify()
            except Inconclusive as error:
                self.ineffective[held.number] = str(error)

    async def _hold(self, held: _HeldFault) -> None:
        command = held.command
        try:
            fault = ArmedFault(
                self._lab,
                command.name,
                command.target,
                parse_trigger(command.options),
                parameters=parse_options(command.options),
                options=command.options,
                seed=self._seed,
            )
            async with fault.held(heals=False):
                held.armed = fault
                await _first_of(fault.fired, held.is_due_to_heal)
                if fault.trigger is not None:
                    held.activity.began_s = time.time()
                self._note_victims(held, fault)
                await held.is_due_to_heal.wait()
                await fault.heal_early()
                self._note_victims(held, fault)
                await fault.verify()
        except FAULT_ERRORS as error:
            self.ineffective[held.number] = str(error)
            self._note(f"         {command.name} does not count: {error}")
            if not isinstance(error, Inconclusive):  # a part of it may have been applied
                held.activity.impact = self._impact(command, ())
        finally:
            held.activity.ended_s = time.time()

    def _note_victims(self, held: _HeldFault, fault: ArmedFault) -> None:
        if fault.fired.is_set():
            self.hits[held.number] = (held.activity.began_s, fault.hosts)
            held.activity.names = frozenset(fault.victims)
            held.activity.impact = self._impact(held.command, fault.victims)

    def _impact(self, command: InjectFault, victims: Sequence[str]) -> Impact:
        return fault_impact(
            command,
            victims,
            coordinators=[coordinator.name for coordinator in self._lab.coordinators],
            sole_networks=self._sole_networks,
        )

    # ---- commands

    def start(self, line: RunCommands, number: int) -> None:
        self._requests[asyncio.create_task(self._run_line(line, number))] = line

    async def wait_for_commands(self, within_s: float) -> list[str]:
        """Return the commands that have not ended in time."""
        if not self._requests:
            return []
        done, pending = await asyncio.wait(self._requests, timeout=within_s)
        for task in done:
            del self._requests[task]
            task.result()
        return [" && ".join(map(" ".join, self._requests[task].commands)) for task in pending]

    async def _run_line(self, line: RunCommands, number: int) -> None:
        activity = Activity(commands_impact(line.commands), _subjects(line), time.time())
        self.all.append(activity)
        for words in line.commands:
            if error := await self.run(words):
                activity.error = error
                if is_plain_refusal(error.code) or error.code == UsageError.code:
                    self.ineffective[number] = error.message
                break
        activity.ended_s = time.time()

    async def run(self, words: Sequence[str]) -> CommandError | None:
        """Run an `hvlab` command in a process of its own, as an operator would."""
        process = self._idle_processes.pop() if self._idle_processes else self._new_process()
        arguments = [word.replace(LAB_FOLDER, str(self._lab.state_dir)) for word in words]
        began_s = time.time()
        exit_code, output = await in_thread(
            lambda: process.run(*arguments, "--name", self._lab.name)
        )
        self._idle_processes.append(process)
        if exit_code == EXIT_OK:
            return None
        code, message = _describe_error(output)
        self._note(f"         {' '.join(words)}: {message} ({code})")
        return CommandError(" ".join(words), code, message, (began_s, time.time()))

    def _new_process(self) -> Command:
        home = Home.containing(self._lab)
        process = Command(PLAIN_BATCH, {**child_environment(), "HVLAB_HOME": str(home.root)})
        self._processes.append(process)
        return process


def _sole_networks(lab: LabRecord) -> list[str]:
    """Return the only network to the SAN and the only other one, if the lab has just one."""
    to_san = list(lab.san.addresses) if lab.sans else []
    others = [name for name in load_topology(lab.topology_path).networks if name not in to_san]
    return [group[0] for group in (to_san, others) if len(group) == 1]


def _subjects(line: RunCommands) -> frozenset[str]:
    """Return what the commands act on: the first argument of each, or the quorum."""
    subjects = set[str]()
    for words in line.commands:
        arguments = words[1:] if words[0] in SINGLE_WORD_COMMANDS else words[2:]
        subjects.update(words[:1] if words[0] == "quorum" else arguments[:1])
    return frozenset(subjects)


def _describe_error(output: Any) -> tuple[str, str]:
    """Return the code and the message of a command that has failed."""
    match output:
        case {"error": {"code": str(code), "message": str(message)}}:
            # A crash of the command itself has only the general code, which is released.
            return (ErrorCode.INTERNAL if message.startswith(INTERNAL_ERROR) else code), message
        case {"outcome": str(outcome), "reason": str(reason)}:
            return f"migration-{outcome}", reason
    return "failed", json.dumps(output)[:OUTPUT_CHARS_MAX]


async def _first_of(*events: asyncio.Event) -> None:
    waits = [asyncio.create_task(event.wait()) for event in events]
    try:
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()
