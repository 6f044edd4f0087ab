"""Says what harm a script has done in a run, and which of its lines is to blame.

Every run, the clean one too, is judged by the rules of `outages` and `losses`, which need no other
run. A run under a fault is also compared with the clean run, for what the script meant to achieve.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from protocol.event_ids import EventId
from windows.rehearsal.comparison import Comparison, last_call_on, leftover
from windows.rehearsal.failed_changes import find_open_errors
from windows.rehearsal.faults.case import Case
from windows.rehearsal.faults.restarts import was_restarted
from windows.rehearsal.findings import Code, Cure, Finding, Harm, IgnoredError, Key
from windows.rehearsal.ignored_errors import find_ignored_error
from windows.rehearsal.losses import compare_losses, find_losses
from windows.rehearsal.outages import describe_recovery, find_outages
from windows.rehearsal.run import NODE_LOST_EVENTS, Hang, Place, Run
from windows.rehearsal.story import list_names
from windows.rehearsal.writes import Effect, has_effect

NAMED_MAX = 5
"""A consequence names this many differences, and counts the others."""


def find_disturbance(run: Run) -> str:
    """Return what went wrong in the lab that neither fault nor script explains, or "".

    On a busy machine nodes miss heartbeats. Such a run says nothing about the script.
    """
    for call in run.calls:
        if call.cmdlet == "Restart-Computer" and call.error_code == "start-failed":
            return "the process of a restarted node did not start in time"
    for event in run.set_up_events:
        node = run.before.nodes.get(event["node"])
        if event["id"] in NODE_LOST_EVENTS and node is not None and node.is_up:
            return f"{event['node']} missed its heartbeats"
    taken_down = {
        name
        for name, node in run.before.nodes.items()
        if not node.is_up or name in run.killed or run.was_stopped_by_script(name)
    }
    for event in run.events_of(*NODE_LOST_EVENTS, EventId.CONTACT_REGAINED, EventId.QUORUM_LOST):
        if event["id"] == EventId.QUORUM_LOST:  # from here on, healthy nodes drop out too
            return "" if taken_down else "quorum was lost although all nodes ran"
        if event["node"] in run.before.nodes.keys() - taken_down:
            return f"{event['node']} missed its heartbeats"
    return ""


def find_unanswered_prompt(clean: Run, run: Run, findings: Iterable[Finding]) -> Place | None:
    """Return where the fault made the script ask its operator, who might have averted the harm."""
    if all(finding.is_warning for finding in findings):
        return None
    return next((place for place in run.prompts if place not in clean.prompts), None)


def judge_clean(clean: Run) -> list[Finding]:
    """Return the harm that the script does without any fault."""
    harms = [*find_outages(clean), *find_losses(clean)]
    if not harms and clean.exit_code == 0:
        harms += _open_errors(clean)
    if not harms and not clean.unfinished:
        harms += _nodes_left_paused(clean)
    return _findings(clean, None, clean, harms)


def judge(clean: Run, case: Case, run: Run, repeated: Run | None = None) -> list[Finding]:
    """Return at most one finding for each code and line.

    `repeated` is a clean run that has started the script as often as this case does.
    """
    harms = list(_harms(clean, case, run))
    if repeated is not None:
        # A rotation that is killed and run again has rotated some VMs once and others twice.
        # Either is right, so only what is wrong by both standards counts.
        subjects = {(harm.code, harm.subject) for harm in _harms(repeated, case, run)}
        harms = [harm for harm in harms if (harm.code, harm.subject) in subjects]
    known = {finding.key: finding for finding in judge_clean(clean)}
    findings = [
        _with_usual_cure(finding, known.get(finding.key))
        for finding in _findings(clean, case, run, harms)
    ]
    damage = [finding for finding in findings if finding.code in (Code.OUTAGE, Code.DATA_LOSS)]
    if run.hang is not None:
        return [*damage, _hang_finding(clean, case, run, run.hang)]
    if any(finding.key not in known for finding in damage):
        return damage  # that the end state is wrong too says nothing new
    return findings


def _with_usual_cure(finding: Finding, usual: Finding | None) -> Finding:
    """An error is not to blame for harm that the clean run does without it."""
    if finding.ignored and usual and not usual.ignored and usual.consequence == finding.consequence:
        return replace(finding, cure=usual.cure, ignored=None)
    return finding


def _harms(clean: Run, case: Case, run: Run) -> Iterator[Harm]:
    comparison = Comparison(clean, case, run)
    yield from find_outages(run, meant_to_stop=comparison.meant_to_stop, failed=comparison.failed)
    losses = find_losses(run, meant_to_remove=clean.before.vms.keys() - clean.after.vms.keys())
    yield from (harm for harm in losses if harm.subject not in comparison.excuses.items)
    if run.unfinished:
        return  # it ran out of time, and might yet have put everything right
    yield from comparison.vms_left_down()
    for harm in compare_losses(clean, run):
        if harm.subject not in comparison.excuses.items:
            yield harm
    if run.exit_code == 0:
        call = case.call or next(iter(comparison.failed or clean.changes), None)
        for subject, text in comparison.unmet_goals():
            yield Harm(
                code=Code.FALSE_SUCCESS,
                subject=subject,
                text=text,
                cure=Cure.CHECK_RESULT,
                call=call,
            )
        yield from comparison.vms_left_running()
    else:
        yield from comparison.leftovers()


def _open_errors(clean: Run) -> Iterator[Harm]:
    if all(call.result == "failed" for call in clean.changes):
        return  # the lab lacks what the script works on, which `diagnose` says
    for call in find_open_errors(clean):
        text = f"{call.cmdlet or 'a statement'} failed: {call.error}"
        yield Harm(
            code=Code.FALSE_SUCCESS,
            subject=Place.of(call).name,
            text=text,
            cure=Cure.CORRECT_CALL,
            call=call,
        )


def _nodes_left_paused(clean: Run) -> Iterator[Harm]:
    """A script that only drains a node means it to stay paused. One that restarts it may not."""
    pauses = [call for call in clean.changes if has_effect(call, Effect.PAUSE_NODE)]
    for name, node in clean.after.nodes.items():
        if node.is_paused and was_restarted(clean, name) and not clean.before.nodes[name].is_paused:
            yield leftover(f"{name} stays paused", Cure.RESUME_NODE, last_call_on(pauses, name))


def _findings(clean: Run, case: Case | None, run: Run, harms: Iterable[Harm]) -> list[Finding]:
    first_harms: dict[tuple[Code, str], Harm] = {}
    for harm in harms:
        first_harms.setdefault((harm.code, harm.subject), harm)
    harms_by_key: dict[Key, list[Harm]] = {}
    for harm in first_harms.values():
        harms_by_key.setdefault((harm.code, run.place_of(harm.call)), []).append(harm)
    return [_finding(clean, case, run, group) for group in harms_by_key.values()]


def _finding(clean: Run, case: Case | None, run: Run, harms: list[Harm]) -> Finding:
    first = harms[0]
    texts = _sentences(harms)
    more = f"; and {len(texts) - NAMED_MAX} more" if len(texts) > NAMED_MAX else ""
    consequence = _ending(run, first.code) + "; ".join(texts[:NAMED_MAX]) + more
    node = next(iter(first.call.nodes), "") if first.call else ""
    finding = Finding(first.code, run.place_of(first.call), consequence, first.cure, node=node)
    if first.code is Code.OUTAGE:
        finding = replace(finding, recovery=describe_recovery(run, harms))
    if first.cure is Cure.CORRECT_CALL:
        return finding
    if case is not None and first.cure in case.cures:
        return replace(finding, cure=case.cures[first.cure])
    if finding.is_warning:
        return replace(finding, cure=Cure.RUN_ELSEWHERE) if run.died_with_node else finding
    if first.code is Code.FALSE_SUCCESS:
        ignored = find_ignored_error(clean, case, run)
        return _blame(replace(finding, place=ignored.place), ignored) if ignored else finding
    if first.call is None or first.cure is Cure.START_AGAIN:
        return finding
    ignored = find_ignored_error(clean, case, run, before=first.call.at)
    return _blame(finding, ignored) if ignored else finding


def _sentences(harms: list[Harm]) -> list[str]:
    """Say once what has happened to several VMs, as in "vm1 and vm2 stopped running on node2"."""
    subjects: dict[str, list[str]] = {}
    for harm in harms:
        if harm.predicate:
            subjects.setdefault(f" {harm.predicate}", []).append(harm.subject)
        else:
            subjects[harm.text] = []
    return [list_names(sorted(names), "VM") + text for text, names in subjects.items()]


def _blame(finding: Finding, ignored: IgnoredError) -> Finding:
    return replace(finding, cure=Cure.STOP_ON_ERROR, ignored=ignored)


def _ending(run: Run, code: Code) -> str:
    if code is Code.FALSE_SUCCESS:
        return "exit code 0, but "
    if code is not Code.LEFT_CHANGED or not run.exit_code:
        return ""
    return (
        "the script died with its node, and " if run.died_with_node else "the script failed, and "
    )


def _hang_finding(clean: Run, case: Case, run: Run, hang: Hang) -> Finding:
    """The error is shown, but to stop at it is no cure: a wait needs a deadline anyway."""
    seconds = hang.watched_s
    watched = f"{seconds / 60:,.0f} min" if seconds >= 120 else f"{seconds:.0f} s"
    text = f"the cluster had settled, and the script still waited after {watched} on its clock"
    last = run.place_of(run.calls[-1]) if run.calls else Place()
    place = replace(hang.place, task=last.task, host=last.host)
    ignored = find_ignored_error(clean, case, run)
    return Finding(Code.HANG, place, text, Cure.SET_DEADLINE, ignored)
