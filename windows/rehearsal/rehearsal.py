"""A whole rehearsal: the clean run, then the cases side by side, and a repeat of each finding."""

import asyncio
import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from cli.errors import Inconclusive
from lab.common.errors import LabError
from lab.process.home import Home
from protocol.client.calls import Call
from protocol.client.gaps import Gap
from protocol.io.clock import WallClockWatch
from protocol.units import plural
from windows.rehearsal.acceptances import CASE, option_to_accept
from windows.rehearsal.diagnosis import Diagnosis, diagnose, diagnose_open_error
from windows.rehearsal.encounters import (
    Encounters,
    describe_caught_errors,
    describe_file_changes,
)
from windows.rehearsal.faults.case import Case
from windows.rehearsal.faults.injector import Unfit
from windows.rehearsal.findings import Code, Cure, Finding, Key
from windows.rehearsal.history import (
    EARLIER_NIGHTS,
    deleted_kinds,
    describe_history,
    find_idle_deletions,
)
from windows.rehearsal.inspection import find_missing
from windows.rehearsal.judge import find_disturbance, find_unanswered_prompt, judge, judge_clean
from windows.rehearsal.repeats import Repeats
from windows.rehearsal.results import CaseResult, Evidence, Results
from windows.rehearsal.run import Place, Run, describe_place
from windows.rehearsal.selection import Agenda, Selection
from windows.rehearsal.story import tell
from windows.rehearsal.trial import OutOfTime, Setup, run_trial

TRIES = 3
"""How many labs a run may use up if they are disturbed, or its fault misses."""

CLOCK_STEP_MAX_S = 5.0
"""A larger step of the wall clock voids a run, because the script's own deadlines follow it.

Some VMs correct their clock in small steps all the time, and must still be able to rehearse.
"""


class Rehearsal:
    """Fills `results` as it goes, so that an interrupted rehearsal has a partial report."""

    def __init__(self, setup: Setup, results: Results, note: Callable[[str], None]) -> None:
        self.setup, self.results, self.note = setup, results, note
        self._encounters = Encounters()
        self._ended: set[str] = set()
        """The names of the cases that ran to their end, or turned out not to fit."""

        self._has_run_all = False

        self._is_busy = False
        """Whether a lab was disturbed. All later labs then get long leases."""

        self._clean_runs: dict[int, Run] = {}
        """By the number of their earlier nights."""

        self._repeated_clean_runs: dict[int, Run] = {}
        """The same with the script started twice. Each is made when a case first needs it."""

        self._repeated_clean_lock = asyncio.Lock()

        self._repeats = Repeats()

    async def run(self, selection: Selection, homes: Sequence[Home]) -> None:
        """Run one lab at a time in each home."""
        began_at = time.monotonic()
        try:
            self.results.reason = await self._run(selection, homes)
            if self._encounters.missing:  # the script may have stopped at the first of many
                self._encounters.missing += await asyncio.to_thread(
                    find_missing, self.setup.subject, self.setup.timeout_s
                )
        finally:
            self.results.seconds = time.monotonic() - began_at
            self.results.notes += self._encounters.notes(
                self.results.stubs, self.results.acceptances, is_complete=self._has_run_all
            )

    async def _run(self, selection: Selection, homes: Sequence[Home]) -> str:
        """Return why the rehearsal cannot pass, or ""."""
        try:
            clean = self.results.clean = await self.undisturbed_run(None, homes[0])
        except Inconclusive as error:
            return f"there is no clean run: {error}"
        self.results.notes += describe_caught_errors(clean)
        self.results.notes += describe_file_changes(clean)
        doubt = await self._confirm(judge_clean(clean), None, homes[0])
        if diagnosis := self._diagnose(clean):
            self.results.diagnosis = diagnosis
            return "; ".join(filter(None, [diagnosis.reason, doubt, self._describe_gaps(clean)]))
        reasons = [doubt, self._describe_gaps(clean)]
        self._clean_runs[0] = clean
        if later := await self._find_later_night(clean, homes[0]):
            nights = later.earlier_nights
            self._clean_runs[nights] = later
            reasons.append(await self._confirm(judge_clean(later), None, homes[0], nights))
            reasons.append(self._describe_gaps(later, known=clean.gaps))
        agenda = selection.choose(clean, later)
        if agenda.cases:
            self.note(
                f"The clean run made {plural(len(clean.changes), 'change')}: "
                f"{plural(len(agenda.cases), 'case')}, "
                f"{min(len(homes), len(agenda.cases))} at a time"
            )
        async with asyncio.TaskGroup() as workers:
            for home in homes:
                workers.create_task(self._work(agenda, home))
        self.results.cases.sort(key=lambda result: agenda.cases.index(result.case))
        self.results.not_tried = agenda.not_tried
        self._has_run_all = agenda.is_whole and self._ended >= {case.name for case in agenda.cases}
        return "; ".join(filter(None, [*reasons, agenda.problem]))

    def _diagnose(self, clean: Run) -> Diagnosis | None:
        if diagnosis := diagnose(clean, self.results.outline):
            return diagnosis
        for finding in judge_clean(clean):
            if finding.cure is Cure.CORRECT_CALL and self.results.is_failure(finding):
                return diagnose_open_error(clean, finding.place)
        return None

    async def _find_later_night(self, first: Run, home: Home) -> Run | None:
        """Return a clean run in which the script deletes what it has made in earlier runs."""
        if not (deletions := find_idle_deletions(self.results.outline, first)):
            return None
        for nights in EARLIER_NIGHTS:
            history = describe_history(nights)
            self.note(f"The script has deleted no older data: running it {history}")
            try:
                later = await self.undisturbed_run(None, home, earlier_nights=nights)
            except Inconclusive as error:
                obstacle = str(error)
                break
            if diagnosis := self._diagnose(later):
                obstacle = diagnosis.reason
                break
            if deleted_kinds(later) - deleted_kinds(first) or _loses_data(later):
                self.results.notes.append(f"A later night: {history}, it {', '.join(tell(later))}.")
                return later
            obstacle = "it still deletes none: supply some with --setup"
        self.results.notes.append(
            f"No fault was tried with older data for {', '.join(map(str, deletions))} to delete: "
            f"{history}, {obstacle}"
        )
        return None

    async def _work(self, agenda: Agenda, home: Home) -> None:
        """Run cases in one home.

        Several cases often show the same finding. If another lab is repeating it already, this
        home goes on with the next case instead of repeating it too.
        """
        postponed: list[CaseResult] = []
        for case in agenda.take():
            began_at = time.monotonic()
            try:
                result = await self._try_case(case, agenda, home)
            except Inconclusive as error:
                name = f"{CASE}@{case.name}"
                self._encounters.acceptable_names.add(name)
                if reason := self.results.acceptances.reason_for(name):
                    agenda.drop(case, f"{error}; accepted: {reason}")
                    self.note(f"{case.name} is listed as not tried: {error}")
                    continue
                self.results.notes.append(
                    f"No result: {case.name}\n  accept  {option_to_accept(name)}"
                )
                result = CaseResult(case=case, reason=str(error))
            result = replace(result, seconds=time.monotonic() - began_at)
            if self._repeats.covers(self._unconfirmed(result.findings)):
                postponed.append(result)
            else:
                await self._conclude(result, agenda, home)
        for result in postponed:
            await self._repeats.wait_for(self._unconfirmed(result.findings))
            await self._conclude(result, agenda, home)

    async def _conclude(self, result: CaseResult, agenda: Agenda, home: Home) -> None:
        """Add a case to the results, with those of its findings that have been seen twice."""
        began_at = time.monotonic()
        doubt = await self._confirm(result.findings, result.case, home)
        confirmed = self.results.evidence
        result = replace(
            result,
            findings=[finding for finding in result.findings if finding.key in confirmed],
            reason="; ".join(filter(None, [result.reason, doubt])),
            seconds=result.seconds + time.monotonic() - began_at,
        )
        self.results.cases.append(result)
        progress = f"{len(self.results.cases)}/{agenda.total}"
        self.note(f"[{progress}] {result.case.name}: {result.outcome}")

    async def _try_case(self, case: Case, agenda: Agenda, home: Home) -> CaseResult:
        """Run a case once. Its findings are not confirmed yet."""
        clean = self._clean_runs[case.earlier_nights]
        run = await self.undisturbed_run(case, home)
        agenda.follow_up(clean, case, run)
        findings = await self._judge(case, run, home)
        if not run.unfinished:
            self._ended.add(case.name)
        gaps = self._describe_gaps(run, known=clean.gaps)
        reasons = [run.unfinished, gaps]
        unasked = {finding.key for finding in judge_clean(clean)}
        in_doubt = [finding for finding in findings if finding.key not in unasked]
        if prompt := find_unanswered_prompt(clean, run, in_doubt):
            reasons.append(
                f"the script asks for input at {describe_place(prompt)}, and the outcome depends "
                f"on the operator. Without an answer: {in_doubt[0].consequence}"
            )
            findings = [finding for finding in findings if finding.key in unasked]
        has_news = any(finding.key not in unasked for finding in findings)
        if has_news and (stub := _failed_stub(clean, run)):
            raise Inconclusive(f"the outcome depends on a stub, whose {stub.cmdlet} has failed")
        return CaseResult(
            case=case,
            findings=findings,
            reason="; ".join(filter(None, reasons)),
            exit_code=run.exit_code,
        )

    async def _judge(self, case: Case | None, run: Run, home: Home) -> list[Finding]:
        if case is None:
            return judge_clean(run)
        nights = case.earlier_nights
        clean = self._clean_runs[nights]
        findings = judge(clean, case, run)
        if not findings or case.script_runs == 1:
            return findings
        async with self._repeated_clean_lock:
            if nights not in self._repeated_clean_runs:
                self._repeated_clean_runs[nights] = await self.undisturbed_run(
                    None, home, script_runs=case.script_runs, earlier_nights=nights
                )
        return judge(clean, case, run, self._repeated_clean_runs[nights])

    def _unconfirmed(self, findings: Sequence[Finding]) -> set[Key]:
        return {finding.key for finding in findings} - self.results.evidence.keys()

    async def _confirm(
        self, findings: Sequence[Finding], case: Case | None, home: Home, earlier_nights: int = 0
    ) -> str:
        """Keep the new findings that a second lab shows too. Return what remains in doubt."""
        self._encounters.acceptable_names.update(finding.name for finding in findings)
        confirmed = self.results.evidence
        outcome = "not in the repeat"
        if new_keys := self._unconfirmed(findings):
            try:
                with self._repeats.running(new_keys):
                    repeat = await self.undisturbed_run(
                        case, home, is_patient=True, earlier_nights=earlier_nights
                    )
                    repeated = await self._judge(case, repeat, home)
                for finding in repeated:
                    if finding.key in new_keys:
                        evidence = Evidence(finding=finding, case=case, run=repeat)
                        confirmed.setdefault(finding.key, evidence)
            except Inconclusive as error:
                outcome = f"the repeat has failed: {error}"
            hangs = frozenset(
                Place(place.script, place.line) for code, place in confirmed if code is Code.HANG
            )
            self.setup = replace(self.setup, known_hangs=hangs)
        return "; ".join(
            f"{finding.code} ({finding.consequence}) was seen once, but {outcome}"
            for finding in findings
            if finding.key not in confirmed and self.results.is_failure(finding)
        )

    async def undisturbed_run(
        self,
        case: Case | None,
        home: Home,
        *,
        is_patient: bool = False,
        script_runs: int = 1,
        earlier_nights: int = 0,
    ) -> Run:
        """Raises Inconclusive if no lab gives a run that can be judged."""
        for _ in range(TRIES):
            wall_clock = WallClockWatch()
            try:
                run = await run_trial(
                    self.setup,
                    case,
                    home,
                    is_patient=is_patient or self._is_busy,
                    script_runs=script_runs,
                    earlier_nights=case.earlier_nights if case else earlier_nights,
                )
            except (OutOfTime, Unfit) as error:
                if case is not None and isinstance(error, Unfit):
                    self._ended.add(case.name)
                raise Inconclusive(str(error)) from None
            except LabError as error:
                problem, is_patient = str(error), True
                continue
            if abs(step_s := wall_clock.take_step_s()) > CLOCK_STEP_MAX_S:
                problem = f"the wall clock stepped by {step_s:+.0f} s during the run"
                self.note(f"{case.name if case else 'The clean run'} is discarded: {problem}")
                continue
            if not (disturbance := find_disturbance(run)):
                self._encounters.add(run)
                self.results.reached.update(run.reached)
                for call in (*run.calls, *run.errors):
                    self.results.reached.add((call.cmdlet, Place.of(call)))
                return run
            self._is_busy = True
            problem = f"the machine is too busy ({disturbance}): lower --jobs"
            self.note(f"{case.name if case else 'The clean run'} is discarded: {disturbance}")
        raise Inconclusive(problem)

    def _describe_gaps(self, run: Run, known: Sequence[Gap] = ()) -> str:
        """Return why the gaps that are neither accepted nor known leave a run in doubt, or ""."""
        known_names = {gap.name for gap in known}
        gaps = self.results.acceptances.open_gaps(run.gaps)
        if not (gaps := [gap for gap in gaps if gap.name not in known_names]):
            return ""
        more = f" (and {len(gaps) - 1} more)" if len(gaps) > 1 else ""
        return f"the script met a gap of hvlab, so Windows may behave otherwise: {gaps[0]}{more}"


def _loses_data(clean: Run) -> bool:
    return any(finding.code is Code.DATA_LOSS for finding in judge_clean(clean))


def _failed_stub(clean: Run, run: Run) -> Call | None:
    """Return a stub's call that the fault has hit. The real command may report that otherwise."""
    usual = {Place.of(call) for call in clean.calls if call.result == "failed"}
    failed = (call for call in run.calls if call.result == "failed" and run.is_of_stub(call))
    return next((call for call in failed if Place.of(call) not in usual), None)
