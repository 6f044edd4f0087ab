"""Simulates what `fault` and `run` lines add to short verbs: roles, `at=`, `for=` and `&&`."""

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from random import Random
from typing import Protocol

from coordinator.requests import Accepted, Response
from lab.verify.scenarios.history import undo_commands
from lab.verify.scenarios.script import Line, Script
from lab.verify.scenarios.simulated.preparation import healing_command
from lab.verify.scenarios.translation import Translation, Words
from lab.verify.simulation.cluster import SimCluster
from protocol.names import AttemptId, Outcome, Step
from protocol.units import parse_size

POLL_INTERVAL_S = 0.1
COMMAND_TIMEOUT_S = 180.0


class Runner(Protocol):
    cluster: SimCluster
    script: Script
    seed: int

    def note(self, words: str) -> None: ...

    def apply(
        self,
        text: str,
        words: Words,
        on_response: Callable[[Response], None] | None = None,
        memory_bytes: int = 0,
    ) -> None: ...


@dataclass(eq=False)
class _HeldFault:
    line: Line
    translation: Translation
    command: Words = ()
    """What was applied, with a node in place of the role. Empty until the fault fires."""

    attempts: set[AttemptId] = field(default_factory=set)
    """The migrations that have reached its step."""


class TranslatedLines:
    def __init__(self, runner: Runner) -> None:
        self._runner = runner
        self._cluster = runner.cluster
        self._held: list[_HeldFault] = []
        self._running = 0
        self._doubts: dict[int, tuple[str, str]] = {}
        """By line number, the text of each line that has not had its effect, and the reason."""

    @property
    def is_busy(self) -> bool:
        """Whether a further command or the end of a fault is still to come."""
        expiring = (held for held in self._held if held.translation.lifetime_s is not None)
        return bool(self._running) or any(held.command for held in expiring)

    def ineffective(self) -> Iterator[tuple[str, str]]:
        for number, (text, reason) in self._doubts.items():
            yield f"line {number}: {text}", reason

    def start(self, line: Line, translation: Translation) -> None:
        if translation.fault is None:
            self._run(line, translation, 0)
        elif translation.is_heal:
            same = [held for held in self._held if held.translation.fault == translation.fault]
            if same:
                self._heal(same[0])
        else:
            self._held.append(_HeldFault(line, translation))
            if translation.step is None:
                self._fire(self._held[-1], None)
            else:
                self._doubt(line, f"it never fired at {translation.step.value}")

    def _doubt(self, line: Line, reason: str) -> None:
        self._doubts[line.number] = (line.text, reason)

    # ---- faults

    def on_step(self, step: Step, attempt: AttemptId) -> None:
        for held in self._held:
            fault = held.translation.fault
            if fault and held.translation.step is step and attempt not in held.attempts:
                held.attempts.add(attempt)
                if len(held.attempts) == fault.options.get("nth", 1):
                    self._cluster.world.after(0.0, self._fire, held, attempt)

    def _fire(self, held: _HeldFault, attempt: AttemptId | None) -> None:
        if held not in self._held:
            return
        translation = held.translation
        role = translation.role
        node = self._find_node(role, attempt)
        if role and not node:
            self._doubt(held.line, f"no node had the role {role}")
            return
        self._doubts.pop(held.line.number, None)
        command = tuple(node if word == role else word for word in translation.commands[0])
        held.command = command
        if role or translation.step:
            self._runner.note(f"# line {held.line.number} fires: {' '.join(command)}")
        if not self._is_kept_by_another(held):
            self._runner.apply(held.line.text, command, partial(self._note_refusal, held.line))
        if translation.lifetime_s is not None:
            self._cluster.world.after(translation.lifetime_s, self._expire, held)

    def _is_kept_by_another(self, held: _HeldFault) -> bool:
        """Faults that start at unknown times may overlap. The last to end heals their target."""
        return bool(undo_commands(" ".join(held.command))) and any(
            other is not held and other.command == held.command for other in self._held
        )

    def forget_healed(self, words: Words) -> None:
        """Take note of a short verb, which may heal the fault of a `fault` line."""
        self._held = [
            held
            for held in self._held
            if not held.command or " ".join(words) not in undo_commands(" ".join(held.command))
        ]

    def _find_node(self, role: str, attempt: AttemptId | None) -> str:
        checker = self._cluster.checker
        if role == "random":
            return Random(self._runner.seed).choice(self._runner.script.nodes)
        if role == "owner":
            owned = Counter[str](row["owner"] for row in checker.vms.values() if row["owner"])
            return max(sorted(owned), key=owned.__getitem__, default="")
        running = [number for number, row in checker.attempts.items() if row["outcome"] is None]
        newest = attempt or max(running, default=0)
        return str(checker.attempts[newest][role] or "") if role and newest else ""

    def _expire(self, held: _HeldFault) -> None:
        if held in self._held:
            self._runner.note(f"# heal {held.line.text}")
            self._heal(held)

    def _heal(self, held: _HeldFault) -> None:
        self._held.remove(held)
        if held.command and not self._is_kept_by_another(held):
            command = healing_command(held.command, self._runner.script)
            self._runner.apply(f"heal {held.line.text}", command)

    # ---- commands

    def _note_refusal(self, line: Line, response: Response) -> None:
        if not isinstance(response, Accepted):
            self._doubt(line, response.message)

    def _run(self, line: Line, translation: Translation, index: int) -> None:
        command = translation.commands[index]
        guest = translation.guests[index]
        if guest:
            self._runner.note(f"the simulation runs its own guest in {command[1]}")
        # Only a topology gives the simulated nodes a real amount of memory.
        has_size = "--memory" in guest and self._runner.script.topology is not None

        def on_response(response: Response) -> None:
            self._doubts.pop(line.number, None)
            self._note_refusal(line, response)
            if isinstance(response, Accepted) and index + 1 < len(translation.commands):
                self._running += 1
                go_on(response, self._cluster.world.now + COMMAND_TIMEOUT_S)

        def go_on(response: Accepted, deadline_s: float) -> None:
            has_succeeded = self._has_succeeded(command, response)
            if has_succeeded is None and self._cluster.world.now < deadline_s:
                self._cluster.world.after(POLL_INTERVAL_S, go_on, response, deadline_s)
            elif has_succeeded:
                self._cluster.world.after(POLL_INTERVAL_S, self._run, line, translation, index + 1)
                self._cluster.world.after(1.0, self._end_wait)  # the next one is under way by then
            else:
                self._doubt(line, f"command {index + 1} did not succeed, so the rest never ran")
                self._end_wait()

        self._doubt(line, "no coordinator answered")
        memory_bytes = parse_size(guest["--memory"]) if has_size else 0
        self._runner.apply(line.text, command, on_response, memory_bytes)

    def _end_wait(self) -> None:
        self._running -= 1

    def _has_succeeded(self, command: Words, response: Accepted) -> bool | None:
        """Return None while the operation goes on."""
        checker = self._cluster.checker
        match command:
            case ["migrate", *_]:
                outcome = checker.attempts[response.body["attempt"]]["outcome"]
                return None if outcome is None else bool(outcome == Outcome.COMPLETED.value)
            case ["vm" | "start", vm, *_]:
                return any(worker.vm == vm for worker in checker.running_guests.get()) or None
            case ["stop" | "save", vm]:
                return not checker.vms[vm]["live"] or None
            case ["drain", node]:
                is_moving = any(row["outcome"] is None for row in checker.attempts.values())
                has_vms = any(row["owner"] == node for row in checker.vms.values())
                return None if is_moving or has_vms else True
        return True
