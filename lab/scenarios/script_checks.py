"""Static validation of a script: unknown commands and names, times out of order, and conditions
that can never hold.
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
"""The syntax of each command. Upper-case tokens are placeholders."""

UNDONE = {"restart": ("kill",), "unpause": ("pause", "pause-agent")}
"""The commands of which one must precede `restart` or `unpause`."""


@dataclass
class _Scene:
    """The lab's state after the lines that have been checked so far."""

    script: Script
    has_witness: bool
    vms: set[str] = field(default_factory=set)
    cuts: set[tuple[str, ...]] = field(default_factory=set)
    hurt: dict[str, str] = field(default_factory=dict)
    """For each program that is currently killed or paused, the verb that did it."""

    time_s: float = 0.0

    def known(self, sample: str) -> tuple[str, ...]:
        """Return the valid values of a placeholder. An empty result allows any value."""
        nodes = (*self.script.nodes, *self.script.spares)
        hosts = (*nodes, *HOSTS_OF_COORDINATORS)
        san = (SAN,) if self.script.volumes else ()
        return {
            "NODE": nodes,
            "PROGRAM": (*nodes, COORDINATOR, *san),
            "HOST": (*hosts, *san),
            "VOLUME": self.script.volumes or ("no volumes (add 'with volumes 1')",),
            "HOSTS": hosts,
            "MODE": MODES,
            "VM": tuple(sorted(self.vms)) or ("no VMs yet",),
        }.get(sample, ())


def mistake(script: Script) -> Mistake | None:
    """Return the first error in the script, or None."""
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
    """Yield the key and an error message for each invalid `with` setting."""
    made_of = script.made_of
    if not made_of["nodes"].isdecimal() or not 1 <= int(made_of["nodes"]) <= NODES_MAX:
        yield "nodes", f"invalid number of nodes {made_of['nodes']!r}: expected 1 to {NODES_MAX}"
        return
    volumes = made_of.get("volumes", "0")
    if not volumes.isdecimal() or int(volumes) > VOLUMES_MAX:
        yield "volumes", f"invalid number of volumes {volumes!r}: expected 0 to {VOLUMES_MAX}"
        return
    for key, words in (("mode", MODES), ("personality", PERSONALITIES), ("noise", NOISE)):
        if key in made_of and made_of[key] not in words:
            yield key, f"invalid {key} {made_of[key]!r}: {did_you_mean(made_of[key], words)}"
    if not made_of.get("grace", "1").replace(".", "", 1).isdecimal():
        yield "grace", f"invalid grace period {made_of['grace']!r}: expected a number of seconds"
    if not made_of.get("seed", "0").isdecimal():
        yield "seed", f"invalid seed {made_of['seed']!r}: expected a whole number"
    homes = (*script.nodes, *HOSTS_OF_COORDINATORS)
    if (home := made_of.get("coordinator-host", homes[0])) not in homes:
        yield "coordinator-host", f"invalid coordinator-host {home!r}: {did_you_mean(home, homes)}"


def _of_moment(line: Line, scene: _Scene) -> Iterator[str]:
    match line.when:
        case Trigger(conditions):
            yield from filter(None, (impossible(one, scene.script) for one in conditions))
        case float(when_s):
            if not 0 <= when_s <= LASTS_S_MAX:
                yield f"the time must be 0 to {LASTS_S_MAX:g} s after the cluster has formed"
            elif when_s < scene.time_s:
                yield f"{when_s:g} s is in the past: an earlier line runs at {scene.time_s:g} s"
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
        yield f"unknown command {command!r}: {near}"
    elif form is None:
        right = " or ".join(" ".join(form) for form in meant)
        yield f"invalid command {command!r}: expected {right}"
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
                yield f"unknown name {part!r}: {did_you_mean(part, known)}"
        number = word.partition("=")[2] if sample == "NAME=NUMBER" else word
        if sample.endswith("NUMBER") and not number.isdecimal():
            yield f"invalid number {number!r}"
        if sample == "RATE" and not _is_clock_rate(word):
            yield f"invalid clock rate {word!r}: expected {CLOCK_RATES[0]} to {CLOCK_RATES[1]}"
    yield from _of_course(words, scene)


def _is_clock_rate(word: str) -> bool:
    least, most = CLOCK_RATES
    return word.replace(".", "", 1).isdecimal() and least <= float(word) <= most


def _of_course(words: Sequence[str], scene: _Scene) -> Iterator[str]:
    """Check that the earlier lines allow this command, and apply it to `state`."""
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
            yield (
                "the lab has no witness: add a setting such as 'with mode "
                f"{QuorumMode.DISK_ONLY.value}'"
            )
        case ["cut", one, other] if SAN in (one, other) and (
            one not in (*scene.script.nodes, *scene.script.spares)
        ):
            yield f"only nodes have paths to the SAN: write 'cut NODE {SAN}'"
        case [verb, _] if verb in NAMED_CUTS:
            scene.cuts.add(tuple(words))
        case ["cut" | "isolate" | "partition", *names]:
            scene.cuts.add(tuple(names))
        case ["heal", *names] if tuple(names) not in scene.cuts:
            yield "no earlier line makes a cut with these names"
        case ["kill" | "pause" | "pause-agent" as how, who]:
            scene.hurt[who] = how
        case ["restart" | "unpause" as how, who] if scene.hurt.pop(who, "") not in UNDONE[how]:
            yield f"there is no earlier {' or '.join(UNDONE[how])} to undo"
