"""A rehearsal's results as text, JSON and JUnit XML."""

import dataclasses
import re
import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

import junitparser

from lab.verify.scenarios.expectations import Verdict
from protocol.units import plural
from windows.rehearsal.explanation import Explanation, advice_for, explain
from windows.rehearsal.faults.case import Case
from windows.rehearsal.findings import Finding
from windows.rehearsal.results import CLEAN, CaseResult, Results
from windows.rehearsal.run import describe_place
from windows.rehearsal.story import tell
from windows.rehearsal.subject import outside_commands

OUTPUT_LINES = 15
STEPS_MAX = 20
WIDTH = 100
CONTROLS = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\ud800-\udfff\ufffe\uffff]")

NEVER_TRIED = (
    "two faults in one run",
    "two copies of the script running at once",
    "other arguments, and branches that no run took",
    "what happens inside the guests, and in files other than disks and exports",
)


def printable(text: str) -> str:
    """Spell out the characters that a terminal would obey, or that XML cannot hold."""
    return CONTROLS.sub(lambda match: ascii(match[0])[1:-1], text.replace("\r\n", "\n"))


def headline(results: Results) -> str:
    return f"{results.subject.name} on {results.lab}"


def healthy_run(results: Results) -> str:
    """Return a sentence on what the script does on a healthy cluster, or "" if that is unknown."""
    if results.clean is None:
        return ""
    steps = tell(results.clean) or ["changed nothing"]
    if len(steps) > STEPS_MAX:
        steps[STEPS_MAX:] = [f"and took {plural(len(steps) - STEPS_MAX, 'more step')}"]
    return f"On a healthy cluster it {', '.join(steps)}."


def not_tried(results: Results) -> list[str]:
    return [*(f"{each.fault} ({each.reason})" for each in results.not_tried), *NEVER_TRIED]


def never_ran(results: Results) -> str:
    """Return a sentence on the changing commands that no run has reached, or ""."""
    names = list(dict.fromkeys(map(str, results.never_ran)))
    if len(names) > STEPS_MAX:
        names[STEPS_MAX:] = [f"and {len(names) - STEPS_MAX} more"]
    return f"Never ran: {', '.join(names)}." if names else ""


def next_step(results: Results) -> str:
    if results.preparation:
        return f"First {results.preparation}. Then try: {results.next_command}"
    return f"Try next: {results.next_command}" if results.next_command else ""


def summary(results: Results) -> str:
    counts = Counter(map(results.verdict_of, results.cases))
    verdicts = ", ".join(f"{counts[each]} {each.value}" for each in Verdict if counts[each])
    explanations = explain(results)
    failures = sum(results.is_failure(each.finding) for each in explanations)
    accepted = sum(bool(each.acceptance) for each in explanations)
    findings = plural(failures, "finding")
    if warnings := len(explanations) - failures - accepted:
        findings += f" and {plural(warnings, 'warning')}"
    if accepted:
        findings += f" ({accepted} accepted)"
    cases = plural(len(results.cases), "case") + (f" ({verdicts})" if verdicts else "")
    if any(evidence.case is None for evidence in results.findings):
        cases = f"the clean run and {cases}"
    return f"{results.verdict.value}: {findings} in {cases}, {results.seconds:.0f} s"


# ---- text


def as_text(results: Results) -> str:
    return printable("\n".join(_text_lines(results)))


def _text_lines(results: Results) -> Iterator[str]:
    yield headline(results)
    yield from _wrapped(healthy_run(results))
    yield ""
    for explanation in explain(results):
        yield from _finding_lines(explanation)
        if len(results.cases) == 1:
            yield from _last_lines(explanation.evidence.run.output)
        yield ""
    yield from results.notes
    yield from _wrapped(never_ran(results))
    yield from _inconclusive_lines(results.cases)
    if results.reason:
        yield results.reason
    if results.clean is not None and not results.cases:
        yield from _last_lines(results.clean.output)
    if results.verdict is Verdict.PASS:
        yield "Not tried:"
        yield from (f"  {each}" for each in not_tried(results))
    if step := next_step(results):
        yield step
    yield summary(results)


def _inconclusive_lines(cases: Sequence[CaseResult]) -> Iterator[str]:
    """Many faults may lead a script to the same question or gap, so each reason is given once."""
    for reason in dict.fromkeys(result.reason for result in cases if result.reason):
        names = [result.case.name for result in cases if result.reason == reason]
        yield f"{', '.join(names)} {'is' if len(names) == 1 else 'are'} inconclusive: {reason}"


def _finding_lines(explanation: Explanation) -> Iterator[str]:
    yield explanation.heading
    for label, text in explanation.rows():
        start = f"  {label:8}"
        if label in ("repeat", "accept"):  # to be copied in one piece
            yield start + text
        else:
            yield from _wrapped(text, start)


def _wrapped(text: str, start: str = "") -> list[str]:
    """Code in backticks stays on one line: NULs, which `printable` spells out, hold its spaces."""
    text = re.sub("`[^`]*`", lambda code: code[0].replace(" ", "\0"), printable(text))
    lines = textwrap.wrap(
        text,
        WIDTH,
        initial_indent=start,
        subsequent_indent=" " * len(start),
        break_long_words=False,
        break_on_hyphens=False,
    )
    return [line.replace("\0", " ") for line in lines]


def _last_lines(output: str) -> list[str]:
    return [f"  | {line}" for line in output.strip().splitlines()[-OUTPUT_LINES:]]


# ---- JSON


def as_json(results: Results) -> dict[str, Any]:
    clean = results.clean
    cases = [
        {
            "name": result.case.name,
            "fault": result.case.description,
            "verdict": results.verdict_of(result).value,
            "codes": list(dict.fromkeys(finding.code.value for finding in result.findings)),
            "reason": result.reason,
            "exit_code": result.exit_code,
            "seconds": round(result.seconds, 1),
        }
        for result in results.cases
    ]
    return {
        "script": results.subject.name,
        "windows": results.windows,
        "strict": results.is_strict,
        "topology": results.topology,
        "verdict": results.verdict.value,
        "reason": results.reason,
        "seconds": round(results.seconds, 1),
        "findings": list(map(_finding_json, explain(results))),
        "cases": cases,
        "clean": clean
        and {
            "exit_code": clean.exit_code,
            "output": clean.output,
            "steps": tell(clean),
            "files": list(map(dataclasses.asdict, clean.files)),
        },
        "gaps": [dataclasses.asdict(gap) for gap in clean.gaps] if clean else [],
        "outside_commands": outside_commands(results.subject),
        "loaded_files": [
            {"script": file.path, "outside_commands": outside_commands(file)}
            for file in results.subject.loaded
        ],
        "stubs": [dataclasses.asdict(stub) for stub in results.stubs.defined],
        "not_tried": not_tried(results),
        "never_ran": [
            {"command": command.name, "script": command.script, "line": command.line}
            for command in results.never_ran
        ],
        "next_command": results.next_command,
        "notes": results.notes,
    }


def _finding_json(explanation: Explanation) -> dict[str, Any]:
    evidence = explanation.evidence
    ignored = evidence.finding.ignored
    return {
        **_harm_json(evidence.finding),
        "source": explanation.source,
        "case": evidence.case_name,
        "fault": evidence.fault,
        "ignored_error": ignored
        and {
            "cmdlet": ignored.call.cmdlet,
            "script": ignored.place.script,
            "line": ignored.place.line,
            "task": ignored.place.task,
            "callers": ignored.callers,
            "message": ignored.message,
        },
        "advice": explanation.advice,
        "related": [_harm_json(other.finding) for other in explanation.related],
        "gaps": [dataclasses.asdict(gap) for gap in evidence.run.gaps],
        "accept": explanation.accept,
        "accepted": explanation.acceptance,
        "other_cases": explanation.other_cases,
        "repeat": explanation.repeat,
        "output": evidence.run.output,
    }


def _harm_json(finding: Finding) -> dict[str, Any]:
    return {
        "id": finding.name,
        "code": finding.code.value,
        "warning": finding.is_warning,
        "script": finding.place.script,
        "line": finding.place.line,
        "task": finding.place.task,
        "host": finding.place.host,
        "consequence": finding.consequence,
        "recovery": finding.recovery,
    }


# ---- JUnit


def as_junit(results: Results) -> str:
    """As for `hvlab play`, what is inconclusive is an error, so that it never passes a build."""
    suite = junitparser.TestSuite(printable(results.subject.name))
    suite.add_property("windows", results.windows)
    suite.add_property("topology", printable(results.topology))
    suite.add_testcases(
        [_clean_test(results), *(_case_test(results, each) for each in results.cases)]
    )
    document = junitparser.JUnitXml("hvlab rehearse")
    document.add_testsuite(suite)
    written: bytes = document.tostring()  # type: ignore[no-untyped-call]
    return written.decode()


def _clean_test(results: Results) -> junitparser.TestCase:
    findings = [evidence.finding for evidence in results.findings if evidence.case is None]
    test = junitparser.TestCase(CLEAN, printable(results.subject.name))
    test.result = list(_problems(results, None, findings, results.reason))
    log = [
        headline(results),
        healthy_run(results),
        *(_describe(results, None, finding) for finding in findings),
        *results.notes,
        never_ran(results),
        next_step(results),
        f"Not tried: {'; '.join(not_tried(results))}",
        results.clean.output if results.clean else "",
    ]
    test.system_out = printable("\n".join(filter(None, log)))
    return test


def _case_test(results: Results, result: CaseResult) -> junitparser.TestCase:
    case = result.case
    test = junitparser.TestCase(
        printable(case.name), printable(results.subject.name), round(result.seconds, 3)
    )
    test.result = list(_problems(results, case, result.findings, result.reason))
    log = [case.description, results.repeat_command(case.name)]
    log += [_describe(results, case, finding) for finding in result.findings]
    log += {evidence.run.output for evidence in results.findings if evidence.case is case}
    test.system_out = printable("\n".join(log))
    return test


def _problems(
    results: Results, case: Case | None, findings: Sequence[Finding], reason: str
) -> list[junitparser.Failure | junitparser.Error]:
    """Most viewers show only the first failure of a test, so one failure has all the findings."""
    problems: list[junitparser.Failure | junitparser.Error] = []
    if failures := list(filter(results.is_failure, findings)):
        message = printable("; ".join(map(_one_line, failures)))
        failure = junitparser.Failure(message, failures[0].code.value)
        failure.text = printable("\n".join(_describe(results, case, each) for each in findings))
        problems.append(failure)
    if reason:
        problems.append(junitparser.Error(printable(reason), Verdict.INCONCLUSIVE.value))
    return problems


def _one_line(finding: Finding) -> str:
    return f"{finding.code} at {describe_place(finding.place)}: {finding.consequence}"


def _describe(results: Results, case: Case | None, finding: Finding) -> str:
    lines = [_one_line(finding)]
    if finding.ignored:
        lines.append(f"  ignored {finding.ignored}")
    if finding.recovery:
        lines.append(f"  after   {finding.recovery}")
    lines.append(f"  mend    {advice_for(results, finding, case)}")
    if reason := results.acceptance_of(finding):
        lines.append(f"  accepted: {reason}")
    return "\n".join(lines)
