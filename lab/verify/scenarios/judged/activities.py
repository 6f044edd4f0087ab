"""Runs the lines of a script side by side, and notes when each had an effect, and on what."""

import asyncio
import contextlib
import json
import math
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from cli.errors import EXIT_OK, CliError, Inconclusive, UsageError, error_json
from lab.common.polling import Poll
from lab.faults.active import ActiveFaults
from lab.faults.armed import FAULT_ERRORS, ArmedFault
from lab.faults.impact import SLOWS
from lab.faults.live import LIVE_FAULTS
from lab.faults.options import parse_options, parse_trigger
from lab.process.clock import STEADY_OFFSET_S, steady_time
from lab.process.home import Home, LabRecord
from lab.verify.checker.causes import AFTERMATH_S, Activity, CommandError
from lab.verify.recording.fault_impacts import Layout, fault_impact
from lab.verify.recording.faults import find_sides
from lab.verify.recording.requests import REFUSALS
from lab.verify.scenarios.judged.impacts import (
    SIMILAR_COMMANDS,
    UNDONE_BY,
    commands_impact,
)
from lab.verify.scenarios.live_commands import (
    LAB_FOLDER,
    SINGLE_WORD_COMMANDS,
    InjectFault,
    RunCommands,
)
from lab.verify.scenarios.translation import command_for
from protocol.client.io.batch import BATCH, Command, in_thread
from protocol.error_codes import ErrorCode
from protocol.io.os_errors import in_words
from protocol.io.packages import child_environment

OUTPUT_CHARS_MAX = 500


@dataclass
class _HeldFault:
    command: InjectFault
    activity: Activity
    number: int
    armed: ArmedFault | None = None
    is_in_place: bool = False
    is_due_to_heal: asyncio.Event = field(default_factory=asyncio.Event)


class Activities:
    def __init__(
        self, lab: LabRecord, layout: Layout, seed: int, note: Callable[[str], None]
    ) -> None:
        self.all: list[Activity] = []
        self.completed: list[Sequence[str]] = []
        """The commands that have succeeded."""

        self.ineffective: dict[int, str] = {}
        """Why a command had no effect, by its number."""

        self.hits: dict[int, tuple[float, tuple[str, ...]]] = {}
        """When each fault fired and the hosts that it hit, by its command's number."""

        self._lab = lab
        self._seed = seed
        self._layout = layout
        self._note = note
        self._faults: dict[asyncio.Task[None], _HeldFault] = {}
        self._requests: dict[asyncio.Task[None], RunCommands] = {}
        self._listed: dict[int, Activity] = {}
        """The faults that no `fault` line holds, by their ids in the lab's list."""

        self._awaiting_undo: dict[tuple[str, str], Activity] = {}
        """The requests whose impact goes on, by the command and the subject that would end it."""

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
        activity = Activity(SLOWS, frozenset(), steady_time(), is_fault=True)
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
            if not keeps_slowdowns or fault_impact(held.command, (), self._layout) is not SLOWS
        ]
        for task in tasks:
            self._faults[task].is_due_to_heal.set()
        await asyncio.gather(*tasks)

    async def take_evidence(self) -> None:
        """Let the heals and the lifetimes end, and verify the faults that stay."""
        for task, held in self._faults.items():
            if held.is_due_to_heal.is_set():
                await task
                continue
            async for _ in Poll(math.inf):
                if task.done() or held.is_in_place:
                    break
            if held.command.lifetime_s is not None and held.armed and held.armed.fired.is_set():
                await task
                continue
            try:
                if held.armed and held.is_in_place:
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
            held.armed = fault
            async with fault.held(heals=False):
                held.is_in_place = True
                await _first_of(fault.fired, held.is_due_to_heal)
                if fault.trigger is not None:
                    held.activity.began_s = steady_time()
                self._note_victims(held, fault)
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(held.is_due_to_heal.wait(), command.lifetime_s)
                held.is_due_to_heal.set()
                await fault.heal_early()
                self._note_victims(held, fault)
                await fault.verify()
        except FAULT_ERRORS as error:
            self.ineffective[held.number] = in_words(error)
            self._note(f"         {command.name} does not count: {in_words(error)}")
            if held.armed and held.armed.faults:  # a part of it may have been applied
                self._set_reach(held.activity, command, held.armed.victims)
        finally:
            held.activity.ended_s = steady_time()

    def _note_victims(self, held: _HeldFault, fault: ArmedFault) -> None:
        if fault.fired.is_set():
            self.hits[held.number] = (held.activity.began_s, fault.hosts)
            if fault.faults:  # a role may have selected nobody
                self._set_reach(held.activity, held.command, fault.victims)

    def _set_reach(self, activity: Activity, fault: InjectFault, victims: Sequence[str]) -> None:
        """Note the hosts or VMs that a fault has hit, and what it may do to them."""
        victims, peers = find_sides(self._lab, fault, victims)
        activity.names = frozenset(victims)
        activity.peers = frozenset(peers)
        activity.impact = fault_impact(fault, [*victims, *peers], self._layout)

    def add_fault(self, fault: InjectFault, began_s: float) -> Activity:
        """Account for a fault that was injected elsewhere. Its target must be its victim."""
        activity = Activity(SLOWS, frozenset(), began_s, is_fault=True)
        if fault.name in LIVE_FAULTS:  # the plain verb `clock` has no row
            self._set_reach(activity, fault, [fault.target] if fault.target else [])
        self.all.append(activity)
        return activity

    def follow_fault_list(self) -> None:
        """Account for the faults of plain verbs and of the topology, as the lab lists them."""
        listing = ActiveFaults(self._lab).stored()
        listed = {fault.id: fault for fault in listing.faults}
        changed_s = {
            row["id"]: row["boottime_s"] + STEADY_OFFSET_S
            for row in listing.history
            if "boottime_s" in row
        }
        known = {*self._listed, *(held.armed.id for held in self._faults.values() if held.armed)}
        for fault in listed.values():
            if fault.id not in known and fault.since is not None and not fault.is_detected:
                command = InjectFault(fault.name, fault.target, fault.options)
                began_s = changed_s.get(fault.id, fault.since)
                self._listed[fault.id] = self.add_fault(command, began_s)
        for fault_id in self._listed.keys() - listed.keys():
            self._listed.pop(fault_id).ended_s = steady_time()

    def count_effective_faults(self) -> int:
        missed = sum(held.number in self.ineffective for held in self._faults.values())
        return sum(activity.is_fault for activity in self.all) - missed

    def note_recovery(self) -> None:
        """The cluster is healthy, so nothing that has happened accounts for any more."""
        self._awaiting_undo.clear()
        now_s = steady_time()  # the same for all, because it also tells which share an episode
        for activity in self.all:
            activity.recovered_s = min(activity.recovered_s, now_s)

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
        activity = self._begin_request(line.commands)
        for position, words in enumerate(line.commands):
            self._note_reply(activity, words, await self.run(words), number)
            if number in self.ineffective:  # what has not run accounts for no disruption
                done = commands_impact(line.commands[:position]) if position else SLOWS
                activity.impact = replace(done, fails=activity.impact.fails)
            if activity.error:
                break
        self._end_request(activity, steady_time())

    async def send(
        self, tokens: Sequence[str], call: Callable[[], Awaitable[object]], number: int
    ) -> None:
        """Make the API call of a plain verb, which does not wait for the operation to end."""
        words = command_for(tokens) or (*SIMILAR_COMMANDS[tokens[0]].split(), *tokens[1:])
        activity = self._begin_request([words])
        error = None
        try:
            await call()
        except CliError as refusal:
            error = self._note_error(tokens, error_json(refusal), activity.began_s)
            self.ineffective[number] = error.message
        self._note_reply(activity, words, error, number)
        self._end_request(activity, steady_time() + (0.0 if error else AFTERMATH_S))

    def _begin_request(self, commands: Sequence[Sequence[str]]) -> Activity:
        subjects = frozenset(filter(None, map(_subject, commands)))
        self.all.append(Activity(commands_impact(commands), subjects, steady_time()))
        return self.all[-1]

    def _note_reply(
        self, activity: Activity, words: Sequence[str], error: CommandError | None, number: int
    ) -> None:
        activity.error = error
        if error is not None:
            if error.code in REFUSALS or error.code == UsageError.code:
                self.ineffective[number] = error.message
            return
        self.completed.append(words)
        command = " ".join(words[:2])
        if undone := self._awaiting_undo.pop((command, _subject(words)), None):
            undone.ended_s = steady_time() + (0.0 if undone is activity else AFTERMATH_S)
        elif command in UNDONE_BY:
            self._awaiting_undo[UNDONE_BY[command], _subject(words)] = activity

    def _end_request(self, activity: Activity, at_s: float) -> None:
        has_failed = activity.error is not None and activity.error.code not in REFUSALS
        may_be_half_done = has_failed and activity.impact.stalls
        goes_on = may_be_half_done or activity in self._awaiting_undo.values()
        activity.ended_s = math.inf if goes_on else at_s

    async def run(self, words: Sequence[str]) -> CommandError | None:
        """Run an `hvlab` command in a process of its own, as an operator would."""
        process = self._idle_processes.pop() if self._idle_processes else self._new_process()
        arguments = [word.replace(LAB_FOLDER, str(self._lab.state_dir)) for word in words]
        began_s = steady_time()
        exit_code, output = await in_thread(
            lambda: process.run(*arguments, "--name", self._lab.name)
        )
        self._idle_processes.append(process)
        return None if exit_code == EXIT_OK else self._note_error(words, output, began_s)

    def _note_error(self, words: Sequence[str], output: Any, began_s: float) -> CommandError:
        code, message = _describe_error(output)
        self._note(f"         {' '.join(words)}: {message} ({code})")
        return CommandError(" ".join(words), code, message, (began_s, steady_time()))

    def _new_process(self) -> Command:
        home = Home.containing(self._lab)
        process = Command(BATCH, {**child_environment(), "HVLAB_HOME": str(home.root)})
        self._processes.append(process)
        return process


def _subject(words: Sequence[str]) -> str:
    """Return what a command acts on: its first argument, or the quorum."""
    if words[0] == "quorum":
        return words[0]
    arguments = words[1:] if words[0] in SINGLE_WORD_COMMANDS else words[2:]
    return arguments[0] if arguments else ""


def _describe_error(output: Any) -> tuple[str, str]:
    """Return the code and the message of a command that has failed."""
    match output:
        case {"error": {"internal": True, "message": str(message)}}:
            return ErrorCode.INTERNAL, message
        case {"error": {"code": str(code), "message": str(message)}}:
            return code, message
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
