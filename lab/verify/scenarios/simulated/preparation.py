"""Prepares a script for the simulation, by giving each `fault` and `run` line its translation."""

from dataclasses import replace

from lab.verify.scenarios.history import undo_commands
from lab.verify.scenarios.live_commands import (
    HealFault,
    InjectFault,
    RunCommands,
    parse_live_command,
)
from lab.verify.scenarios.script import LIVE_SETTINGS, Line, Script, ScriptError
from lab.verify.scenarios.script_checks import find_error
from lab.verify.scenarios.translation import (
    ROLES,
    Translation,
    Words,
    translate_command,
    translate_fault,
)
from protocol.names import Step
from protocol.units import parse_size
from protocol.workload import parse_workload

NOTHING = ("sync",)
AWAITED_VERBS = ("vm", "start", "stop", "save", "migrate", "drain", "resume", "set", "upgrade-vm")
"""The simulation can tell when these have succeeded, so `&&` may follow them."""


def prepare(script: Script) -> Script:
    """Return the translated script. Raises ScriptError for a line that cannot be simulated."""
    if script.first_live_line is None or any(line.translation for line in script.lines):
        return script
    for key, number in script.setting_lines.items():
        if key in LIVE_SETTINGS:
            raise ScriptError(number, f"the simulation does not have the setting {key}")
    lines = []
    for line in script.lines:
        try:
            lines.append(replace(line, translation=_translate(line, script)))
        except ValueError as error:
            raise ScriptError(line.number, str(error)) from error
    prepared = replace(script, lines=tuple(_with_timed_heals(lines, script)))
    _refuse_overlaps(prepared)
    if mistake := find_error(prepared):
        raise mistake
    return prepared


def healing_command(command: Words, script: Script) -> Words:
    """Return the short verb that heals a fault. Raises ValueError if there is none."""
    match command:
        case ["clock", name, _]:
            node = script.topology.nodes.get(name) if script.topology else None
            return "clock", name, str(node.clock if node and node.clock else 1.0)
        case ["storage-fails", _]:
            raise ValueError("the simulation cannot heal storage-fails, which fails one migration")
    undo = undo_commands(" ".join(command))
    return tuple(undo[0].split()) if undo else NOTHING


def _translate(line: Line, script: Script) -> Translation | None:
    match parse_live_command(line.text):
        case None:
            return None
        case InjectFault() as fault:
            return _translate_fault(fault, script)
        case HealFault(fault):
            return _heal_of(_translate_fault(fault, script), script)
        case RunCommands(commands) if line.command[0] == "run":
            return _translate_run(commands)
    raise ValueError(f"the simulation does not have {line.command[0]}")


def _translate_run(commands: tuple[Words, ...]) -> Translation:
    last = tuple(word for word in commands[-1] if word != "--no-wait")  # nothing waits for it
    verbs, guests = zip(*map(translate_command, (*commands[:-1], last)), strict=True)
    for command, verb in zip(commands[:-1], verbs, strict=False):
        if verb[0] not in AWAITED_VERBS:
            raise ValueError(f"the simulation cannot wait for {' '.join(command)!r} before &&")
    for guest in guests:
        parse_size(guest.get("--memory", "1MiB"))
        parse_workload(guest.get("--workload", "idle"))
    return Translation(verbs, guests)


def _translate_fault(fault: InjectFault, script: Script) -> Translation:
    from lab.faults.options import parse_trigger  # deferred: slow to import

    trigger = parse_trigger(fault.options)
    if trigger is not None and not trigger.is_step:
        raise ValueError("the simulation has no cmdlet calls")
    command = translate_fault(fault, script.nodes)
    lifetime_s = fault.lifetime_s
    if lifetime_s is not None:
        healing_command(command, script)
    takes_role = fault.name not in ("kill-guest", "cut-network", "partition")
    is_role = takes_role and fault.target in ROLES and fault.target not in script.nodes
    return Translation(
        commands=(command,),
        fault=fault,
        role=fault.target if is_role else "",
        step=None if trigger is None else Step(trigger.point),
        lifetime_s=lifetime_s,
    )


def _heal_of(injection: Translation, script: Script) -> Translation:
    command = healing_command(injection.commands[0], script)
    return replace(injection, commands=(command,), is_heal=True, step=None, lifetime_s=None)


def _with_timed_heals(lines: list[Line], script: Script) -> list[Line]:
    """Turn the `for=` of a fault at a fixed time into a line, which a live lab can follow."""
    translations = [line.translation for line in lines if line.translation]
    healed_by_line = [each.fault for each in translations if each.is_heal]
    result = list(lines)
    for line in lines:
        injection = line.translation
        if injection is None or injection.lifetime_s is None or not isinstance(line.when, float):
            continue
        if injection.step or injection.fault in healed_by_line:
            continue
        index = result.index(line)
        result[index] = replace(line, translation=replace(injection, lifetime_s=None))
        end_s = line.when + injection.lifetime_s
        later = (
            at
            for at, other in enumerate(result)
            if at > index and isinstance(other.when, float) and other.when >= end_s
        )
        heal = Line(end_s, f"heal {line.text}", line.number, _heal_of(injection, script))
        result.insert(next(later, len(result)), heal)
    return result


def _refuse_overlaps(script: Script) -> None:
    """A live lab keeps two faults of one target apart, but one short verb would heal both."""
    active: dict[str, int] = {}
    for line in script.lines:
        command = " ".join(line.command)
        active.pop(command, None)
        injection = line.translation
        if injection and injection.fault and injection.is_exact:
            for undo in undo_commands(command)[:1]:
                if undo in active:
                    reason = f"the simulation cannot add this fault to that of line {active[undo]}"
                    raise ScriptError(line.number, reason)
                active[undo] = line.number
