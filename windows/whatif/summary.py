"""The answer of `hvlab whatif` in words: what the cluster survives, and then what it does not."""

from collections.abc import Iterator, Sequence

from lab.topology.topology import Topology
from lab.verify.scenarios.expectations import Verdict
from lab.verify.simulation.topology.model import name_list
from protocol.units import plural
from windows.whatif.answers import Answer, overall_verdict
from windows.whatif.cases import Kind, Scope, all_cases
from windows.whatif.remedies import Level

PARTS = (Kind.NODE, Kind.LINK, Kind.NETWORK, Kind.WITNESS)
SINGLE_ONLY = "To judge only single failures, add --skip maintenance --skip site."


def within(answers: Sequence[Answer], scope: Scope) -> list[Answer]:
    return [answer for answer in answers if answer.case.scope is scope]


def example(answers: Sequence[Answer]) -> Answer | None:
    """Return the failed case that the text speaks of: the most common, then the most harmful."""

    def rank(answer: Answer) -> tuple[bool, int]:
        return not answer.case.is_everyday, -len(answer.stay_down)

    return min(_with(answers, Verdict.FAIL), key=rank, default=None)


def paragraphs(topology: Topology, answers: Sequence[Answer]) -> dict[Scope, str]:
    """Return the answer for each scope of which a case was tried, single failures first."""
    sentences = {
        Scope.SINGLE: _single(topology, within(answers, Scope.SINGLE)),
        Scope.MULTIPLE: _multiple(topology, answers),
        Scope.STORAGE: _storage(within(answers, Scope.STORAGE)),
    }
    texts = {scope: " ".join(sentences[scope]) for scope in Scope if within(answers, scope)}
    if texts:
        texts[min(texts)] += _not_checked(topology)
    return texts


def _not_checked(topology: Topology) -> str:
    off = [name for name, vm in topology.vms.items() if not vm.start]
    if len(off) == len(topology.vms):
        return " No VM runs, so no failover or live migration was checked."
    return f" Failover was not checked for VMs that are off: {name_list(off)}." if off else ""


def headline(topology: Topology, answers: Sequence[Answer]) -> str:
    return " ".join(paragraphs(topology, answers).values())


def _with(answers: Sequence[Answer], verdict: Verdict) -> list[Answer]:
    return [answer for answer in answers if answer.verdict is verdict]


def _single(topology: Topology, answers: Sequence[Answer]) -> Iterator[str]:
    tried = f"the {plural(len(answers), 'case')} with one failure or drain"
    passed = _with(answers, Verdict.PASS)
    if survived := _survived(topology, answers):
        yield f"{topology.name} survives {survived}."
    elif passed:
        yield f"{topology.name} survives {len(passed)} of {tried}."
    subject = "It" if passed else topology.name
    if worst := example(answers):
        yield f"{subject} fails {len(_with(answers, Verdict.FAIL))} of {tried}: {_harm(worst)}."
    if open_count := len(_with(answers, Verdict.INCONCLUSIVE)):
        yield f"{subject} cannot be judged in {open_count} of {tried}."
    if stay_down := {vm for answer in passed for vm in answer.stay_down}:
        yield f"It is set not to restart {plural(len(stay_down), 'VM')}."


def _survived(topology: Topology, answers: Sequence[Answer]) -> str:
    """Name the kinds of which all tried cases pass. "Any" is only for a kind that was all tried."""
    tried = {answer.case.name for answer in answers}
    sampled = {case.kind for case in all_cases(topology) if case.name not in tried}
    counts = {}
    for kind in (*PARTS, Kind.DRAIN):
        of_kind = [answer for answer in answers if answer.case.kind is kind]
        if of_kind and len(_with(of_kind, Verdict.PASS)) == len(of_kind):
            counts[kind] = len(of_kind)
    phrases = []
    if whole := [kind.value for kind in PARTS if kind in counts and kind not in sampled]:
        phrases.append(f"the loss of any one {_join(whole, ' or ')}")
    if Kind.DRAIN in counts and Kind.DRAIN not in sampled:
        phrases.append("any drain")
    for kind, count in counts.items():
        if kind in sampled:
            noun = "drain" if kind is Kind.DRAIN else f"{kind.value} failure"
            phrases.append(f"the {plural(count, noun)} tried")
    return _join(phrases, ", and ")


def _join(words: Sequence[str], last_separator: str) -> str:
    return last_separator.join(filter(None, (", ".join(words[:-1]), *words[-1:])))


def _multiple(topology: Topology, all_answers: Sequence[Answer]) -> Iterator[str]:
    answers = within(all_answers, Scope.MULTIPLE)
    single = within(all_answers, Scope.SINGLE)
    subject = "it" if single else topology.name
    tried = f"the {plural(len(answers), 'case')} tried"
    opening = f"With several parts out at once, {subject}"
    open_count = len(_with(answers, Verdict.INCONCLUSIVE))
    if worst := example(answers):
        yield f"{opening} fails {len(_with(answers, Verdict.FAIL))} of {tried}: {_harm(worst)}."
        if open_count:
            yield f"{open_count} more cannot be judged."
    elif open_count:
        yield f"{opening} fails none of {tried}, but {open_count} cannot be judged."
    else:
        yield f"{opening} survives {tried}."
    if single and overall_verdict(single) is Verdict.PASS and (worst or open_count):
        yield SINGLE_ONLY


def _storage(answers: Sequence[Answer]) -> Iterator[str]:
    if worst := example(answers):
        yield f"As in any cluster, VMs stop if their volume or the SAN fails: {_harm(worst)}."
    elif open_count := len(_with(answers, Verdict.INCONCLUSIVE)):
        yield f"The loss of storage cannot be judged in {plural(open_count, 'case')}."
    else:
        yield "No running VM depends on the storage that was made to fail."


def _harm(answer: Answer) -> str:
    event = f"if {answer.case.event}" + (f" and {answer.choice}" if answer.choice else "")
    if not answer.has_quorum:
        return f"{event}, the whole cluster stops"
    vms = {finding.vm for finding in answer.findings if finding.level is Level.FAIL}
    verb = "move or work as intended" if answer.case.kind is Kind.DRAIN else "work"
    return f"{event}, {plural(len(vms), 'VM')} cannot {verb}"
