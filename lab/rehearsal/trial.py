"""Runs the script once on a new lab, under the fault of one case."""

import contextlib
import math
import signal
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace

from cli.errors import Inconclusive
from cli.paths import path
from lab.cluster import Cluster
from lab.errors import LabError
from lab.faults.armed import ArmedFault, Trigger, armed, on_trigger
from lab.faults.breakpoints import Hit
from lab.faults.power import NodePower
from lab.home import Home
from lab.polling import Poll
from lab.process.procfs import send_signal, stat
from lab.rehearsal.clock import Field, shared_clock
from lab.rehearsal.labs import SLOW_IN_USE_BYTES, new_cluster, shortened
from lab.rehearsal.observer import POLL_INTERVAL_S, ClusterObserver, ScriptObserver
from lab.rehearsal.pacing import BLOCKED_AFTER_S, BLOCKED_SPEED, Wait
from lab.rehearsal.plan import Case, Fault
from lab.rehearsal.run import Hang, Place, Run
from lab.rehearsal.script_process import ScriptProcess, running_script
from lab.rehearsal.subject import Subject
from lab.topology.topology import Topology
from protocol.api.attempts import Attempt
from protocol.migration_options import RATE_BYTES_PER_S_MIN
from protocol.names import Step

CRAWL_LEASES, CRAWL_SCRIPT_S = 1.5, 600.0
"""How long a slow migration takes in real time, and for a script that sleeps meanwhile."""

LOOK_INTERVAL_S = 2.0
"""Between looks at the cluster while the script does not wait for one."""

SETTLE_TIMEOUT_S = 120.0
KNOWN_HANG_S = 300.0


class OutOfTime(LabError):
    """The script did not end in time. Another try would take as long."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Setup:
    """What all runs of a rehearsal have in common."""

    subject: Subject
    topology: Topology
    timeout_s: float
    hang_after_s: float
    is_real_time: bool = False
    groups: Sequence[str] = ()
    known_hangs: frozenset[Place] = frozenset()
    """The lines that have hung twice. Watching them to the end again would only cost time."""

    def hang_after_s_at(self, place: Place) -> float:
        return min(self.hang_after_s, KNOWN_HANG_S if place in self.known_hangs else math.inf)


async def run_trial(setup: Setup, case: Case | None, home: Home, *, is_patient: bool) -> Run:
    """Return the run; the clean one without a case. Raises Inconclusive if the fault missed."""
    topology = shortened(setup.topology, is_patient=is_patient, slow_vm=case.vm if case else "")
    async with (
        new_cluster(topology.with_winrm(setup.subject.is_program), home) as cluster,
        contextlib.AsyncExitStack() as resources,
    ):
        return await _Trial(replace(setup, topology=topology), case, cluster, resources).run()


class _Trial:
    def __init__(
        self,
        setup: Setup,
        case: Case | None,
        cluster: Cluster,
        resources: contextlib.AsyncExitStack,
    ) -> None:
        self.setup, self.case, self.resources = setup, case, resources
        self.fault = case.fault if case else None
        self.cluster = ClusterObserver(cluster, lease_s=setup.topology.clocks.grant_s)
        self.script = ScriptObserver(cluster.lab)
        self.clock = resources.enter_context(shared_clock(self.script.folder))
        self.armed: ArmedFault | None = None
        self.process: ScriptProcess | None = None
        self.was_interrupted = False
        self.output = ""
        self.crawl_ends_s = math.inf
        """The total of skipped time at which a slow migration must be waited for in real time."""

    async def run(self) -> Run:
        await self._settle()
        if self.case is not None:
            await self._inject(self.case)
        before, earlier_events = await self.cluster.snapshot(), len(self.cluster.events)
        began_at = time.time()
        ending = await self._execute()
        if self.was_interrupted:
            self.output += "\n(hvlab killed the script here, and ran it again)\n"
            ending = await self._execute()
        elif self.fault is Fault.INTERRUPTED:
            raise Inconclusive("the script did not make that call this time")
        if self.armed is not None:
            await self.armed.verify()
        self.script.read()
        killed = self.armed.victims if self.armed and self.armed.name == "kill" else ()
        after = await self.cluster.snapshot()
        attempts: list[Attempt] = await self.cluster.get("/attempts")
        return Run(
            before=before,
            after=after,
            exit_code=None if isinstance(ending, Hang) else ending,
            hang=ending if isinstance(ending, Hang) else None,
            calls=self.script.calls,
            events=self.cluster.events[earlier_events:],
            set_up_events=self.cluster.events[:earlier_events],
            gaps=self.script.gaps(),
            prompts=self.script.prompts(),
            output=self.output,
            killed=frozenset(killed),
            sent_bytes={attempt["attempt"]: attempt["wire_bytes"] for attempt in attempts},
            began_at=began_at,
            seconds=time.time() - began_at,
        )

    # ---- faults

    async def _inject(self, case: Case) -> None:
        lab, call = self.cluster.lab, case.call
        trigger = None if call is None else Trigger(call.cmdlet, nth=case.nth, line=call.line)
        match case.fault:
            case Fault.NODE_DOWN:
                await NodePower(lab, case.node).shut_down()
                await self._settle()
            case Fault.NODE_PAUSED:
                await self.cluster.cluster.api.post(path("nodes", case.node, "pause"), {})
                await self._settle()
            case Fault.INTERRUPTED if trigger is not None:
                interrupting = on_trigger(lab, replace(trigger, after=True), self._interrupt)
                await self.resources.enter_async_context(interrupting)
            case Fault.TARGET_DIES | Fault.SOURCE_DIES:
                role = "target" if case.fault is Fault.TARGET_DIES else "source"
                await self._arm("kill", role, Trigger(Step.FIRST_ROUND.value, case.migration))
            case Fault.MIGRATION_CRAWLS:
                crawl_s = CRAWL_LEASES * self.setup.topology.clocks.grant_s
                size_bytes = max(case.sent_bytes, SLOW_IN_USE_BYTES)
                rate = max(RATE_BYTES_PER_S_MIN, round(size_bytes / crawl_s))
                await self._arm(case.fault, case.vm, trigger, rate_bytes_per_s=rate)
            case _:
                await self._arm(case.fault, case.node, trigger)

    async def _arm(
        self, name: str, target: str, trigger: Trigger | None, **parameters: object
    ) -> None:
        arming = armed(self.cluster.lab, name, target, trigger, parameters=parameters, heals=False)
        self.armed = await self.resources.enter_async_context(arming)

    async def _interrupt(self, hit: Hit) -> None:
        """Kill the script, and the pwsh that made the call: over WinRM, that is not its child."""
        assert self.process is not None
        self.was_interrupted = True
        await self.process.kill()
        self.script.read()
        calls = [call for call in self.script.calls if call.cmdlet == hit["cmdlet"]]
        if calls and (caller := stat(calls[-1].pid)):
            send_signal(caller.process, signal.SIGKILL)

    async def _has_hit(self, fault: Fault) -> bool:
        if self.armed is None or self.fault is not fault:
            return False
        try:
            await self.armed.verify()
        except Inconclusive:
            return False
        return True

    async def _held_node(self) -> str:
        return self.case.node if self.case and await self._has_hit(Fault.STAYS_DOWN) else ""

    # ---- the script and its clock

    async def _settle(self) -> None:
        timeout_s = max(SETTLE_TIMEOUT_S, self.setup.timeout_s)
        async for _ in Poll(timeout_s, POLL_INTERVAL_S):
            if await self.cluster.look(await self._held_node()):
                return
        raise OutOfTime(f"the cluster did not settle within {timeout_s:g} s: raise --timeout")

    async def _execute(self) -> int | Hang:
        """Run the script, let the cluster settle, and return the exit code or the hang."""
        topology = self.setup.topology
        nodes = topology.members or tuple(topology.nodes)
        node = next((name for name in nodes if name not in topology.condition.down), nodes[0])
        async with running_script(
            self.setup.subject,
            self.cluster.lab,
            node,
            self.setup.groups,
            is_clean=self.case is None,
        ) as self.process:
            ending = await self._watch(self.process)
        self.output += self.process.output.decode(errors="replace")
        await self._settle()
        return ending

    def _script_time_s(self) -> float:
        return time.monotonic() + self.clock[Field.SKIPPED_S] + self.clock[Field.ADDED_S]

    async def _watch(self, process: ScriptProcess) -> int | Hang:
        clock, setup = self.clock, self.setup
        deadline, looked_at = time.monotonic() + setup.timeout_s, time.time()
        sleeps = changed_at_sleeps = int(clock[Field.SLEEPS])
        states, changed_at_s = self.cluster.states, self._script_time_s()
        advanced_at = time.monotonic()
        async for _ in Poll(math.inf, POLL_INTERVAL_S):
            if process.exit_code is not None:
                break
            has_slept, sleeps = sleeps != clock[Field.SLEEPS], int(clock[Field.SLEEPS])
            self.script.read(has_slept=has_slept)
            blocked_at = None if has_slept else await self._blocked_at()
            is_asked = has_slept or self.script.sleep_at > clock[Field.REST_SEEN_AT]
            if not (is_asked or blocked_at or time.time() - looked_at > LOOK_INTERVAL_S):
                continue
            looked_at = time.time()
            is_at_rest = await self._publish_rest()
            if states != self.cluster.states:
                states, changed_at_s = self.cluster.states, self._script_time_s()
                changed_at_sleeps = sleeps
            wait = Wait(
                seconds=self._script_time_s() - changed_at_s,
                sleeps=sleeps - changed_at_sleeps,
                is_blocked=blocked_at is not None,
                since_advance_s=time.monotonic() - advanced_at,
            )
            is_out_of_time = time.monotonic() > deadline
            place = blocked_at or self.script.sleep_place
            hang_after_s = setup.hang_after_s_at(place)
            if is_at_rest and wait.is_hang(hang_after_s, is_out_of_time=is_out_of_time):
                return Hang(place=place, watched_s=wait.seconds)
            if is_out_of_time:
                last = f" (its last call: {self.script.calls[-1]})" if self.script.calls else ""
                raise OutOfTime(
                    f"the script had not ended after {setup.timeout_s:g} s{last}: raise --timeout"
                )
            if is_at_rest and blocked_at and not setup.is_real_time and wait.seconds < hang_after_s:
                clock[Field.ADDED_S] += BLOCKED_SPEED * POLL_INTERVAL_S
                advanced_at = time.monotonic()
        assert process.exit_code is not None
        return process.exit_code

    async def _blocked_at(self) -> Place | None:
        """Return the line on which the script waits without sleeping, if it does."""
        call = self.script.open_change()
        if call is None or self.script.sleep_at > call.at:
            return self.script.spinning_at
        if any(write.startswith("POWER ") for write in call.writes):
            # The cluster looks idle while the program that restarts the node is still loading.
            is_blocked = bool(await self._held_node())
        else:
            rest_since = self.clock[Field.REST_SINCE] or math.inf
            is_blocked = time.time() - max(call.at, rest_since) > BLOCKED_AFTER_S
        return Place.of(call) if is_blocked else None

    async def _publish_rest(self) -> bool:
        """Look at the cluster, tell the script whether to skip its sleeps, and return the rest."""
        clock, began_at = self.clock, time.time()
        is_at_rest = await self.cluster.look(await self._held_node())
        migrating = {vm["name"] for vm in self.cluster.vms if vm["attempt"] is not None}
        is_crawling = (
            self.case is not None
            and self.case.vm in migrating
            and await self._has_hit(Fault.MIGRATION_CRAWLS)
        )
        if is_crawling:
            self.crawl_ends_s = min(self.crawl_ends_s, clock[Field.SKIPPED_S] + CRAWL_SCRIPT_S)
        if not (is_at_rest or is_crawling):
            clock[Field.REST_SEEN_AT] = clock[Field.REST_SINCE] = 0.0
            return False
        if not self.setup.is_real_time:
            clock[Field.SKIPPED_MAX_S] = self.crawl_ends_s if is_crawling else math.inf
        clock[Field.REST_SINCE] = clock[Field.REST_SINCE] or began_at
        clock[Field.REST_SEEN_AT] = began_at
        return is_at_rest
