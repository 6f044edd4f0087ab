"""Parses the script commands `fault`, `heal fault`, `run`, `cmdlet` and `recover`."""

import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from cli.errors import UsageError
from lab.faults.catalog import CATALOG
from lab.topology.marked_yaml import did_you_mean

RECOVER = "recover"
VERBS = ("fault", "run", "cmdlet", RECOVER)
LAB_FOLDER = "{lab}"
"""In the arguments of `run`, this stands for the lab's folder."""

RUNNABLE = (
    *("vm", "vhd", "checkpoint", "migrate", "cluster", "node", "drain", "resume", "quorum"),
    *("group", "resource", "disk", "csv", "job", "network", "power", "status", "validate"),
)
"""The commands that manage a cluster. A script starts no other program, and no other lab."""

SINGLE_WORD_COMMANDS = ("migrate", "drain", "resume")
NOT_RUNNABLE = (("vm", "ssh"), ("vm", "console"))
LAB_SELECTORS = ("--api", "--name")
CMDLET = re.compile(r"\w+-(Cluster|VM)\w*( [\w-]+)*", re.ASCII)
COUNTING_OPTIONS = ("nth", "times", "line")
FLAG_OPTIONS = ("after", "agent-only")
SCRIPT_OPTIONS = ("for", "line", *FLAG_OPTIONS)
"""The options that an experiment's fault does not take."""


@dataclass(frozen=True, slots=True)
class InjectFault:
    """`fault NAME TARGET key=value`, which has the options of `hvlab fault add`."""

    name: str
    target: str
    options: Mapping[str, str | int]

    @property
    def lifetime_s(self) -> float | None:
        from lab.faults.options import parse_lifetime  # deferred: slow to import

        return parse_lifetime(self.options)


@dataclass(frozen=True, slots=True)
class HealFault:
    fault: InjectFault


@dataclass(frozen=True, slots=True)
class RunCommands:
    """`hvlab` commands, of which each runs once the previous one has succeeded."""

    commands: tuple[tuple[str, ...], ...]


@dataclass(frozen=True, slots=True)
class Recover:
    """Heal all faults, put everything back into service, and require a healthy cluster."""


LiveCommand = InjectFault | HealFault | RunCommands | Recover


def is_live_command(text: str) -> bool:
    words = text.split()
    heals_fault = (
        words[:2] == ["heal", "fault"] and len(words) > 2 and CATALOG.get(words[2]) is not None
    )
    return words[0] in VERBS or heals_fault


def parse_live_command(text: str) -> LiveCommand | None:
    """Return None for a command of another kind. Raises ValueError if it is invalid."""
    if not is_live_command(text):
        return None
    match shlex.split(text):
        case ["fault", name, *arguments]:
            return parse_fault(name, arguments, in_script=True)
        case ["heal", "fault", name, *arguments]:
            return HealFault(parse_fault(name, arguments, in_script=True))
        case ["run", *words]:
            return _parse_run(words)
        case ["cmdlet", *words] if CMDLET.fullmatch(" ".join(words)):
            return RunCommands((("shell", "--command", " ".join(words)),))
        case ["cmdlet", *_]:
            raise ValueError("expected one cluster or VM cmdlet, whose arguments are plain words")
        case ["recover"]:
            return Recover()
    raise ValueError("expected 'fault NAME TARGET' or 'recover'")


def parse_fault(name: str, arguments: Sequence[str], *, in_script: bool = False) -> InjectFault:
    from lab.faults.live import LIVE_FAULTS  # deferred: slow to import
    from lab.faults.options import FIELDS, parse_lifetime, parse_options, parse_trigger

    known = CATALOG.get(name)
    if known is None or known.name not in LIVE_FAULTS:
        raise ValueError(f"unknown live fault {name!r}: {did_you_mean(name, LIVE_FAULTS)}")
    keys = [key for key in (*FIELDS, "at", *COUNTING_OPTIONS) if key not in SCRIPT_OPTIONS]
    keys += SCRIPT_OPTIONS if in_script else ()
    options: dict[str, str | int] = {}
    for key, value in (word.split("=", 1) for word in arguments if "=" in word):
        if key not in keys:
            raise ValueError(f"unknown option {key!r}: {did_you_mean(key, keys)}")
        if key in COUNTING_OPTIONS and not (value.isdecimal() and int(value)):
            raise ValueError(f"invalid {key} {value!r}: expected a number from 1")
        if key not in FLAG_OPTIONS:
            options[key] = int(value) if key in COUNTING_OPTIONS else value
        elif value == "true":
            options[key] = True
        elif value != "false":
            raise ValueError(f"invalid {key} {value!r}: expected true or false")
    try:
        parse_lifetime(options)
        parse_options(options)
        parse_trigger(options)
    except UsageError as error:
        raise ValueError(str(error)) from error
    target = " ".join(word for word in arguments if "=" not in word)
    return InjectFault(known.name, target, options)


def _parse_run(words: Sequence[str]) -> RunCommands:
    commands: list[list[str]] = [[]]
    for word in words:
        if word == "&&":
            commands.append([])
        elif word.partition("=")[0] in LAB_SELECTORS:
            raise ValueError(f"a script manages only its own lab: leave out {word}")
        else:
            commands[-1].append(word)
    for command in commands:
        if not command:
            raise ValueError("a command is missing: write one such as 'run vm save sql01'")
        if command[0] not in RUNNABLE:
            raise ValueError(f"cannot run {command[0]!r}: {did_you_mean(command[0], RUNNABLE)}")
        if tuple(command[:2]) in NOT_RUNNABLE:
            raise ValueError(f"{' '.join(command[:2])} needs a terminal: leave it out")
    return RunCommands(tuple(map(tuple, commands)))
