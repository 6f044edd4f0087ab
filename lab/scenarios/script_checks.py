"""Whether a script can be played at all: words that are none, hosts and VMs that nobody has,
moments that have passed, conditions that can never hold.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from lab.faults.clock_control import CLOCK_RATES
from lab.scenarios.aliases import NAMED_CUTS, OLD_VERBS, SHORTHANDS, SYNONYMS, standard_form
from lab.scenarios.condition_checks import impossible
from lab.scenarios.script import Line, Mistake, Script
from lab.scenarios.triggers import Trigger
from lab.topology.marked_yaml import did_you_mean
from lab.topology.parts import WITNESS_OF
from lab.topology.san import SAN
from lab.topology.words import check_name
from protocol.names import Personality, QuorumMode
from protocol.suggestions import nearest

NODES_MAX, VOLUMES_MAX = 16, 8
LASTS_S_MAX = 3600.0
HOSTS_OF_COORDINATORS = ("c1", "c2")
COORDINATOR = "coordinator"
MODES = tuple(mode.value for mode in QuorumMode)
PERSONALITIES = tuple(one.value for one in Personality)
NOISE = ("off", "on")

COMMANDS = (
    *("vm NEW on NODE", "start VM", "stop VM", "save VM", "kill-guest VM", "migrate VM to NODE"),
    "cancel",
    *("add NODE", "drain NODE", "resume NODE", "stop-node NODE", "start-node NODE", "evict NODE"),
    *("kill PROGRAM", "restart PROGRAM", "pause PROGRAM", "pause-agent PROGRAM", "unpause PROGRAM"),
    *("takeover coordinator", "storage-fails NODE", "cut-witness NODE"),
    *("witness down", "witness up"),
    *("cut HOST HOST", "isolate NODE", "partition HOSTS HOSTS", "partition HOSTS HOSTS HOSTS"),
    *("move VOLUME to NODE", "redirect VOLUME", "direct VOLUME"),
    *("drop-outbound NODE", "drop-inbound NODE", "heal CUT", "heal CUT CUT", "heal CUT CUT CUT"),
    *("quorum MODE", "weight NODE NUMBER", "set NAME=NUMBER", "force-quorum NODE", "sync"),
    "clock NODE RATE",
)
"""Words in capitals stand for others."""

UNDONE = {"restart": ("kill",), "unpause": ("pause", "pause-agent")}
"""What must have been done before."""


@dataclass
class _Scene:
    """What the lines before have brought about."""

    script: Script
    has_witness: bool
    vms: set[str] = field(default_factory=set)
    cuts: set[tuple[str, ...]] = field(default_factory=set)
    hurt: dict[str, str] = field(default_factory=dict)
    """How each program was killed or frozen that is so still."""

    time_s: float = 0.0

    def known(self, sample: str) -> tuple[str, ...]:
        """What may stand for a word in capitals; nothing if anything may."""
        nodes = (*self.script.nodes, *self.script.spares)
        hosts = (*nodes, *HOSTS_OF_COORDINATORS)
        san = (SAN,) if self.script.volumes else ()
        return {
            "NODE": nodes,
            "PROGRAM": (*nodes, COORDINATOR, *san),
            "HOST": (*hosts, *san),
            "VOLUME": self.script.volumes or ("no volume: begin with some, as by 'volumes 1'",),
            "HOSTS": hosts,
            "MODE": MODES,
            "VM": tuple(sorted(self.vms)) or ("no VM yet",),
        }.get(sample, ())


def mistake(script: Script) -> Mistake | None:
    """The first thing that is off, if anything is."""
    return next(_mistakes(script), None)


def _mistakes(script: Script) -> Iterator[Mistake]:
    for key, message in _of_lab(script):
        yield Mistake(script.said_at.get(key, 1), message)
    scene = _Scene(script, has_witness=script.made_of.get("mode") in WITNESS_OF)
    for line in script.lines:
        found = (*_of_moment(line, scene), *_of_command(line.words, scene))
        yield from (Mistake(line.number, message) for message in found)
    for expectation in script.expected:
        if message := impossible(expectation.condition, script):
            yield Mistake(expectation.line, f"'expect {expectation.words}': {message}")


def _of_lab(script: Script) -> Iterator[tuple[str, str]]:
    """The word of `with` that is off, and why."""
    made_of = script.made_of
    if not made_of["nodes"].isdecimal() or not 1 <= int(made_of["nodes"]) <= NODES_MAX:
        yield "nodes", f"a lab has 1 to {NODES_MAX} nodes, not {made_of['nodes']}"
        return
    volumes = made_of.get("volumes", "0")
    if not volumes.isdecimal() or int(volumes) > VOLUMES_MAX:
        yield "volumes", f"a lab has up to {VOLUMES_MAX} shared volumes, not {volumes}"
        return
    for key, words in (("mode", MODES), ("personality", PERSONALITIES), ("noise", NOISE)):
        if key in made_of and made_of[key] not in words:
            yield key, f"{made_of[key]!r} is no {key}: {did_you_mean(made_of[key], words)}"
    if not made_of.get("grace", "1").replace(".", "", 1).isdecimal():
        yield "grace", f"the grace time is a number of seconds, not {made_of['grace']!r}"
    if not made_of.get("seed", "0").isdecimal():
        yield "seed", f"a seed is a whole number, not {made_of['seed']!r}"
    homes = (*script.nodes, *HOSTS_OF_COORDINATORS)
    if (home := made_of.get("coordinator-host", homes[0])) not in homes:
        yield "coordinator-host", f"a coordinator has no home {home!r}: {did_you_mean(home, homes)}"


def _of_moment(line: Line, scene: _Scene) -> Iterator[str]:
    match line.when:
        case Trigger(conditions):
            yield from filter(None, (impossible(one, scene.script) for one in conditions))
        case float(when_s):
            if not 0 <= when_s <= LASTS_S_MAX:
                yield f"a line is done 0 to {LASTS_S_MAX:g} s after the lab was formed"
            elif when_s < scene.time_s:
                yield f"{when_s:g} s is in the past: a line before is done at {scene.time_s:g} s"
            scene.time_s = max(scene.time_s, when_s)


def _of_command(command: str, scene: _Scene) -> Iterator[str]:
    words = standard_form(command.split())
    forms = [form.split() for form in (*COMMANDS, *SHORTHANDS)]
    meant = [form for form in forms if form[0] == words[0]]
    form = next((form for form in meant if _fits(form, words)), None)
    if not meant:
        verbs = dict.fromkeys(form[0] for form in forms)
        typo = nearest(words[0], [*verbs, *SYNONYMS, *OLD_VERBS])
        near = did_you_mean(words[0], [typo] if typo else verbs)
        yield f"no such command: {command}: {near}"
    elif form is None:
        right = " or ".join(" ".join(form) for form in meant)
        yield f"{command!r} is not how it is said: {right}"
    else:
        yield from (f"{command!r}: {wrong}" for wrong in _of_words(form, words, scene))


def _fits(form: Sequence[str], words: Sequence[str]) -> bool:
    return len(form) == len(words) and all(
        sample.isupper() or sample == word for sample, word in zip(form, words, strict=True)
    )


def _of_words(form: Sequence[str], words: Sequence[str], scene: _Scene) -> Iterator[str]:
    for sample, word in zip(form, words, strict=True):
        known = scene.known(sample)
        for part in word.split(",") if sample == "HOSTS" else (word,):
            if known and part not in known:
                yield f"there is no {part!r}: {did_you_mean(part, known)}"
        number = word.partition("=")[2] if sample == "NAME=NUMBER" else word
        if sample.endswith("NUMBER") and not number.isdecimal():
            yield f"{number!r} is no number"
        if sample == "RATE" and not _is_clock_rate(word):
            yield f"{word!r} is no rate of a clock: choose {CLOCK_RATES[0]} to {CLOCK_RATES[1]}"
    yield from _of_course(words, scene)


def _is_clock_rate(word: str) -> bool:
    least, most = CLOCK_RATES
    return word.replace(".", "", 1).isdecimal() and least <= float(word) <= most


def _of_course(words: Sequence[str], scene: _Scene) -> Iterator[str]:
    """Whether the lines before allow it, and what the next ones find."""
    match words:
        case ["vm", name, *_]:
            scene.vms.add(name)
            try:
                check_name(name)
            except ValueError as exc:
                yield str(exc)
        case ["quorum", mode]:
            scene.has_witness = mode in WITNESS_OF
        case ["witness" | "cut-witness", _] if not scene.has_witness:
            yield f"there is no witness: begin with one, as by 'mode {QuorumMode.DISK_ONLY.value}'"
        case ["cut", one, other] if SAN in (one, other) and (
            one not in (*scene.script.nodes, *scene.script.spares)
        ):
            yield f"only nodes have ways to the {SAN}: write 'cut NODE {SAN}'"
        case [verb, _] if verb in NAMED_CUTS:
            scene.cuts.add(tuple(words))
        case ["cut" | "isolate" | "partition", *names]:
            scene.cuts.add(tuple(names))
        case ["heal", *names] if tuple(names) not in scene.cuts:
            yield "nothing was cut by these names before"
        case ["kill" | "pause" | "pause-agent" as how, who]:
            scene.hurt[who] = how
        case ["restart" | "unpause" as how, who] if scene.hurt.pop(who, "") not in UNDONE[how]:
            yield f"no line before has a {' or '.join(UNDONE[how])} that this undoes"
