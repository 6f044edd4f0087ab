"""Translates one `fault` or `run` line into the short verbs that the simulation executes."""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from cli.confirmation import QUORUM_PHRASE
from coordinator.store.group_properties import GROUP, RESOURCE
from lab.verify.scenarios.aliases import standard_form
from lab.verify.scenarios.live_commands import InjectFault
from protocol.names import Step

Words = tuple[str, ...]

SHORT_VERBS = {
    "vm create NEW": "vm NEW",
    "vm create NEW --node NODE": "vm NEW on NODE",
    "vm create NEW --node NODE --version VERSION": "vm NEW on NODE version VERSION",
    "vm start VM": "start VM",
    "vm stop VM": "stop VM",
    "vm save VM": "save VM",
    "vm eject VM": "eject VM",
    "vm upgrade VM": "upgrade-vm VM",
    "group set VM PROPERTY=VALUE": "set VM PROPERTY=VALUE",
    "migrate VM": "migrate VM",
    "migrate VM --to NODE": "migrate VM to NODE",
    "drain NODE": "drain NODE",
    "resume NODE": "resume NODE",
    "resume NODE --failback Immediate": "failback NODE",
    "node pause NODE --drain": "drain NODE",
    "node resume NODE": "resume NODE",
    "node join NODE": "add NODE",
    "node evict NODE --yes": "evict NODE",
    "node stop NODE": "stop-node NODE",
    "node start NODE": "start-node NODE",
    "node start NODE --clear-quarantine": "clear-quarantine NODE",
    "node weight NODE NUMBER": "weight NODE NUMBER",
    "node upgrade NODE --to RELEASE": "upgrade NODE to RELEASE",
    "cluster set NAME=NUMBER": "set NAME=NUMBER",
    "cluster upgrade --yes": "upgrade-cluster",
    "cluster stop": "stop-cluster",
    "cluster start": "start-cluster",
    "quorum set NodeMajority": "quorum NodeMajority",
    f"quorum force NODE --confirm '{QUORUM_PHRASE}'": "force-quorum NODE",
    "csv move VOLUME --to NODE": "move VOLUME to NODE",
    "csv redirect VOLUME on": "redirect VOLUME",
    "csv redirect VOLUME off": "direct VOLUME",
}
"""The short verb of each `hvlab` command that has one. Upper-case tokens are placeholders."""

FLAGS = ("--yes", "--drain", "--clear-quarantine")
GUEST_OPTIONS = ("--memory", "--workload", "--fill", "--disk")
"""The options of `vm create` that the simulation ignores, because it has its own guest."""

ROLES = ("source", "target", "owner", "random")
TIMING_OPTIONS = ("at", "nth", "for")
PROGRAM_FAULTS = ("kill", "pause", "pause-agent")
TARGETED_FAULTS = (
    *("kill-guest", "storage-fails", "fast-clock", "slow-clock", "isolate", "drop-outbound"),
    *("drop-inbound", "cut-network", "cut-witness", "cut-san"),
)
UNTARGETED_FAULTS = (
    *("kill-coordinator", "pause-coordinator", "kill-san", "pause-san", "witness-down", "cancel"),
)
CUTS_BY_DIRECTION = {"both": "isolate", "out": "drop-outbound", "in": "drop-inbound"}
VM_RESOURCE = "Virtual Machine "


@dataclass(frozen=True, slots=True)
class Translation:
    """What a `fault`, `heal fault` or `run` line means in short verbs."""

    commands: tuple[Words, ...]
    """Each runs once the previous one has succeeded. A fault or a heal has one."""

    guests: tuple[Mapping[str, str], ...] = ()
    """The `GUEST_OPTIONS` of each command of a `run` line."""

    fault: InjectFault | None = None
    is_heal: bool = False
    role: str = ""
    """The word of the command that stands for a node which is chosen when the fault fires."""

    step: Step | None = None
    lifetime_s: float | None = None
    """Only for a fault whose start is not known in advance. Others get a line that heals them."""

    @property
    def is_exact(self) -> bool:
        """Whether its one short verb says all that the line does."""
        is_deferred = self.role or self.step or self.lifetime_s is not None
        return len(self.commands) == 1 and not is_deferred and not any(self.guests)


def split_options(words: Sequence[str]) -> tuple[list[str], dict[str, str]]:
    """Separate a command's options from its other words. A flag has an empty value."""
    arguments = []
    options = {}
    remaining = iter(words)
    for word in remaining:
        name, has_value, value = word.partition("=")
        if not word.startswith("--"):
            arguments.append(word)
        else:
            options[name] = value if has_value or name in FLAGS else next(remaining, "")
    return arguments, options


def translate_command(words: Sequence[str]) -> tuple[Words, dict[str, str]]:
    """Return the short verb and the guest's options. Raises ValueError if there is no such verb."""
    arguments, options = split_options([word for word in words if word != "--json"])
    missing = ValueError(f"the simulation cannot run {shlex.join(words)!r}")
    guest = {}
    match arguments:
        case ["vm", "create", _]:
            guest = {name: options.pop(name) for name in GUEST_OPTIONS if name in options}
        case ["group", "set", _, setting] if setting.partition("=")[0] not in GROUP:
            raise missing
        case ["resource", "set", resource, setting] if resource.startswith(VM_RESOURCE):
            if options or setting.partition("=")[0] not in RESOURCE.keys() - GROUP.keys():
                raise missing
            return ("set", resource.removeprefix(VM_RESOURCE), setting), {}
    for form, verb in SHORT_VERBS.items():
        form_arguments, form_options = split_options(shlex.split(form))
        if form_options.keys() == options.keys():
            pattern = [*form_arguments, *form_options.values()]
            given = [*arguments, *(options[name] for name in form_options)]
            if short := _rewrite(given, pattern, verb.split()):
                return short, guest
    raise missing


def command_for(tokens: Sequence[str]) -> Words:
    """Return the `hvlab` command that a short verb stands for, or nothing if there is none."""
    commands = (
        _rewrite(tokens, verb.split(), shlex.split(form)) for form, verb in SHORT_VERBS.items()
    )
    return next(filter(None, commands), ())


def _rewrite(words: Sequence[str], pattern: Sequence[str], template: Sequence[str]) -> Words:
    """Fill in `template` if the words match `pattern`. Otherwise return nothing."""
    if len(words) != len(pattern):
        return ()
    values = dict(zip(pattern, words, strict=True))
    if any(word != value and not word.isupper() for word, value in values.items()):
        return ()
    return tuple(values.get(word, word) for word in template)


def translate_fault(fault: InjectFault, nodes: Sequence[str]) -> Words:
    """Return the short verb, without the fault's timing. Raises ValueError if there is none."""
    options = {key: str(value) for key, value in fault.options.items() if key not in TIMING_OPTIONS}
    name = fault.name
    target = fault.target
    if name == "pause" and options.pop("agent-only", ""):
        name = "pause-agent"
    if name in ("cut", "isolate") and "peer" in options:
        words = ["cut", _host(target), _host(options.pop("peer"))]
    elif name in ("cut", "isolate") and options.get("direction", "both") in CUTS_BY_DIRECTION:
        words = [CUTS_BY_DIRECTION[options.pop("direction", "both")], target]
    elif name == "cut-network" and "node" in options:
        words = ["cut-link", options.pop("node"), target]
    elif name == "partition":
        groups = [group.split(",") for group in target.replace("|", " ").split()]
        if len(groups) == 1:
            groups.append([node for node in nodes if node not in groups[0]])
        words = [name, *(",".join(map(_host, group)) for group in groups)]
    elif name in PROGRAM_FAULTS:
        words = [name, "coordinator" if target == "leader" and target not in nodes else target]
    elif name in (TARGETED_FAULTS if target else UNTARGETED_FAULTS):
        words = [name, target] if target else [name]
    else:
        raise ValueError(f"the simulation cannot inject {f'{name} {target}'.strip()!r}")
    if options:
        raise ValueError(f"the simulation cannot inject {name} with {', '.join(options)}")
    return tuple(standard_form(words))


def _host(name: str) -> str:
    return "c1" if name == "coordinator" else name
