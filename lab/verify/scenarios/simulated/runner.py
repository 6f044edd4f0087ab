"""The runner that executes a script on a simulated lab and produces its log.

The log of a script with a `with` line also shows views, the witness's holder and guests that end.
"""

import math
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any

from coordinator.membership.evicting import EvictNode
from coordinator.membership.forming import JoinNode
from coordinator.requests import Accepted, Request, Response
from coordinator.store.interface import Row
from lab.topology.values import CLOCK_DRIFT
from lab.verify.scenarios.conditions import EventLogged, Observation
from lab.verify.scenarios.history import History
from lab.verify.scenarios.lab_state import END, LabState, StoredState, group_by_vm
from lab.verify.scenarios.live_commands import is_live_command
from lab.verify.scenarios.requests import RequestContext, build_request
from lab.verify.scenarios.script import Line, Script
from lab.verify.scenarios.simulated.preparation import prepare
from lab.verify.scenarios.simulated.recorder import EVENTS, HistoryRecorder
from lab.verify.scenarios.simulated.settling import SETTLED_WITHIN_S, run_until_settled
from lab.verify.scenarios.simulated.translated_lines import TranslatedLines
from lab.verify.scenarios.translation import Words
from lab.verify.scenarios.triggers import Trigger, TriggerMonitor, line_random
from lab.verify.simulation.cluster import (
    WITNESS_BY_MODE,
    SimCluster,
    SimConfig,
    other_coordinator,
    random_clock_rates,
)
from lab.verify.simulation.cuts import (
    Cut,
    cut_between,
    cut_links,
    drop_inbound,
    drop_outbound,
    isolate,
)
from lab.verify.simulation.guest import SimWorker, wave_vm
from lab.verify.simulation.net import NetworkNoise, cuts_between
from lab.verify.simulation.storage.san import BLOCK_BYTES, PORTALS, SimSan
from lab.verify.simulation.storage.volume_files import FILE_BLOCKS
from lab.verify.simulation.storage.volume_operators import make_volumes, volume_problems
from lab.verify.simulation.store import RequestNoise
from lab.verify.simulation.topology.cluster import TopologyCluster
from lab.verify.simulation.topology.model import name_list
from lab.verify.simulation.witness import witness_path
from protocol.names import AttemptId, NodeName, QuorumMode, Step, VmName, Witness

HEALTHY = "the cluster is healthy"
"""The last log line of a successful run."""

SETTLED = "the cluster has settled"
"""The same for a script with `until settled`."""

STAND_INS = "the simulation runs synthetic guests in place of Linux"

SETTLE_TIMEOUT_S = 60.0
"""The time that the cluster has to become healthy after the last line."""


class SimScenarioRunner:
    """Runs one script. The log lists the commands and the resulting changes of VM placement."""

    def __init__(self, script: Script, seed: int | None = None, *, is_coded: bool = True) -> None:
        """`seed` overrides the script's seed.

        With `is_coded`, every message is encoded and decoded in transit, which is slower. The
        messages of a topology's cluster, which may be large, never are.
        """
        script = prepare(script)
        seed = script.seed if seed is None else seed
        self.seed: int = seed
        self.log: list[str] = []
        self.states: dict[int, LabState] = {}
        """The state before each timed line, by line index, and the final state under `END`."""

        self.executed: list[Line] = []
        """The lines in the order in which they ran.

        A triggered line may occur several times or not at all.
        """

        self._began_s = 0.0
        self._paused_coordinator = ""
        self._at_steps: dict[Step, list[Line]] = {}
        self._cuts: dict[tuple[str, ...], Cut] = {}
        self._open_cuts: dict[tuple[str, ...], Cut] = {}
        self.cluster: SimCluster = (
            SimCluster(seed, _build_setting(script, seed, is_coded))
            if script.topology is None
            else TopologyCluster(seed, script.topology, _build_setting(script, seed, False))
        )
        self._recorder = HistoryRecorder(self.cluster)
        self._translated = TranslatedLines(self)
        self.load(script)
        newest = partial(_newest_attempt, self.cluster)
        self._request_context = RequestContext(
            spec=wave_vm(5),
            witness_for=WITNESS_BY_MODE.__getitem__,
            newest_attempt=newest,
            migration_options=(),
            volumes=script.volumes,
            disk_bytes=FILE_BLOCKS * BLOCK_BYTES,
        )
        if script.has_verbose_log:
            self._enable_verbose_log()

    def load(self, script: Script) -> None:
        """Take the lines of a script that has the same settings, before any line has run."""
        script = prepare(script)
        self.script: Script = script
        self._lines = script.lines
        self.cluster.is_coordinator_everywhere = script.is_coordinator_everywhere
        self._monitors = [
            (TriggerMonitor(on, line_random(self.seed, line.number)), line)
            for line in script.lines
            if (on := _trigger(line))
        ]
        self._recorder.on_observation = self._on_observation if self._monitors else None

    def run(self) -> str:
        self.run_lines()
        return self.settle()

    def run_lines(self) -> None:
        """Schedule the lines and run until one second after the last timed one."""
        if not self._began_s:
            self.begin()
        cluster, last_s = self.cluster, 0.0
        for number, line in enumerate(self._lines):
            if isinstance(line.when, Step):
                self._at_steps.setdefault(line.when, []).append(line)
            elif isinstance(line.when, float):
                cluster.world.after(line.when, self._run_timed_line, number, line)
                last_s = max(last_s, line.when)
        cluster.run(last_s + 1.0)

    def begin(self) -> None:
        """Form the cluster and start recording."""
        cluster = self.cluster
        cluster.start()
        if self.script.volumes and self.script.topology is None:
            make_volumes(cluster)
        self._began_s = cluster.world.now
        self._recorder.begin()
        if linux_vms := self.script.linux_vms:
            self.note(f"{STAND_INS}: {name_list(linux_vms)}")
        cluster.checker.on_log = self.note
        cluster.on_step.append(self._on_step)
        if self.script.settings.get("events") == "on":
            cluster.store.on_change(EVENTS, self._log_expected_event)

    def _log_expected_event(self, row: Row) -> None:
        conditions = (expectation.condition for expectation in self.script.expectations)
        event = row.value
        if event and any(
            isinstance(condition, EventLogged) and condition.matches(event)
            for condition in conditions
        ):
            self.note(f"event {event['id']}: {event['text']}")

    def settle(self) -> str:
        """Run until the cluster is healthy or has settled, or a timeout, and return the log."""
        cluster = self.cluster
        deadline_s = cluster.world.now + SETTLED_WITHIN_S
        last_line = self._run_to_the_end()
        while self._translated.is_busy and cluster.world.now < deadline_s:
            cluster.world.run_while(lambda: self._translated.is_busy, deadline_s)
            last_line = self._run_to_the_end()
        self.states[END] = self.snapshot()
        for words in cluster.checker.votes.exemptions:
            self.note(f"exempt: {words}")
        self.note(last_line)
        return "\n".join(self.log) + "\n"

    def _run_to_the_end(self) -> str:
        """Return the last line of the log."""
        world = self.cluster.world
        if not self.script.ends_settled:
            world.run_while(lambda: bool(self.problems()), world.now + SETTLE_TIMEOUT_S)
            return "; ".join(self.problems()) or HEALTHY
        if run_until_settled(self.cluster):
            return SETTLED
        return f"the cluster is still changing after {SETTLED_WITHIN_S:g} s"

    def problems(self) -> list[str]:
        """Return what keeps the cluster from being healthy."""
        of_volumes = volume_problems(self.cluster) if self._request_context.volumes else []
        return [*self.cluster.checker.problems(), *of_volumes]

    @property
    def now_s(self) -> float:
        """Seconds since the cluster formed."""
        return self.cluster.world.now - self._began_s

    def history(self) -> History:
        """Return the history of the finished run."""
        return self._recorder.history(self.states[END])

    def ineffective_commands(self) -> Iterator[tuple[str, str]]:
        """Yield each line that never ran and each cut that had no effect, with the reason.

        Either makes the run inconclusive.
        """
        for line in self._lines:
            if line not in self.executed:
                yield f"line {line.number}: {line.text}", "its trigger never fired"
        yield from self._translated.ineffective()
        for names, cut in self._cuts.items():
            if not cut.took_effect():
                yield f"cut {' '.join(names)}", "it dropped no traffic"

    def _enable_verbose_log(self) -> None:
        """Also log committed views, the witness's holder and guests that end."""
        cluster, last_logged = self.cluster, {"view": "", "witness": ""}

        def changed(subject: str, words: str) -> None:
            if self._began_s and words != last_logged[subject]:
                last_logged[subject] = words
                self.note(words)

        def view(row: Row) -> None:
            if row.value is not None and row.value["held"]:
                members = ", ".join(member["node"] for member in row.value["members"])
                changed("view", f"view {row.value['number']} committed: {members}")

        def written(before: Any, after: Any) -> None:
            if after is not None:
                changed("witness", f"witness holder: {after.node or 'none'}")

        def ended(worker: SimWorker) -> None:
            self.note(f"{worker.vm} ended on {worker.incarnation}")

        cluster.store.on_change("view", view)
        for witness in cluster.witnesses.values():
            witness.on_write.append(written)
        cluster.checker.on_worker_exit = ended

    def note(self, words: str) -> None:
        self.log.append(f"{self.cluster.world.now - self._began_s:8.3f} {words}")

    def _on_step(self, step: Step, attempt: AttemptId) -> None:
        self._translated.on_step(step, attempt)
        if lines := self._at_steps.pop(step, []):
            self.note(f"# reached {step.value} ({step.description})")
        for line in lines:
            self.cluster.world.after(0.0, self.execute, line)

    def _run_timed_line(self, number: int, line: Line) -> None:
        self.states[number] = self.snapshot()
        self.execute(line)

    def _on_observation(self, observation: Observation) -> None:
        for monitor, line in self._monitors:
            if monitor.should_fire(observation):
                self.note(f"# line {line.number} triggered")
                self.cluster.world.after(0.0, self.execute, line)

    def snapshot(self) -> LabState:
        """Return the lab's current state."""
        cluster = self.cluster
        copies = [(w.vm, m.node, w) for m in cluster.machines.values() for w in m.workers]
        view = cluster.store.get("view").value or {"held": False}
        votes = view["votes"]
        mode = QuorumMode(votes["mode"])
        rows = StoredState(
            {name: row["owner"] for name, row in cluster.checker.vms.items()},
            tuple(member["node"] for member in view["members"]) if view["held"] else (),
            tuple(row.value["name"] for row in cluster.store.range("node/") if row.value),
            mode.value,
            {row["id"]: row["decision"] for row in cluster.checker.attempts.values()},
        )
        return LabState(
            group_by_vm((vm, node) for vm, node, worker in copies if worker.is_running()),
            group_by_vm((vm, node) for vm, node, worker in copies if worker.alive),
            cluster.witness_holder(votes["witness"] and Witness(*votes["witness"])),
            rows,
        )

    def execute(self, line: Line) -> None:
        """Execute a line now."""
        self.note(f"# {line.text}")
        self.executed.append(line)
        if line.translation is None:
            self._translated.forget_healed(tuple(line.command))
            self.apply(line.text, tuple(line.command))
        else:
            self._translated.start(line, line.translation)

    def apply(
        self,
        text: str,
        words: Words,
        on_response: Callable[[Response], None] | None = None,
        memory_bytes: int = 0,
    ) -> None:
        """Execute a short verb for the line `text`. `memory_bytes` is the size of a new VM."""
        self._recorder.record_command(text, " ".join(words))
        context = self._request_context
        if memory_bytes:
            context = replace(context, spec=replace(context.spec, memory_bytes=memory_bytes))
        if (request := build_request(words, context)) is None:
            self._action(text, words)()
        else:
            self._send(request, on_response)

    def _action(self, text: str, words: Words) -> Callable[[], Any]:
        machines = self.cluster.machines
        match words:
            case [verb, "coordinator"]:
                return self._coordinator_action(verb)
            case [verb, "san"]:
                return self._san_action(verb)
            case ["kill", node]:
                return machines[NodeName(node)].kill
            case ["restart", node]:
                return machines[NodeName(node)].start
            case ["pause" | "pause-agent" as verb, node]:
                return partial(machines[NodeName(node)].freeze, verb == "pause")
            case ["unpause", node]:
                return machines[NodeName(node)].thaw
            case ["clock", node, rate]:
                return partial(machines[NodeName(node)].clock.set_rate, float(rate))
            case ["storage-fails", node]:
                return partial(setattr, machines[NodeName(node)], "storage_failures_left", 1)
            case ["kill-guest", vm]:
                return partial(self._kill_guest, VmName(vm))
            case ["sync"]:
                return _noop
            case ["witness", "down" | "up" as verb]:
                return partial(self._set_witness, is_down=verb == "down")
        return self._network_action(text, words)

    def _send(self, request: Request, on_response: Callable[[Response], None] | None) -> None:
        match request:
            case JoinNode(node):
                self.cluster.checker.expected_members.add(node)
            case EvictNode(node):
                self.cluster.checker.expected_members.discard(node)

        def on_answer(response: Response) -> None:
            if not isinstance(response, Accepted):
                self.note(f"refused: {response.message}")
            if on_response is not None:
                on_response(response)

        self.cluster.submit(request, on_answer)

    def _kill_guest(self, vm: VmName) -> None:
        for machine in self.cluster.machines.values():
            if machine.agent is not None:
                machine.agent.vms.crash_worker(vm)

    def _set_witness(self, *, is_down: bool) -> None:
        for witness in self.cluster.witnesses.values():
            witness.is_down = is_down

    def _coordinator_action(self, verb: str) -> Callable[[], Any]:
        place = self.cluster.coordinators[self.cluster.leader]
        match verb:
            case "kill":
                return place.kill
            case "restart":
                return place.start
            case "pause" | "pause-agent":
                self._paused_coordinator = place.name
                return place.freeze
            case "unpause":
                return self.cluster.coordinators[self._paused_coordinator or place.name].thaw
            case "takeover":
                return self.cluster.coordinators[other_coordinator(place.name)].start
        raise ValueError(f"unknown command: {verb} coordinator")

    @property
    def _san(self) -> SimSan:
        assert self.cluster.san is not None, "validation rejects SAN commands without volumes"
        return self.cluster.san

    def _set_san_cut(self, node: str, is_cut: bool) -> None:
        """Cut or heal all of the node's paths. Repeating either has no effect."""
        for path in ((node, portal) for portal in range(PORTALS)):
            if self._san.is_cut(path) != is_cut:
                (self._san.cut if is_cut else self._san.heal)(path)

    def _san_action(self, verb: str) -> Callable[[], Any]:
        match verb:
            case "kill":
                return self._san.crash
            case "restart":
                return self._san.restart
            case "pause" | "pause-agent":
                return self._san.freeze
            case "unpause":
                return self._san.thaw
        raise ValueError(f"unknown command: {verb} san")

    def _network_action(self, text: str, words: Words) -> Callable[[], Any]:
        match words:
            case ["partition", *groups]:
                pairs = sorted(cuts_between(*(group.split(",") for group in groups)))
                paths = tuple((net, *pair) for net in self.cluster.networks for pair in pairs)
                return self._new_cut(text, tuple(groups), Cut(self.cluster, paths)).inject
            case ["cut-network", network]:
                links = cut_links(self.cluster, network)
                return self._new_cut(text, words, links).inject
            case ["cut-link", node, network]:
                links = cut_links(self.cluster, network, node)
                return self._new_cut(text, words, links).inject
            case ["cut-witness", node]:
                return self._new_cut(
                    text, ("cut-witness", node), Cut(self.cluster, (witness_path(node),))
                ).inject
            case ["drop-outbound" | "drop-inbound" as verb, node]:
                cut = (drop_outbound if verb == "drop-outbound" else drop_inbound)(
                    self.cluster, NodeName(node)
                )
                return self._new_cut(text, (verb, node), cut).inject
            case ["cut" | "heal" as verb, node, "san"]:
                return partial(self._set_san_cut, node, verb == "cut")
            case ["cut", host, other]:
                return self._new_cut(
                    text, (host, other), cut_between(self.cluster, host, other)
                ).inject
            case ["isolate", node]:
                return self._new_cut(text, (node,), isolate(self.cluster, NodeName(node))).inject
            case ["heal", *names]:
                if tuple(names) not in self._open_cuts:
                    return _noop  # the cut's trigger has not fired
                return self._open_cuts.pop(tuple(names)).heal
        raise ValueError(f"unknown command: {text}")

    def _new_cut(self, text: str, names: tuple[str, ...], cut: Cut) -> Cut:
        as_written = names if is_live_command(text) else tuple(text.split()[-len(names) :])
        self._cuts[as_written] = self._open_cuts[names] = cut
        return cut


def _noop() -> None:
    pass


def _trigger(line: Line) -> Trigger | None:
    return line.when if isinstance(line.when, Trigger) else None


def _newest_attempt(cluster: SimCluster) -> AttemptId:
    return max(cluster.steps, default=AttemptId(0))


def _noisy_setting(seed: int, hosts: int) -> SimConfig:
    """Return a noisy setting: clock drift, lost, late and duplicated datagrams, and an unreliable
    store.
    """
    random = Random(f"{seed}/weather")
    return SimConfig(
        clock_rates=random_clock_rates(random, hosts),
        network_noise=NetworkNoise(loss=0.01, duplicates=0.02, late=0.02),
        store_noise=RequestNoise(answer_lost=0.01, request_lost=0.005, request_late=0.01),
    )


def _build_setting(script: Script, seed: int, is_coded: bool) -> SimConfig:
    settings = script.settings
    hosts = len(script.nodes) + len(script.spares) + len(SimConfig().coordinator_hosts)
    base = _noisy_setting(seed, hosts) if settings.get("noise") == "on" else SimConfig()
    # Windows sends a heartbeat each second. The simulation sends fewer, for about the same lease.
    threshold = math.ceil(script.personality.heartbeat_threshold / base.timing.delay_s)
    timing = replace(base.timing, grace_s=script.grace_s, threshold=threshold)
    first_host = settings.get("coordinator-host", base.coordinator_hosts[0])
    return replace(
        base,
        nodes=script.nodes,
        spares=script.spares,
        use_codec=is_coded,
        mode=QuorumMode(settings.get("mode", base.mode.value)),
        personality=script.personality,
        strict=script.is_strict,
        luns=len(script.volumes),
        coordinator_hosts=(
            base.coordinator_hosts[0] if script.is_coordinator_everywhere else first_host,
            base.coordinator_hosts[1],
        ),
        timing=replace(timing, drift_rate=CLOCK_DRIFT) if script.has_command("clock") else timing,
    )
