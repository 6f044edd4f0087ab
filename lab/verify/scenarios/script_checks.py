"""Static validation of a script: unknown commands and names, times out of order, and conditions
that can never hold.
"""

import contextlib
import itertools
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from coordinator.store.group_properties import GROUP, RESOURCE
from lab.topology.constants import CLOCK_RATES
from lab.topology.marked_yaml import did_you_mean
from lab.topology.parts import WITNESS_KINDS
from lab.topology.san import SAN
from lab.topology.values import check_name, parse_link_rate
from lab.verify.scenarios.aliases import (
    LINK_CUTS,
    NAMED_CUTS,
    OLD_VERBS,
    SHORTHANDS,
    SYNONYMS,
)
from lab.verify.scenarios.conditions import (
    COMPARE,
    AttemptEnded,
    Comparison,
    Condition,
    RunsOn,
    StepReached,
)
from lab.verify.scenarios.live_commands import (
    VERBS,
    HealFault,
    InjectFault,
    Recover,
    RunCommands,
    is_live_command,
    parse_live_command,
)
from lab.verify.scenarios.requests import OPERATOR_COMMANDS, matches, parse_setting
from lab.verify.scenarios.script import Line, Script, ScriptError
from lab.verify.scenarios.translation import translate_fault
from lab.verify.scenarios.triggers import Trigger
from protocol.names import QuorumMode
from protocol.suggestions import closest_match
from protocol.units import plural
from protocol.vm_settings.table import SETTINGS
from protocol.windows.personalities import Personality

MIGRATING_COMMANDS = ("migrate", "drain", "shutdown", "stop-node")
"""Commands that can start a migration."""

MIGRATION_METRICS = ("blackout", "rounds", "round", "sent")

NODES_MAX, VOLUMES_MAX = 16, 8
DURATION_MAX_S = 3600.0
COORDINATOR_HOSTS = ("c1", "c2")
COORDINATOR = "coordinator"
MODES = tuple(mode.value for mode in QuorumMode)
PERSONALITIES = tuple(personality.value for personality in Personality)
SPEEDS = ("1", "2", "3", "4", "5")
GUESTS = ("synthetic", "linux")
NOISE = ("off", "on")
ENDS = ("healthy", "settled")
BESIDE_TOPOLOGY = ("topology", "until", "speed", "events", "seed", "noise", "coordinator-host")
"""The settings for which a topology has no key."""

COMMANDS = (
    *(command.form for command in OPERATOR_COMMANDS),
    *("kill PROGRAM", "restart PROGRAM", "pause PROGRAM", "pause-agent PROGRAM", "unpause PROGRAM"),
    *("kill-guest VM", "takeover coordinator", "storage-fails NODE", "cut-witness NODE"),
    *("witness down", "witness up"),
    *("cut HOST HOST", "isolate NODE", "partition HOSTS HOSTS", "partition HOSTS HOSTS HOSTS"),
    *("cut-network NETWORK", "cut-link NODE NETWORK"),
    *("drop-outbound NODE", "drop-inbound NODE", "heal CUT", "heal CUT CUT", "heal CUT CUT CUT"),
    *("clock NODE RATE", "sync"),
)
"""The syntax of each command. Upper-case tokens are placeholders."""

UNDOES = {"restart": ("kill",), "unpause": ("pause", "pause-agent")}
"""The commands of which one must precede `restart` or `unpause`."""


@dataclass
class _CheckState:
    """The lab's state after the lines that have been checked so far."""

    script: Script
    has_witness: bool
    vms: dict[str, None] = field(default_factory=dict)
    cuts: set[tuple[str, ...]] = field(default_factory=set)
    faulted: dict[str, str] = field(default_factory=dict)
    """For each program that is currently killed or paused, the verb that did it."""

    live_faults: list[InjectFault] = field(default_factory=list)
    time_s: float = 0.0

    def valid_values(self, placeholder: str) -> Collection[str]:
        """Return the valid values of a placeholder. An empty result allows any value."""
        if placeholder == "VM":
            return self.vms or ("no VMs yet",)
        return self._constant_values.get(placeholder, ())

    @cached_property
    def _constant_values(self) -> dict[str, Collection[str]]:
        nodes = tuple(self.script.node_names)
        hosts = (*nodes, *COORDINATOR_HOSTS)
        topology = self.script.topology
        san = (SAN,) if self.script.volumes or (topology and topology.san) else ()
        values = {
            "NODE": nodes,
            "PROGRAM": (*nodes, COORDINATOR, *san),
            "HOST": (*hosts, *san),
            "VOLUME": self.script.volumes or ("no volumes (add 'with volumes 1')",),
            "HOSTS": hosts,
            "NETWORK": tuple(topology.networks) if topology else ("no networks (add a topology)",),
            "MODE": MODES,
            "RELEASE": PERSONALITIES,
            "VERSION": SETTINGS["version"].choices,
        }
        return {placeholder: dict.fromkeys(names) for placeholder, names in values.items()}


def find_error(script: Script) -> ScriptError | None:
    """Return the first error in the script, or None."""
    return next(_find_errors(script), None)


def _find_errors(script: Script) -> Iterator[ScriptError]:
    for key, message in _check_settings(script):
        yield ScriptError(script.setting_lines.get(key, 1), message)
    state = _CheckState(script, has_witness=script.settings.get("mode") in WITNESS_KINDS)
    if (topology := script.topology) is not None:
        state.has_witness = topology.quorum.witness is not None
        state.vms = dict.fromkeys(topology.vms)
    for line in script.lines:
        messages = itertools.chain(_check_when(line, state), _check_line(line, state))
        yield from (ScriptError(line.number, message) for message in messages)
    for expectation in script.expectations:
        if message := _check_satisfiable(expectation.condition, script):
            yield ScriptError(expectation.line, f"'expect {expectation.text}': {message}")


def _check_settings(script: Script) -> Iterator[tuple[str, str]]:
    """Yield the key and an error message for each invalid `with` setting."""
    settings = script.settings
    for key in script.setting_lines if script.topology else ():
        if key not in BESIDE_TOPOLOGY and (key, settings[key]) != ("strict", "on"):
            yield key, f"{key} cannot be combined with a topology: set it in the topology"
    if not settings["nodes"].isdecimal() or not 1 <= int(settings["nodes"]) <= NODES_MAX:
        yield "nodes", f"invalid number of nodes {settings['nodes']!r}: expected 1 to {NODES_MAX}"
        return
    volumes = settings.get("volumes", "0")
    if not volumes.isdecimal() or int(volumes) > VOLUMES_MAX:
        yield "volumes", f"invalid number of volumes {volumes!r}: expected 0 to {VOLUMES_MAX}"
        return
    choices = {"mode": MODES, "personality": PERSONALITIES, "noise": NOISE, "until": ENDS}
    choices |= {"events": NOISE, "strict": NOISE, "speed": SPEEDS, "guest": GUESTS}
    choices["coordinators"] = ("1", "2", "3")
    choices["classes"] = NOISE
    if script.has_classes and "links" not in settings:
        yield "classes", "classes needs links with a rate: add a setting such as links 100Mbit/s"
    if "links" in settings:
        try:
            parse_link_rate(settings["links"])
        except ValueError as error:
            yield "links", str(error)
    if "speed" in settings and script.topology is None:
        yield (
            "speed",
            "speed needs a topology: without one, a live lab is always five times as fast",
        )
    for key, tokens in choices.items():
        if key in settings and settings[key] not in tokens:
            yield key, f"invalid {key} {settings[key]!r}: {did_you_mean(settings[key], tokens)}"
    if not settings.get("grace", "1").replace(".", "", 1).isdecimal():
        yield "grace", f"invalid grace period {settings['grace']!r}: expected a number of seconds"
    if not settings.get("seed", "0").isdecimal():
        yield "seed", f"invalid seed {settings['seed']!r}: expected a whole number"
    hosts = (*script.nodes, *COORDINATOR_HOSTS)
    host = settings.get("coordinator-host", hosts[0])
    if host not in hosts and not script.is_coordinator_everywhere:
        yield "coordinator-host", f"invalid coordinator-host {host!r}: {did_you_mean(host, hosts)}"


def _check_when(line: Line, state: _CheckState) -> Iterator[str]:
    match line.when:
        case Trigger(conditions):
            yield from filter(
                None, (_check_satisfiable(condition, state.script) for condition in conditions)
            )
        case float(when_s):
            if not 0 <= when_s <= DURATION_MAX_S:
                yield f"the time must be 0 to {DURATION_MAX_S:g} s after the cluster has formed"
            elif when_s < state.time_s:
                yield f"{when_s:g} s is in the past: an earlier line runs at {state.time_s:g} s"
            state.time_s = max(state.time_s, when_s)


def _check_live_command(text: str, state: _CheckState) -> Iterator[str]:
    try:
        command = parse_live_command(text)
    except ValueError as error:
        yield str(error)
        return
    match command:
        case InjectFault():
            state.live_faults.append(command)
            faulted = dict(state.faulted)
            with contextlib.suppress(ValueError):  # so that a short verb may heal it
                list(_check_sequence(translate_fault(command, state.script.nodes), state))
            state.faulted |= faulted
        case HealFault(fault) if fault in state.live_faults:
            state.live_faults.remove(fault)
        case HealFault():
            yield "no such fault is active: repeat the words of an earlier fault line"
        case RunCommands(commands):
            created = (words[2:3] for words in commands if words[:2] == ("vm", "create"))
            state.vms.update(dict.fromkeys(itertools.chain(*created)))
        case Recover():
            state.live_faults.clear()


def _check_line(line: Line, state: _CheckState) -> Iterator[str]:
    text = line.text
    translation = line.translation
    if translation is None and is_live_command(text):
        yield from (f"{text!r}: {message}" for message in _check_live_command(text, state))
    elif translation is None:
        yield from _check_command(text, line.command, state)
    elif not translation.is_heal:  # its fault has the same names
        for command in translation.commands:
            node = state.script.nodes[0]
            tokens = [node if word and word == translation.role else word for word in command]
            yield from _check_command(text, tokens, state)


def _check_command(command: str, tokens: Sequence[str], state: _CheckState) -> Iterator[str]:
    forms = [form.split() for form in (*COMMANDS, *SHORTHANDS)]
    candidates = [form for form in forms if form[0] == tokens[0]]
    form = next((form for form in candidates if matches(form, tokens)), None)
    verb = tokens[1] if tokens[0] == "heal" and len(tokens) == 3 else tokens[0]
    if verb in OLD_VERBS and verb not in state.valid_values("HOST"):
        yield f"{verb!r} has been renamed: write {OLD_VERBS[verb]!r} in {command!r}"
    elif not candidates:
        verbs = dict.fromkeys(form[0] for form in forms)
        typo = closest_match(tokens[0], [*verbs, *VERBS, *SYNONYMS])
        hint = did_you_mean(tokens[0], [typo] if typo else verbs)
        yield f"unknown command {command!r}: {hint}"
    elif form is None:
        expected = " or ".join(" ".join(form) for form in candidates)
        yield f"invalid command {command!r}: expected {expected}"
    else:
        yield from (f"{command!r}: {message}" for message in _check_arguments(form, tokens, state))


def _check_arguments(
    form: Sequence[str], tokens: Sequence[str], state: _CheckState
) -> Iterator[str]:
    for placeholder, token in zip(form, tokens, strict=True):
        known = state.valid_values(placeholder)
        for part in token.split(",") if placeholder == "HOSTS" else (token,):
            if known and part not in known:
                yield f"unknown name {part!r}: {did_you_mean(part, known)}"
        number = token.partition("=")[2] if placeholder == "NAME=NUMBER" else token
        if placeholder.endswith("NUMBER") and not number.isdecimal():
            yield f"invalid number {number!r}"
        if placeholder.endswith("=VALUE"):
            yield from _check_setting(placeholder, *parse_setting(token))
        if placeholder == "RATE" and not _is_clock_rate(token):
            yield f"invalid clock rate {token!r}: expected {CLOCK_RATES[0]} to {CLOCK_RATES[1]}"
    yield from _check_sequence(tokens, state)


def _check_setting(placeholder: str, name: str, value: Any) -> Iterator[str]:
    known = SETTINGS if placeholder == "SETTING=VALUE" else {**GROUP, **RESOURCE}
    if name not in known:
        yield f"unknown name {name!r}: {did_you_mean(name, known)}"
    elif known is SETTINGS and not SETTINGS[name].accepts(value):
        yield f"invalid {name} {value!r}: expected {SETTINGS[name].expected}"


def _is_clock_rate(token: str) -> bool:
    low, high = CLOCK_RATES
    return token.replace(".", "", 1).isdecimal() and low <= float(token) <= high


def _check_sequence(tokens: Sequence[str], state: _CheckState) -> Iterator[str]:
    """Check that the earlier lines allow this command, and apply it to `state`."""
    match tokens:
        case ["vm", name, *_]:
            state.vms[name] = None
            try:
                check_name(name)
            except ValueError as exc:
                yield str(exc)
            if name != name.lower():
                yield f"invalid name {name!r}: scenarios are written in lower case"
        case ["quorum", mode]:
            state.has_witness = mode in WITNESS_KINDS
        case ["witness" | "cut-witness", _] if not state.has_witness:
            yield (
                "the lab has no witness: add a setting such as 'with mode "
                f"{QuorumMode.DISK_ONLY.value}'"
            )
        case ["cut", host, other] if SAN in (host, other) and host not in state.script.node_names:
            yield f"only nodes have paths to the SAN: write 'cut NODE {SAN}'"
        case ["cut-link", node, network] if not _has_link(state.script, node, network):
            yield f"{node} has no link to {network}"
        case [verb, *_] if verb in (*NAMED_CUTS, *LINK_CUTS):
            state.cuts.add(tuple(tokens))
        case ["cut" | "isolate" | "partition", *names]:
            state.cuts.add(tuple(names))
        case ["heal", *names] if tuple(names) not in state.cuts:
            yield "no earlier line makes a cut with these names"
        case ["kill" | "pause" | "pause-agent" as how, target]:
            state.faulted[target] = how
        case ["restart" | "unpause" as how, target] if (
            state.faulted.pop(target, "") not in UNDOES[how]
        ):
            yield f"there is no earlier {' or '.join(UNDOES[how])} to undo"


def _has_link(script: Script, node: str, network: str) -> bool:
    topology = script.topology
    return topology is not None and node in topology.nodes and network in topology.networks_of(node)


def _check_satisfiable(condition: Condition, script: Script) -> str:
    """Return why the condition can never hold in this script, or an empty string if it can."""
    verbs = script.verb_counts
    migrations = verbs["migrate"]
    match condition:
        case RunsOn(vm, node):
            for name, known in ((vm, script.vm_names), (node, script.node_names)):
                if name not in known:
                    return f"unknown name {name!r}: {did_you_mean(name, known)}"
        case _ if verbs["run"] or verbs["cmdlet"]:
            pass  # they may start any number of migrations and VMs
        case AttemptEnded(attempt) if not verbs["drain"] and not 1 <= attempt <= migrations:
            return (
                f"there is no attempt {attempt}: the script requests "
                f"{plural(migrations, 'migration')}"
            )
        case StepReached(attempt) if not (
            attempt and any(verbs[verb] for verb in MIGRATING_COMMANDS)
        ):
            return f"the script starts no migration, so there is no attempt {attempt}"
        case Comparison(metric) if metric in MIGRATION_METRICS and not (
            migrations or verbs["drain"]
        ):
            return f"the script starts no migration, so {metric!r} is never measured"
        case Comparison(metric, operator, bound):
            limit = _upper_limit(metric, script)
            values = [0.0, min(bound, limit), max(0.0, bound - 1), limit]
            if not any(COMPARE[operator](value, bound) for value in values if value <= limit):
                return f"{metric} is never {operator} {bound:g}"
    return ""


def _upper_limit(metric: str, script: Script) -> float:
    """Return the largest value that the metric can have in this script."""
    match metric:
        case "sent":
            return 1.0
        case "members":
            return float(len(script.nodes) + len(script.spares))
        case "running":
            return float(len(script.vms))
    return float("inf")
