"""The cases of a topology, each played as a scenario on a copy of one formed cluster."""

import contextlib
import gc
import itertools
import math
import multiprocessing
import os
import shlex
import signal
from collections import defaultdict
from collections.abc import Callable, Generator, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from multiprocessing.connection import Connection
from typing import Any

from lab.topology.topology import Topology
from lab.verify.checker.evidence import Evidence
from lab.verify.scenarios.execution import play
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.history import History
from lab.verify.scenarios.metrics import find_handovers, find_stops, guest_evidence, summarize
from lab.verify.scenarios.results import worst_verdict
from lab.verify.scenarios.script import parse
from lab.verify.scenarios.simulated.runner import SimScenarioRunner
from lab.verify.scenarios.simulated.settling import SETTLED_WITHIN_S
from protocol.names import VmName
from windows.whatif import memory, unknowns, wiring
from windows.whatif.cases import Case, Kind
from windows.whatif.findings import SettledCluster
from windows.whatif.remedies import Finding, Level
from windows.whatif.votes import Choice, Votes

CLUSTER = "the cluster"
FAULT_AT_S = 2
PREPARATION_LEASES = 4
"""Enough for the cluster to move a vote."""

NO_FAULT = Case("", Kind.NODE, "", "nothing fails")
TIME_MARGIN, TIME_MARGIN_S = 1.25, 3
"""What a script's bound on the failover adds to the simulated time, for a live lab's delays."""


@dataclass(frozen=True)
class Answer:
    """What became of the cluster in one case."""

    case: Case
    script: str
    """A scenario that repeats the case, and expects this answer."""

    has_quorum: bool | None = None
    """None if the simulation did not reach an answer."""

    down_s: dict[str, float] = field(default_factory=dict)
    """For each VM that stopped and runs again, how long it did not run."""

    stay_down: Sequence[str] = ()
    moved_to: dict[str, str] = field(default_factory=dict)
    findings: Sequence[Finding] = ()
    memory_before: dict[str, int] = field(default_factory=dict)
    """For each node, the bytes that the VMs that run there demand."""

    memory_after: dict[str, int] = field(default_factory=dict)
    memory_down: int = 0
    """The bytes that the VMs that stay down demand."""

    members: Sequence[str] = ()
    """The nodes that are in the cluster afterwards."""

    choice: str = ""
    """What Windows must choose for this answer, if another choice gives a better verdict."""

    examined: Sequence[Evidence] = ()
    """What the simulation showed of the cluster, and of each VM that ran."""

    @property
    def evidence(self) -> list[Evidence]:
        """What was examined, with the findings on each subject."""
        by_subject = {each.subject: each for each in self.examined}
        for finding in self.findings:
            subject = finding.vm or CLUSTER
            known = by_subject.get(subject) or Evidence(subject=subject, examined=0, unit="spans")
            if finding.level is Level.FAIL:
                by_subject[subject] = replace(known, violations=known.violations + 1)
            elif finding.level is Level.INCONCLUSIVE:
                by_subject[subject] = replace(known, missing=finding.cause)
        return list(by_subject.values())

    @cached_property
    def verdict(self) -> Verdict:
        return Verdict.of(self.evidence)

    def to_json(self) -> dict[str, Any]:
        return {
            "case": self.case.name,
            "kind": self.case.kind.value,
            "subject": self.case.subject,
            "verdict": self.verdict.value,
            "informational": self.case.is_informational,
            "quorum": self.has_quorum,
            "down_s": {vm: round(seconds, 1) for vm, seconds in self.down_s.items()},
            "stay_down": list(self.stay_down),
            "moved_to": self.moved_to,
            "findings": [finding.to_json() for finding in self.findings],
            "vms_examined": sum(each.subject != CLUSTER for each in self.examined),
            "not_checked": {each.subject: each.reason for each in self.evidence if each.reason},
            "choice": self.choice,
            "script": self.script,
        }


def overall_verdict(answers: Sequence[Answer]) -> Verdict:
    return worst_verdict(answer.verdict for answer in answers if not answer.case.is_informational)


def answer_cases(
    topology: Topology, source: str, cases: Sequence[Case], max_down_s: float = math.inf
) -> Iterator[Answer]:
    """Yield the answer to each case. `source` is how its script names the topology.

    A case fails if a VM is down for longer than `max_down_s`. Raises CliError if the cluster
    cannot be formed.
    """
    runner = SimScenarioRunner(parse(_settings(topology, source, NO_FAULT), topology=topology))
    runner.begin()
    votes = Votes.of(topology, runner.cluster.core.state)
    trials = [
        [
            _Trial(case, choice, votes, _settings(topology, source, case), max_down_s)
            for choice in votes.choices(case)
        ]
        for case in cases
    ]
    results = _run_forked([partial(_answer, runner, trial) for trial in itertools.chain(*trials)])
    with contextlib.closing(results):
        for of_case in trials:
            answers = [
                _inconclusive(trial.case, trial.script(), result)
                if isinstance(result, str)
                else result
                for trial, result in zip(of_case, results, strict=False)
            ]
            yield _worst(answers)


@dataclass(frozen=True, slots=True)
class _Trial:
    """A case, with one of the choices that Windows has in it."""

    case: Case
    choice: Choice
    votes: Votes
    settings: str
    max_down_s: float

    @property
    def preparation(self) -> list[str]:
        drain = [f"drain {self.case.drained}"] if self.case.drained else []
        return [*self.choice.preparation, *drain]

    @property
    def faults(self) -> list[str]:
        return [*self.case.faults, *self.choice.faults]

    def script(self, faults_at_s: int = FAULT_AT_S) -> str:
        remark = (
            f"# Windows has a choice. Here, {self.choice.clause}.\n" if self.choice.clause else ""
        )
        lines = _lines(self.preparation) + _lines(self.faults, faults_at_s)
        return f"# {self.case.question}\n{remark}{self.settings}{lines}"


def _settings(topology: Topology, source: str, case: Case) -> str:
    host = " coordinator-host all" if wiring.may_cut_off_coordinator(topology, case) else ""
    return f"with topology {shlex.quote(source)} strict on until settled{host}\n"


def _lines(commands: Sequence[str], at_s: int = FAULT_AT_S) -> str:
    return "".join(f"{at_s} {command}\n" for command in commands)


def _worst(answers: Sequence[Answer]) -> Answer:
    """Return the worst of a case's answers. It names its choice only if that decides."""
    verdict = worst_verdict(answer.verdict for answer in answers)
    candidates = [answer for answer in answers if answer.verdict is verdict]
    worst = max(candidates, key=lambda answer: (len(answer.stay_down), len(answer.down_s)))
    if len(candidates) == len(answers) or not worst.choice:
        return replace(worst, choice="")
    remark = f"That is if {worst.choice}, which Windows may choose."
    findings = [
        replace(finding, cause=f"{finding.cause} {remark}")
        if finding.level is Level.FAIL
        else finding
        for finding in worst.findings
    ]
    return replace(worst, findings=findings)


def _inconclusive(case: Case, script: str, reason: str) -> Answer:
    finding = Finding("no-answer", None, f"The simulation stopped: {reason}.", Level.INCONCLUSIVE)
    return Answer(case, script, findings=[finding])


def _load(runner: SimScenarioRunner, trial: _Trial) -> str:
    """Give the runner the trial's lines, and return its script.

    What precedes a fault is played at once, because only that shows when a drain has ended.
    """
    topology, cluster = runner.script.topology, runner.cluster
    if not (trial.preparation and trial.faults):
        runner.load(parse(trial.script(), topology=topology))
        return trial.script()
    runner.load(parse(trial.settings + _lines(trial.preparation), topology=topology))
    runner.run_lines()
    if trial.choice.preparation:
        cluster.run(PREPARATION_LEASES * cluster.config.timing.grant_s)
    while runner.now_s < SETTLED_WITHIN_S and any(
        row.draining for row in cluster.core.state.cache.nodes.values()
    ):
        cluster.run(1.0)
    runner.load(parse(trial.settings + _lines(trial.faults), topology=topology))
    return trial.script(round(runner.now_s) + FAULT_AT_S)


def _answer(runner: SimScenarioRunner, trial: _Trial) -> Answer:
    """Play one trial. This uses the runner up."""
    topology, case = trial.votes.topology, trial.case
    if reasons := unknowns.reasons_not_to_play(topology, case):
        return Answer(case, trial.script(), findings=reasons)
    before, demands = runner.snapshot().running_on, memory.demands(runner.cluster)
    owners = {name: row["owner"] for name, row in runner.cluster.checker.vms.items()}
    script = _load(runner, trial)
    result = play(runner, case.name)
    if (history := result.history) is None or result.verdict is not Verdict.PASS:
        unmet = (expectation for expectation in result.expectations if expectation.is_unmet)
        return _inconclusive(case, script, "; ".join(expectation.observed for expectation in unmet))
    after = history.end.running_on
    settled = SettledCluster(
        cluster=runner.cluster,
        topology=topology,
        case=case,
        votes=trial.votes,
        ran_on=before,
        running_on=after,
        stay_down=sorted(
            name for name, vm in topology.vms.items() if vm.start and name not in after
        ),
        down_s={vm: seconds for vm, seconds in _downtimes(history).items() if vm in after},
        max_down_s=trial.max_down_s,
    )
    findings = [
        replace(finding, node=owners[VmName(finding.vm)]) if finding.vm else finding
        for finding in settled.findings()
    ]
    findings += [
        Finding("no-answer", vm, f"Its downtime is not known: {reason}.", Level.INCONCLUSIVE)
        for vm, reason in history.unobserved.items()
    ]
    displaced = {
        vm for vm, nodes in before.items() if nodes != after.get(vm) or case.drained in nodes
    }
    return Answer(
        case,
        script=script + _expectations(history, has_quorum=settled.has_quorum),
        has_quorum=settled.has_quorum,
        down_s=dict(settled.down_s),
        stay_down=settled.stay_down,
        moved_to={vm: nodes[0] for vm, nodes in after.items() if nodes != before.get(vm)},
        findings=list(unknowns.qualify(topology, case, findings, displaced)),
        memory_before=memory.by_node(demands, before),
        memory_after=memory.by_node(demands, after),
        memory_down=sum(demands[vm] for vm in settled.stay_down),
        members=settled.members,
        choice=trial.choice.clause,
        examined=[
            Evidence(subject=CLUSTER, examined=len(topology.members_up), unit="nodes"),
            *(each for each in guest_evidence(history).values() if each.examined),
        ],
    )


def _downtimes(history: History) -> dict[str, float]:
    """Add up each VM's restarts and pauses, without the blackouts of live migrations."""
    totals: dict[str, float] = defaultdict(float)
    blackouts = {stop for stop in find_handovers(history) if stop.cause == "migration"}
    for stop in find_stops(history):
        if stop not in blackouts:
            totals[stop.vm] += stop.length_s
    return totals


def _expectations(history: History, *, has_quorum: bool) -> str:
    observation = summarize(history)
    metrics = observation.metrics
    counted = ("running", "restarts", "members") if has_quorum else ("running",)
    lines = [f"{metric} = {metrics[metric]:.0f}" for metric in counted if metric in metrics]
    failovers = observation.samples.get("failover", ())
    # No bound holds for a VM that stays down.
    if Verdict.of(sample.evidence for sample in failovers) is Verdict.PASS:
        lines.append(f"failover < {math.ceil(metrics['failover'] * TIME_MARGIN + TIME_MARGIN_S)}s")
    return "".join(f"expect {line}\n" for line in lines)


def _run_forked(jobs: Sequence[Callable[[], Answer]]) -> Generator[Answer | str, None, None]:
    """Run each job in a copy of this process, as many at once as there are processors.

    Yield the results in order: the error for a job that failed.
    """
    context, width = multiprocessing.get_context("fork"), len(os.sched_getaffinity(0))
    running: list[tuple[multiprocessing.process.BaseProcess, Connection]] = []
    waiting = list(jobs)
    try:
        while waiting or running:
            while waiting and len(running) < width:
                reader, writer = context.Pipe(duplex=False)
                child = context.Process(target=_work, args=(waiting.pop(0), writer), daemon=True)
                child.start()
                writer.close()
                running.append((child, reader))
            try:
                answer = running[0][1].recv()
            except EOFError:
                answer = "its process was killed"
            _end(*running.pop(0))
            yield answer
    finally:
        for process, connection in running:
            _end(process, connection)


def _end(process: multiprocessing.process.BaseProcess, connection: Connection) -> None:
    process.kill()
    process.join()
    process.close()
    connection.close()


def _work(job: Callable[[], Answer], writer: Connection) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent ends this process
    gc.freeze()  # or each collection would walk, and so copy, the whole cluster
    try:
        writer.send(job())
    except Exception as exc:  # the other cases can still be answered
        writer.send(repr(exc))
