"""Runs the script once on a new lab, under the fault of one case."""

import contextlib
import math
import signal
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace

from cli.errors import Inconclusive
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.deploy.cluster import Cluster
from lab.faults.breakpoints import Hit
from lab.process.home import Home
from lab.process.procfs import send_signal, stat
from lab.topology.topology import Topology
from protocol.api.attempts import Attempt
from windows.rehearsal.clock import Field, Reading, shared_clock
from windows.rehearsal.faults.case import Case
from windows.rehearsal.faults.injector import Injector
from windows.rehearsal.history import INTERVAL_S, backdate
from windows.rehearsal.labs import new_cluster, shortened
from windows.rehearsal.observer import POLL_INTERVAL_S, ClusterObserver, ScriptObserver
from windows.rehearsal.own_node import EXIT_KILLED, dying_with_node
from windows.rehearsal.pacing import BLOCKED_AFTER_S, Blocked
from windows.rehearsal.plays import read_tasks
from windows.rehearsal.run import Hang, Place, Run
from windows.rehearsal.script_process import OUTPUT_BYTES_MAX, ScriptProcess, running_script
from windows.rehearsal.subject import Subject
from windows.rehearsal.template import Template
from windows.rehearsal.user_files import PrivateCopy, UserFiles
from windows.rehearsal.writes import Effect, has_effect

CRAWL_SCRIPT_S = 600.0
"""How long a slow migration takes for a script that sleeps meanwhile."""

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
    stub_files: Sequence[str] = ()
    template: Template | None = None
    """The lab of which each run gets a copy. Without one, each lab is provisioned."""

    files: UserFiles | None = None
    """Of which each run gets a private copy. Without them, a script has the files as they are."""

    node: str = ""
    """The node on which the script runs and with which it dies, or "" if it survives all nodes."""

    known_hangs: frozenset[Place] = frozenset()
    """The lines that have hung twice. Watching them to the end again would only cost time."""

    def private_copy(self, home: Home) -> contextlib.AbstractContextManager[PrivateCopy | None]:
        return self.files.private_copy(home.root) if self.files else contextlib.nullcontext()

    def hang_after_s_at(self, place: Place) -> float:
        return min(self.hang_after_s, KNOWN_HANG_S if place in self.known_hangs else math.inf)


async def run_trial(
    setup: Setup,
    case: Case | None,
    home: Home,
    *,
    is_patient: bool,
    script_runs: int = 1,
    earlier_nights: int = 0,
) -> Run:
    """Return the run; the clean one without a case. Raises Inconclusive if the fault missed.

    `script_runs` is how often a clean run starts the script. Before those, it runs
    `earlier_nights` times without a fault, and is not judged.
    """
    slow_vm = case.slow_vm if case else ""
    topology = case.adapt(setup.topology) if case and not setup.template else setup.topology
    topology = shortened(topology, is_patient=is_patient, slow_vm=slow_vm)
    topology = setup.template.fit(topology) if setup.template else topology
    with_winrm = topology.with_winrm(setup.subject.is_program)
    async with new_cluster(with_winrm, home, setup.template) as cluster:
        ready_at = time.time()
        setup = replace(setup, topology=topology)
        with setup.private_copy(home) as files:
            for night in range(earlier_nights, 0, -1):
                await _run_earlier_night(cluster, setup, files, age_s=night * INTERVAL_S)
            run = await run_on(cluster, setup, case, script_runs, files)
    run = replace(run, earlier_nights=earlier_nights)
    if setup.template is None:
        return run
    # A copy's log also has what the set-up file did, and the stop of the original.
    return replace(run, set_up_events=[row for row in run.set_up_events if row["at"] >= ready_at])


async def run_on(
    cluster: Cluster,
    setup: Setup,
    case: Case | None = None,
    script_runs: int = 1,
    files: PrivateCopy | None = None,
) -> Run:
    """Run the script on a lab that was started from `setup.topology`."""
    async with contextlib.AsyncExitStack() as resources:
        trial = _Trial(setup, case, cluster, files, resources)
        return await trial.run(case.script_runs if case else script_runs)


async def _run_earlier_night(
    cluster: Cluster, setup: Setup, files: PrivateCopy | None, age_s: float
) -> None:
    async with contextlib.AsyncExitStack() as resources:
        trial = _Trial(setup, None, cluster, files, resources)
        trial.clock[Field.ADDED_S] = -age_s
        run = await trial.run(script_runs=1)
    if run.exit_code != 0 and not run.died_with_node:
        raise Inconclusive("the script has failed in one of the runs that make its history")
    backdate(cluster.lab.state_dir, run.began_at, age_s)
    trial.script.clear()


class _Trial:
    def __init__(
        self,
        setup: Setup,
        case: Case | None,
        cluster: Cluster,
        files: PrivateCopy | None,
        resources: contextlib.AsyncExitStack,
    ) -> None:
        self.setup = setup
        self.case = case
        self.files = files
        self.cluster = ClusterObserver(cluster, lease_s=setup.topology.clocks.grant_s)
        self.script = ScriptObserver(cluster.lab.state_dir, setup.subject.path)
        self.clock = resources.enter_context(shared_clock(self.script.folder))
        self.injector = Injector(
            cluster=cluster,
            topology=setup.topology,
            resources=resources,
            settle=self._settle,
            kill_script=self._interrupt,
        )
        self.process: ScriptProcess | None = None
        self.pids: list[int] = []
        self.output = ""
        self.died_with_node = False
        self.crawl_ends_s = math.inf
        """The total of skipped time at which a slow migration must be waited for in real time."""

    async def run(self, script_runs: int) -> Run:
        await self._settle()
        if self.case is not None:
            await self.case.arm(self.injector)
        before, earlier_events = await self.cluster.snapshot(), len(self.cluster.events)
        began_at = time.time()
        ending: int | Hang | OutOfTime
        try:
            ending = await self._execute()
            await self.injector.verify()
            for _ in range(script_runs - 1):
                if self.case is not None:
                    await self.injector.disarm()
                    self.output += "\n(the first run ended here, and hvlab ran the script again)\n"
                ending = await self._execute()
        except OutOfTime as error:  # the harm that it has done so far still counts
            ending = error
        self.script.read()
        after = await self.cluster.snapshot()
        attempts: list[Attempt] = await self.cluster.get("/attempts")
        return Run(
            before=before,
            after=after,
            script=self.setup.subject.path,
            script_node=self.setup.node,
            died_with_node=self.died_with_node,
            exit_code=ending if isinstance(ending, int) else None,
            unfinished=str(ending) if isinstance(ending, OutOfTime) else "",
            hang=ending if isinstance(ending, Hang) else None,
            calls=self.script.calls,
            events=self.cluster.events[earlier_events:],
            set_up_events=self.cluster.events[:earlier_events],
            gaps=self.script.gaps(),
            errors=self.script.errors(),
            caught_errors=self.script.caught_errors(),
            reached=self.script.reached(),
            pids=self.pids,
            stub_files=self.setup.stub_files,
            missing=self.script.missing(),
            requests=self.script.requests(),
            files=self.files.changes() if self.files and self.case is None else (),
            prompts=self.script.prompts(),
            tasks=read_tasks(self.script.folder),
            output=self.output,
            killed=self.injector.killed,
            sent_bytes={attempt["attempt"]: attempt["wire_bytes"] for attempt in attempts},
            began_at=began_at,
            seconds=time.time() - began_at,
        )

    # ---- faults

    async def _interrupt(self, hit: Hit) -> None:
        """Kill the script, and the pwsh that made the call: over WinRM, that is not its child."""
        assert self.process is not None
        await self.process.kill()
        self.script.read()
        calls = [call for call in self.script.calls if call.cmdlet == hit["cmdlet"]]
        if calls and (caller := stat(calls[-1].pid)):
            send_signal(caller.process, signal.SIGKILL)

    async def _held_node(self) -> str:
        node = self.case.held_node if self.case else ""
        return node if node and await self.injector.has_hit() else ""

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
            self.setup.node or node,
            self.setup.groups,
            self.files,
            is_clean=self.case is None,
        ) as self.process:
            self.pids.append(self.process.pid)
            dying = dying_with_node(self.process, self.cluster.lab, self.setup.node)
            try:
                async with dying as death:
                    ending = await self._watch(self.process)
            finally:  # a script that runs out of time has output too
                self.process.read_output()
                self.output += self.process.output.decode(errors="replace")
                self.output = self.output[-OUTPUT_BYTES_MAX:]
        self.died_with_node = death.is_set()
        await self._settle()
        return EXIT_KILLED if self.died_with_node else ending

    async def _watch(self, process: ScriptProcess) -> int | Hang:
        clock, setup = self.clock, self.setup
        deadline = time.monotonic() + setup.timeout_s
        looked_at = advanced_at = time.time()
        states = self.cluster.states
        now = changed = Reading.of(clock)
        async for _ in Poll(math.inf, POLL_INTERVAL_S):
            if process.exit_code is not None:
                break
            earlier, now = now, Reading.of(clock)
            has_slept = now.sleeps != earlier.sleeps
            self.script.read(has_slept=has_slept)
            blocked = None if has_slept else await self._blocked()
            is_asked = has_slept or self.script.sleep_at > clock[Field.REST_SEEN_AT]
            if not (is_asked or blocked or time.time() - looked_at > LOOK_INTERVAL_S):
                continue
            looked_at = time.time()
            is_at_rest = await self._publish_rest()
            if states != self.cluster.states:
                states, changed = self.cluster.states, Reading.of(clock)
            if blocked and blocked.checked_at < max(advanced_at, clock[Field.REST_SINCE]):
                blocked = None  # it has yet to see the present cluster and clock
            wait = now.since(changed, blocked)
            is_out_of_time = time.monotonic() > deadline
            place = blocked.place if blocked else self.script.sleep_place
            hang_after_s = setup.hang_after_s_at(place)
            if is_at_rest and wait.is_hang(hang_after_s, is_out_of_time=is_out_of_time):
                watched_s = max(wait.blocked_s, wait.slept_s)
                return process.failure() or Hang(place=place, watched_s=watched_s)
            if is_out_of_time:
                last = f" (its last call: {self.script.calls[-1]})" if self.script.calls else ""
                raise OutOfTime(
                    f"the script had not ended after {setup.timeout_s:g} s{last}: raise --timeout"
                )
            if is_at_rest and blocked and not setup.is_real_time:
                clock[Field.ADDED_S] += min(blocked.step_s, hang_after_s - wait.blocked_s)
                advanced_at = time.time()
        assert process.exit_code is not None
        return process.exit_code

    async def _blocked(self) -> Blocked | None:
        """Return where the script waits without sleeping, if it does."""
        call = self.script.open_change()
        if call is None or self.script.sleep_at > call.at:
            return self.script.spinning
        if has_effect(call, Effect.RESTART_NODE, Effect.POWER_OFF_NODE):
            # The cluster looks idle while the program that restarts the node is still loading.
            is_blocked = bool(await self._held_node())
        else:
            rest_since = self.clock[Field.REST_SINCE] or math.inf
            is_blocked = time.time() - max(call.at, rest_since) > BLOCKED_AFTER_S
        if not is_blocked:
            return None
        # A call that has not reported yet still asks for a look at the cluster.
        unconfirmed = Blocked(place=Place.of(call), checked_at=0.0, step_s=0.0)
        return self.script.spinning or self.script.blocked_in(call) or unconfirmed

    async def _publish_rest(self) -> bool:
        """Look at the cluster, tell the script whether to skip its sleeps, and return the rest."""
        clock, began_at = self.clock, time.time()
        is_at_rest = await self.cluster.look(await self._held_node())
        migrating = {vm["name"] for vm in self.cluster.vms if vm["attempt"] is not None}
        slow_vm = self.case.slow_vm if self.case else ""
        is_crawling = slow_vm in migrating and await self.injector.has_hit()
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
