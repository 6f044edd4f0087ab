"""What the pytest plugin does after a test that has labs: their verdicts, and their reports."""

import contextlib
import json
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from hvlab._plugin.kvm_hint import HINT, would_gain_from_kvm
from hvlab._plugin.lab_uses import fixture_values, labs_of, missed_resets, new_folder
from hvlab._plugin.names import GAP, IGNORED, SLOW
from hvlab._plugin.notes import take_notes
from hvlab._shared import Gap, JournalReader
from hvlab.errors import Inconclusive, Violated, is_expected
from hvlab.lab._failure_report import sections, whole_consoles
from hvlab.lab._lifetime import Lifetime

__tracebackhide__ = is_expected

FAILED = pytest.StashKey[bool]()
SEEN_LINES = pytest.StashKey[set[str]]()
GAP_READERS = pytest.StashKey[dict[Path, JournalReader]]()
PENDING_SECTIONS = pytest.StashKey[list[tuple[str, str]]]()
"""Those of labs that have stopped with their failed fixture."""

SETTING_IGNORED = 9160
LOG_FIELD = re.compile(r'(\w+)=("(?:[^"\\]|\\.)*"|\S*)')


def add_violations(item: pytest.Item, failure: Exception) -> None:
    for lab in labs_of(item):
        lab.add_violations(failure)


def conclude(item: pytest.Item) -> None:
    """Fail a test that has passed, if one of its labs has another verdict."""
    messages = missed_resets(item)
    for lab in dict.fromkeys([*labs_of(item), *fixture_values(item)]):
        try:
            if not lab.judge_test():
                item.stash[FAILED] = True  # the next test must not get a lab that is still broken
        except (Inconclusive, Violated) as error:
            lab.add_violations(error)  # an unawaited call is reported before the checker is asked
            messages += [f"{type(error).__name__}: {error}", *getattr(error, "__notes__", ())]
    if messages:
        raise pytest.fail.Exception("\n".join(messages), pytrace=False)


def extend_report(item: pytest.Item, report: pytest.TestReport) -> None:
    labs = labs_of(item)
    labs_with_logs = _with_logs(labs)
    if not report.passed and report.when != "teardown":
        _end_checks(labs, report)
    for lab in labs_with_logs:
        lab.note_refusals()
        report.user_properties += _gap_properties(lab, item.config.stash)
    report.user_properties += take_notes()
    if would_gain_from_kvm([lab.connection for lab in labs_with_logs], report.duration):
        report.user_properties.append((SLOW, HINT))
    if not report.passed:
        for lab in (*labs, *fixture_values(item)):
            lab.calls.forget()  # or the next test of a shared lab would be blamed
    if report.failed:
        attach_logs(item, report)


def attach_logs(item: pytest.Item, report: pytest.TestReport) -> None:
    """Add what happened in the labs to the report of a failed test or subtest."""
    item.stash[FAILED] = True
    pending = item.config.stash.get(PENDING_SECTIONS, [])
    report.sections += pending
    item.config.stash[PENDING_SECTIONS] = []
    labs = labs_of(item)
    labs_with_logs = _with_logs(labs)
    for lab in labs:
        if lab.connection.is_external or lab in labs_with_logs:
            report.sections.extend(sections(lab))
    for lab in labs_with_logs:
        saved = save_logs(lab, new_folder(item.config, lab.connection.name))
        report.sections.append((f"logs of {lab.connection.name}", f"saved in {saved}"))


def _with_logs(labs: list[Lifetime]) -> list[Lifetime]:
    return [lab for lab in labs if lab.connection.has_logs]


def _end_checks(labs: list[Lifetime], report: pytest.TestReport) -> None:
    """End the checks of a test that raised no `Exception`, was skipped, or failed in a fixture."""
    lines = []
    is_violated = False
    for lab in labs:
        violations, overdue = lab.end_failed_check()
        is_violated |= bool(violations)
        lines += [f"Violated: {text}" for text in (*violations, *overdue)]
    if report.failed and lines:
        report.sections.append(("violations", "\n".join(lines)))
    elif is_violated and not hasattr(report, "wasxfail"):
        report.outcome = "failed"
        report.longrepr = "\n".join(["The test was skipped, but before that:", *lines])


def save_logs(lab: Lifetime, folder: Path) -> Path:
    lab.connection.fetch_logs()
    saved = shutil.copytree(lab.connection.logs, folder / "logs")
    for number, (_, transcript) in enumerate(lab.transcripts, start=1):
        (saved / f"script-{number}.txt").write_bytes(transcript)
    for name, text in whole_consoles(lab).items():
        (saved / name).write_text(text, encoding="utf-8")
    return saved


def _gap_properties(lab: Lifetime, stash: pytest.Stash) -> Iterator[tuple[str, str]]:
    """Yield a report's properties for the gaps that scripts have met since the last report."""
    readers = stash.setdefault(GAP_READERS, {})
    reader = readers.setdefault(lab.connection.logs, JournalReader(lab.connection.logs, "gaps"))
    gaps = [Gap.from_json(entry) for entry in reader.read()]
    for gap in gaps:
        yield GAP, str(gap)
    for text in _ignored_settings(lab.connection.logs, stash.setdefault(SEEN_LINES, set())):
        yield IGNORED, text
        if all(gap.message != text for gap in gaps):  # the user's own pwsh has no journal
            yield GAP, f"ignored: {text}"


def _ignored_settings(logs: Path, seen: set[str]) -> Iterator[str]:
    """Yield the new events about ignored settings. The log has them even if the API is down."""
    marker = f"id={SETTING_IGNORED}"
    for log in logs.glob("*.log"):
        with contextlib.suppress(OSError, ValueError):
            text = log.read_text(errors="replace")
            for line in text.split("\n") if marker in text else ():
                fields = dict(LOG_FIELD.findall(line)) if marker in line else {}
                if fields.get("id") == str(SETTING_IGNORED) and line not in seen:
                    seen.add(line)
                    yield json.loads(fields.get("text", ""))
