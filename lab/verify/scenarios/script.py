"""The parser for scenario scripts. The syntax is in docs/reference/scenarios.md.

`lab.verify.scenarios.simulated.runner` runs a script in simulation, and
`lab.verify.scenarios.judged.runner` on real processes.
"""

import re
import shlex
from collections import Counter
from collections.abc import KeysView, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from lab.common.errors import TopologyError
from lab.topology.san import volume_names
from lab.topology.topology import Topology, find_topology
from lab.topology.unemulated import require_emulated
from lab.verify.scenarios.aliases import standard_form
from lab.verify.scenarios.expectations import Expectation, parse_expectation
from lab.verify.scenarios.live_commands import is_live_command
from lab.verify.scenarios.translation import Translation
from lab.verify.scenarios.triggers import Trigger, parse_trigger
from protocol.json_text import DIGITS_MAX
from protocol.names import STEPS_BY_NAME, Step, VolumeName
from protocol.suggestions import abridged
from protocol.windows.personalities import Personality

STEPS = {step.value: step for step in Step} | STEPS_BY_NAME
LIVE_SETTINGS = ("links", "classes", "coordinators")
SETTING_KEYS = (
    "nodes",
    "volumes",
    "guest",
    "mode",
    "coordinator-host",
    "grace",
    "personality",
    "strict",
    "noise",
    "seed",
    "topology",
    "until",
    "speed",
    "events",
    *LIVE_SETTINGS,
)

QUOTED_CHARS_MAX = 16_384
"""The limit of a line's settings or conditions: shlex takes quadratic time in a token's length."""

CREATES_VM = re.compile(r"(?:^vm|(?:^run|&&)\s+vm\s+create) \s*(\S+)")

WHEN = re.compile(r"""((?:[^":]|"[^"]*")+): *(.+)""")
"""Matches `CONDITIONS: COMMAND`. A colon inside quotes does not end the conditions."""


class ScriptError(ValueError):
    """An error in a script. `line` counts from 1."""

    def __init__(self, line: int, message: str) -> None:
        super().__init__(abridged(message))
        self.line = line


@dataclass(frozen=True, slots=True)
class Line:
    """A command and when it runs: in seconds after the cluster formed, at a migration step, or on a
    trigger.
    """

    when: float | Step | Trigger
    text: str
    number: int = 1
    """The line number in the file."""

    translation: Translation | None = None
    """Of a `fault` or `run` line, once its script has been prepared for the simulation."""

    @property
    def commands(self) -> list[list[str]]:
        """`command`, and the translated commands that follow it after `&&`."""
        if self.translation is None:
            return [standard_form(self.text.split())]
        return [list(words) for words in self.translation.commands]

    @property
    def command(self) -> list[str]:
        """The tokens in standard form, whichever aliases the script uses."""
        return self.commands[0]

    @property
    def repeats(self) -> bool:
        """Whether the line's trigger has an `every`, `times` or `chance` modifier."""
        return isinstance(self.when, Trigger) and not self.when.is_one_shot


@dataclass(frozen=True)
class Script:
    """A parsed script. What is looked up for each of its lines is cached."""

    settings: Mapping[str, str]
    lines: tuple[Line, ...]
    has_verbose_log: bool
    """Whether the log also shows views and the witness's holder. Any `with` line turns this on."""

    any_node_vms: frozenset[str] = frozenset()
    """VMs whose placement depends on a race, so that live and simulated runs may differ."""

    expectations: tuple[Expectation, ...] = ()
    setting_lines: Mapping[str, int] = field(default_factory=dict)
    """The line number of each key of `settings`."""

    description: str = ""
    """The comment in the first line."""

    topology: Topology | None = None
    """The lab that `with topology` names, in place of one that the other settings describe."""

    @property
    def nodes(self) -> tuple[str, ...]:
        if self.topology is not None:
            return self.topology.members
        return tuple(f"node{number}" for number in range(1, int(self.settings["nodes"]) + 1))

    @property
    def volumes(self) -> tuple[VolumeName, ...]:
        """The shared volumes on the SAN. Each VM gets a disk on one of them."""
        if self.topology is not None:
            return tuple(map(VolumeName, volume_names(self.topology).values()))
        count = int(self.settings.get("volumes", "0"))
        return tuple(VolumeName(f"Volume{number}") for number in range(1, count + 1))

    @cached_property
    def vms(self) -> tuple[str, ...]:
        """The topology's VMs, and those that the script creates."""
        created = (name for line in self.lines for name in CREATES_VM.findall(line.text))
        return (*(self.topology.vms if self.topology else ()), *created)

    @cached_property
    def first_live_line(self) -> int | None:
        """The number of the first line that the simulation cannot run without a translation."""
        settings = [number for key, number in self.setting_lines.items() if key in LIVE_SETTINGS]
        commands = [line.number for line in self.lines if is_live_command(line.text)]
        return min([*settings, *commands], default=None)

    @property
    def creates_linux_vms(self) -> bool:
        """Whether the script's `vm` commands create Linux VMs on a live lab."""
        return self.settings.get("guest") == "linux"

    @property
    def linux_vms(self) -> tuple[str, ...]:
        """The VMs that have a Linux guest on a live lab."""
        if self.topology is not None:
            return tuple(name for name, vm in self.topology.vms.items() if vm.guest == "linux")
        return self.vms if self.creates_linux_vms else ()

    @property
    def has_classes(self) -> bool:
        """Whether the cluster has one network, which traffic classes divide."""
        return self.settings.get("classes") == "on"

    @property
    def ends_settled(self) -> bool:
        """Whether the run ends when the cluster has stopped reacting, healthy or not."""
        return self.settings.get("until") == "settled"

    @property
    def is_coordinator_everywhere(self) -> bool:
        """Whether the failure of a link or a network leaves the paths to the coordinator."""
        return self.settings.get("coordinator-host") == "all"

    @property
    def personality(self) -> Personality:
        if self.topology is not None:
            return Personality(self.topology.personality)
        return Personality(self.settings.get("personality", Personality.R2008))

    @property
    def is_strict(self) -> bool:
        return self.topology.strict if self.topology else self.settings.get("strict") == "on"

    @property
    def grace_s(self) -> float:
        """QuorumGraceTime, in a script without a topology."""
        return float(self.settings.get("grace", 0))

    @property
    def speed(self) -> int:
        """How many times shorter the timers of its topology are on a live lab."""
        return int(self.settings.get("speed", "1"))

    @property
    def seed(self) -> int:
        """The default seed of the simulation."""
        return int(self.settings.get("seed", "0"))

    @property
    def steps(self) -> frozenset[Step]:
        """The migration steps that trigger a command."""
        line_steps = frozenset(line.when for line in self.lines if isinstance(line.when, Step))
        return line_steps.union(*(trigger.steps for trigger in self.triggers))

    @property
    def expectation_texts(self) -> frozenset[str]:
        """The text of each `expect` line."""
        return frozenset(expectation.text for expectation in self.expectations)

    @property
    def limits_blackouts(self) -> bool:
        """Whether an expectation bounds the blackout."""
        return any(expectation.limits_blackouts for expectation in self.expectations)

    @property
    def needs_clients(self) -> bool:
        """Whether clients must send requests to the VMs during the run."""
        return any(expectation.needs_clients for expectation in self.expectations)

    @property
    def triggers(self) -> tuple[Trigger, ...]:
        return tuple(line.when for line in self.lines if isinstance(line.when, Trigger))

    @cached_property
    def verb_counts(self) -> Counter[str]:
        """How often each command occurs, by its first token in standard form."""
        return Counter(command[0] for line in self.lines for command in line.commands)

    @cached_property
    def vm_names(self) -> KeysView[str]:
        """`vms`, as an ordered set."""
        return dict.fromkeys(self.vms).keys()

    @cached_property
    def node_names(self) -> KeysView[str]:
        """The nodes and the spares, as an ordered set."""
        return dict.fromkeys((*self.nodes, *self.spares)).keys()

    def has_command(self, *tokens: str) -> bool:
        """Return whether any command, in standard form, begins with these tokens."""
        return any(tuple(line.command[: len(tokens)]) == tokens for line in self.lines)

    @cached_property
    def spares(self) -> tuple[str, ...]:
        """Nodes that the script adds and that are not initial members."""
        if self.topology is not None:
            return tuple(node for node in self.topology.nodes if node not in self.nodes)
        added = [node for line in self.lines if (node := _added_node(line))]
        return tuple(node for node in dict.fromkeys(added) if node not in self.nodes)


def _added_node(line: Line) -> str:
    match line.commands[-1]:
        case ["add", *name] if line.translation is None:
            return " ".join(name)
        case ["add", node] | ["run", "node", "join", node] if re.fullmatch(r"node\d+", node):
            return node
    return ""


def parse(text: str, folder: Path = Path(), topology: Topology | None = None) -> Script:
    """Parse a script. Raises ScriptError for the first invalid line.

    The file of `with topology` is relative to `folder`. It is not read if `topology` is given.
    """
    settings, setting_lines = {"nodes": "3"}, dict[str, int]()
    lines: list[Line] = []
    expectations: list[Expectation] = []
    any_node_vms = set[str]()
    for number, raw in enumerate(text.splitlines(), 1):
        tokens = raw.partition("#")[0].split(maxsplit=1)
        if not tokens:
            continue
        try:
            if not raw.replace("\t", " ").isprintable():
                raise ValueError("the line contains a non-printable character")
            if re.search(rf"(?<!\d)\d{{{DIGITS_MAX + 1}}}", raw.partition("#")[0]):
                raise ValueError(f"a number has at most {DIGITS_MAX} digits")
            if len(tokens) == 1:
                raise ValueError(
                    f"incomplete line {tokens[0]!r}: expected a time or trigger, followed by a "
                    "command"
                )
            match tokens[0], tokens[1].strip():
                case "with", _:  # a quoted path may contain a #
                    pairs = _parse_settings(raw.split(maxsplit=1)[1])
                    if "topology" in pairs:
                        topology = topology or _load_topology(pairs["topology"], folder)
                    settings.update(pairs)
                    setting_lines.update(dict.fromkeys(pairs, number))
                case "any-node", rest:
                    any_node_vms.update(rest.split())
                case "expect", rest:
                    expectations.append(parse_expectation(_tokenize(rest), rest, number))
                case when, rest:
                    lines.append(parse_line(when, rest, number))
        except ValueError as exc:
            raise ScriptError(number, str(exc)) from exc
    first = text.partition("\n")[0]
    description = (
        first.removeprefix("#").strip()
        if first.startswith("#")
        else "The cluster is healthy at the end."
    )
    return Script(
        settings,
        tuple(lines),
        bool(setting_lines),
        frozenset(any_node_vms),
        tuple(expectations),
        setting_lines,
        description,
        topology.with_strict() if topology and settings.get("strict") == "on" else topology,
    )


def _load_topology(name: str, folder: Path) -> Topology:
    try:
        topology = find_topology(name, folder)
    except TopologyError as exc:
        raise ValueError(str(exc)) from exc
    require_emulated(topology)
    return topology


def parse_line(when: str, rest: str, number: int = 1) -> Line:
    """Parse a command line from its first token and the remainder.

    Raises ValueError on invalid syntax.
    """
    return Line(*_parse_when(when, rest), number)


def _check_length(text: str) -> None:
    if len(text) > QUOTED_CHARS_MAX:
        raise ValueError(f"the line is too long: the limit is {QUOTED_CHARS_MAX} characters")


def _parse_settings(rest: str) -> dict[str, str]:
    _check_length(rest)
    tokens = shlex.split(rest, comments=True)
    if len(tokens) % 2:
        raise ValueError(f"missing value in 'with {rest}': expected pairs such as nodes 3")
    pairs = dict(zip(tokens[::2], tokens[1::2], strict=True))
    if unknown := sorted(pairs.keys() - set(SETTING_KEYS)):
        raise ValueError(
            f"unknown setting {', '.join(unknown)}: expected one of {', '.join(SETTING_KEYS)}"
        )
    return pairs


def _parse_when(when: str, rest: str) -> tuple[float | Step | Trigger, str]:
    """Return the time, step or trigger of a line, and its command."""
    if when == "when":
        match = WHEN.fullmatch(rest)
        if match is None:
            raise ValueError(f"missing command in 'when {rest}': write it after a colon")
        return parse_trigger(_tokenize(match[1])), match[2]
    if when in STEPS:
        return STEPS[when], rest
    try:
        return float(when), rest
    except ValueError:
        raise ValueError(
            f"invalid time {when!r}: expected seconds, a step such as S6, or when CONDITION:"
        ) from None


def _tokenize(text: str) -> list[str]:
    """Split text into tokens.

    A quoted string is one token, and operators such as < need no spaces.
    """
    _check_length(text)
    lexer = shlex.shlex(text, posix=True, punctuation_chars="<=>")
    lexer.whitespace_split = True
    return list(lexer)
