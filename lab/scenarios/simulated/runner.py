"""The runner that executes a script on a simulated lab and produces its log.

The log of a script with a `with` line also shows views, the witness's holder and guests that end.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any

from coordinator.requests import Accepted, EvictNode, JoinNode, Request, Response
from coordinator.store.interface import Row
from lab.faults.clock_control import CLOCK_DRIFT
from lab.scenarios.conditions import Sight
from lab.scenarios.history import History
from lab.scenarios.orders import Stage, order_of
from lab.scenarios.script import Line, Script
from lab.scenarios.simulated.recorder import Recorder
from lab.scenarios.standing import END, Rows, Standing, places
from lab.scenarios.triggers import Trigger, Watch, chance_of
from lab.simulation.cluster import WITNESS_OF, Setting, SimCluster
from lab.simulation.faults.catalog import (
    Cut,
    cut_between,
    cut_off,
    drop_inbound,
    drop_outbound,
    other_than,
)
from lab.simulation.guest import SimWorker
from lab.simulation.net import Weather
from lab.simulation.operators import wave_vm
from lab.simulation.runners.chaos import RATE_OFF_MAX
from lab.simulation.runners.partitions import apart
from lab.simulation.storage.san import BLOCK_BYTES, SimSan
from lab.simulation.storage.volume_files import FILE_BLOCKS
from lab.simulation.storage.volume_operators import make_volumes, volume_complaints
from lab.simulation.store import Trouble
from lab.simulation.witness import way_to
from protocol.names import AttemptId, NodeName, Personality, QuorumMode, Step, Timing, VmName

WELL = "the cluster is healthy"
"""The last log line of a successful run."""

TAIL_S = 60.0
"""The time that the cluster has to become healthy after the last line."""


class Story:
    """Runs one script. The log lists the commands and the resulting changes of VM placement."""

    def __init__(self, script: Script, seed: int | None = None, *, is_coded: bool = True) -> None:
        """`seed` overrides the script's seed.

        With `is_coded`, every message is encoded and decoded in transit, which is slower.
        """
        self.seed = seed = script.seed if seed is None else seed
        self.log: list[str] = []
        self.standings: dict[int, Standing] = {}
        """The state before each timed line, by line index, and the final state under `END`."""

        self.done: list[Line] = []
        """The lines in the order in which they ran.

        A triggered line may occur several times or not at all.
        """

        self._began = 0.0
        self._frozen = ""
        self._lines = script.lines
        self._at_steps: dict[Step, list[Line]] = {}
        self._cuts: dict[tuple[str, ...], Cut] = {}
        self._open_cuts: dict[tuple[str, ...], Cut] = {}
        self.cluster = SimCluster(seed, _setting(script, seed, is_coded))
        self._recorder = Recorder(self.cluster)
        self._watches = [
            (Watch(on, chance_of(seed, line.number)), line)
            for line in script.lines
            if (on := _trigger(line))
        ]
        newest = partial(_newest, self.cluster)
        disks = (script.volumes, FILE_BLOCKS * BLOCK_BYTES)
        self._stage = Stage(wave_vm(5), WITNESS_OF.__getitem__, newest, (), *disks)
        if script.tells_more:
            self._tell_more()

    def play(self) -> str:
        self.go()
        return self.end()

    def go(self) -> None:
        """Schedule the lines and run until one second after the last timed one."""
        self.begin()
        cluster, last_s = self.cluster, 0.0
        for number, line in enumerate(self._lines):
            if isinstance(line.when, Step):
                self._at_steps.setdefault(line.when, []).append(line)
            elif isinstance(line.when, float):
                cluster.world.after(line.when, self._line, number, line)
                last_s = max(last_s, line.when)
        cluster.run(last_s + 1.0)

    def begin(self) -> None:
        """Form the cluster and start recording."""
        cluster = self.cluster
        cluster.start()
        if self._stage.volumes:
            make_volumes(cluster)
        self._began = cluster.world.now
        self._recorder.begin()
        if self._watches:
            self._recorder.on_look = self._look
        cluster.checker.on_move = self._say
        cluster.on_step.append(self._step_reached)

    def end(self) -> str:
        """Run until the cluster is healthy or `SETTLE_TIMEOUT_S` has passed, and return the log."""
        cluster = self.cluster
        cluster.world.run_while(lambda: bool(self.complaints()), cluster.world.now + TAIL_S)
        complaints = self.complaints()
        self.standings[END] = self.standing()
        for words in cluster.checker.ballots.exempt:
            self._say(f"exempt: {words}")
        self._say(WELL if not complaints else "; ".join(complaints))
        return "\n".join(self.log) + "\n"

    def complaints(self) -> list[str]:
        """Return what keeps the cluster from being healthy."""
        of_volumes = volume_complaints(self.cluster) if self._stage.volumes else []
        return [*self.cluster.checker.complaints(), *of_volumes]

    @property
    def now_s(self) -> float:
        """Seconds since the cluster formed."""
        return self.cluster.world.now - self._began

    def history(self) -> History:
        """Return the history of the finished run."""
        return self._recorder.history(self.standings[END])

    def in_vain(self) -> Iterator[tuple[str, str]]:
        """Yield each line that never ran and each cut that had no effect, with the reason.

        Either makes the run inconclusive.
        """
        for line in self._lines:
            if line not in self.done:
                yield f"line {line.number}: {line.words}", "its trigger never fired"
        for names, cut in self._cuts.items():
            if not cut.took_effect():
                yield f"cut {' '.join(names)}", "it dropped no traffic"

    def _tell_more(self) -> None:
        """Also log committed views, the witness's holder and guests that end."""
        cluster, last_logged = self.cluster, {"view": "", "witness": ""}

        def changed(what: str, words: str) -> None:
            if self._began and words != last_logged[what]:
                last_logged[what] = words
                self._say(words)

        def view(row: Row) -> None:
            if row.value is not None and row.value["held"]:
                members = ", ".join(member["node"] for member in row.value["members"])
                changed("view", f"view {row.value['number']} committed: {members}")

        def written(before: Any, after: Any) -> None:
            if after is not None:
                changed("witness", f"witness holder: {after.node or 'none'}")

        def ended(worker: SimWorker) -> None:
            self._say(f"{worker.vm} ended on {worker.incarnation}")

        cluster.truth.on_change("view", view)
        for witness in cluster.witnesses.values():
            witness.on_write.append(written)
        cluster.checker.on_end = ended

    def _say(self, words: str) -> None:
        self.log.append(f"{self.cluster.world.now - self._began:8.3f} {words}")

    def _step_reached(self, step: Step, _: AttemptId) -> None:
        if lines := self._at_steps.pop(step, []):
            self._say(f"# reached {step.value} ({step.description})")
        for line in lines:
            self.cluster.world.after(0.0, self.do, line)

    def _line(self, number: int, line: Line) -> None:
        self.standings[number] = self.standing()
        self.do(line)

    def _look(self, sight: Sight) -> None:
        for watch, line in self._watches:
            if watch.comes(sight):
                self._say(f"# line {line.number} triggered")
                self.cluster.world.after(0.0, self.do, line)

    def standing(self) -> Standing:
        """Return the lab's current state."""
        cluster = self.cluster
        copies = [(w.vm, m.node, w) for m in cluster.machines.values() for w in m.workers]
        view = cluster.truth.get("view").value or {"held": False}
        votes = view["votes"]
        mode = QuorumMode(votes["mode"])
        attempts = [row.value for row in cluster.truth.range("attempt/") if row.value]
        rows = Rows(
            {name: row["owner"] for name, row in cluster.checker.vms.items()},
            tuple(member["node"] for member in view["members"]) if view["held"] else (),
            tuple(row.value["name"] for row in cluster.truth.range("node/") if row.value),
            mode.value,
            {row["id"]: row["decision"] for row in attempts},
        )
        return Standing(
            places((vm, node) for vm, node, worker in copies if worker.is_running()),
            places((vm, node) for vm, node, worker in copies if worker.alive),
            cluster.holder(WITNESS_OF[mode]),
            rows,
        )

    def do(self, line: Line) -> None:
        """Execute a line now."""
        self._say(f"# {line.words}")
        self._recorder.note(line.words)
        self.done.append(line)
        self._deed(line)()

    def _deed(self, line: Line) -> Callable[[], Any]:
        words = line.command
        order, machines = order_of(words, self._stage), self.cluster.machines
        if order is not None:
            return partial(self._ask, order)
        match words:
            case [how, "coordinator"]:
                return self._coordinator_deed(how)
            case [how, "san"]:
                return self._san_deed(how)
            case ["kill", node]:
                return machines[NodeName(node)].kill
            case ["restart", node]:
                return machines[NodeName(node)].start
            case ["pause" | "pause-agent" as how, node]:
                return partial(machines[NodeName(node)].freeze, how == "pause")
            case ["unpause", node]:
                return machines[NodeName(node)].thaw
            case ["clock", node, rate]:
                return partial(machines[NodeName(node)].clock.turn, float(rate))
            case ["storage-fails", node]:
                return partial(setattr, machines[NodeName(node)], "fails_storage", 1)
            case ["kill-guest", vm]:
                return partial(self._kill_guest, VmName(vm))
            case ["sync"]:
                return _nothing
            case ["witness", "down" | "up" as how]:
                return partial(self._witness_deed, is_down=how == "down")
        return self._network_deed(line)

    def _ask(self, order: Request) -> None:
        match order:
            case JoinNode(node):
                self.cluster.checker.expected.add(node)
            case EvictNode(node):
                self.cluster.checker.expected.discard(node)
        self.cluster.ask(order, self._heard)

    def _heard(self, response: Response) -> None:
        """Log a refused request."""
        if not isinstance(response, Accepted):
            self._say(f"refused: {response.message}")

    def _kill_guest(self, vm: VmName) -> None:
        for machine in self.cluster.machines.values():
            if machine.agent is not None:
                machine.agent.vms.lose(vm)

    def _witness_deed(self, *, is_down: bool) -> None:
        for witness in self.cluster.witnesses.values():
            witness.is_down = is_down

    def _coordinator_deed(self, how: str) -> Callable[[], Any]:
        place = self.cluster.coordinators[self.cluster.leader]
        match how:
            case "kill":
                return place.kill
            case "restart":
                return place.start
            case "pause" | "pause-agent":
                self._frozen = place.name
                return place.freeze
            case "unpause":
                return self.cluster.coordinators[self._frozen or place.name].thaw
            case "takeover":
                return self.cluster.coordinators[other_than(place.name)].start
        raise ValueError(f"unknown command: {how} coordinator")

    @property
    def _san(self) -> SimSan:
        assert self.cluster.san is not None, "validation rejects SAN commands without volumes"
        return self.cluster.san

    def _san_deed(self, how: str) -> Callable[[], Any]:
        match how:
            case "kill":
                return self._san.crash
            case "restart":
                return self._san.restart
            case "pause" | "pause-agent":
                return self._san.freeze
            case "unpause":
                return self._san.thaw
        raise ValueError(f"unknown command: {how} san")

    def _network_deed(self, line: Line) -> Callable[[], Any]:
        match line.command:
            case ["partition", *groups]:
                pairs = sorted(apart(*(group.split(",") for group in groups)))
                ways = tuple((net, *pair) for net in self.cluster.networks for pair in pairs)
                return self._new_cut(line, tuple(groups), Cut(self.cluster, ways)).begin
            case ["cut-witness", node]:
                return self._new_cut(
                    line, ("cut-witness", node), Cut(self.cluster, (way_to(node),))
                ).begin
            case ["drop-outbound" | "drop-inbound" as how, node]:
                cut = (drop_outbound if how == "drop-outbound" else drop_inbound)(
                    self.cluster, NodeName(node)
                )
                return self._new_cut(line, (how, node), cut).begin
            case ["cut", node, "san"]:
                return partial(self._san.cut, node)
            case ["heal", node, "san"]:
                return partial(self._san.heal, node)
            case ["cut", one, other]:
                return self._new_cut(
                    line, (one, other), cut_between(self.cluster, one, other)
                ).begin
            case ["isolate", node]:
                return self._new_cut(line, (node,), cut_off(self.cluster, NodeName(node))).begin
            case ["heal", *names]:
                if tuple(names) not in self._open_cuts:
                    return _nothing  # the cut's trigger has not fired
                return self._open_cuts.pop(tuple(names)).end
        raise ValueError(f"unknown command: {line.words}")

    def _new_cut(self, line: Line, names: tuple[str, ...], cut: Cut) -> Cut:
        as_written = tuple(line.words.split()[-len(names) :])
        self._cuts[as_written] = self._open_cuts[names] = cut
        return cut


def _nothing() -> None:
    pass


def _trigger(line: Line) -> Trigger | None:
    return line.when if isinstance(line.when, Trigger) else None


def _newest(cluster: SimCluster) -> AttemptId:
    return max(cluster.steps, default=AttemptId(0))


def _rough(seed: int, hosts: int) -> Setting:
    """Return a noisy setting: clock drift, lost, late and duplicated datagrams, and an unreliable
    store.
    """
    random = Random(f"{seed}/weather")
    return Setting(
        rates=tuple(1.0 + random.uniform(-RATE_OFF_MAX, RATE_OFF_MAX) for _ in range(hosts)),
        weather=Weather(loss=0.01, duplicates=0.02, late=0.02),
        trouble=Trouble(answer_lost=0.01, request_lost=0.005, request_late=0.01),
    )


def _setting(script: Script, seed: int, is_coded: bool) -> Setting:
    made_of = script.made_of
    hosts = len(script.nodes) + len(script.spares) + len(Setting().homes)
    calm = _rough(seed, hosts) if made_of.get("noise") == "on" else Setting()
    usual = replace(calm.timing, grace_s=float(made_of.get("grace", Timing().grace_s)))
    return replace(
        calm,
        nodes=script.nodes,
        spares=script.spares,
        is_coded=is_coded,
        mode=QuorumMode(made_of.get("mode", calm.mode.value)),
        personality=Personality(made_of.get("personality", calm.personality.value)),
        luns=len(script.volumes),
        homes=(made_of.get("coordinator-host", calm.homes[0]), calm.homes[1]),
        timing=replace(usual, drift_rate=CLOCK_DRIFT) if script.has("clock") else usual,
    )
