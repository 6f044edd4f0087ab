"""I5: a guest's memory is the same after a migration, a save or a checkpoint.

The recorder's read-back is independent of the cluster. The nodes' digests also cover the migrations
of guests whose writes cannot be predicted.
"""

import math
from collections.abc import Iterator
from itertools import takewhile

from lab.verify.checker.copies import copies_that_ran, first_step_s
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import counterexample
from lab.verify.checker.migrations import ENDED_TOO_SOON, find_migrations, was_removed
from lab.verify.checker.record import Attempt, Fault, Guest, Memory, Outside, Record


def check_memory_read_back(record: Record) -> Iterator[Evidence]:
    for line in record.lines_of(Memory):
        subject = f"the memory of {line.vm} on {line.node}"
        if line.wrong and _may_lack_pages(record, line):
            yield evidence_on(subject, 0, "pages", missing="a post-copy was cut short")
        elif line.wrong:
            text = (
                f"{line.wrong:,} of {line.pages:,} pages of {line.vm} on {line.node} are not what "
                f"its guest wrote, from page {line.first_wrong} to page {line.last_wrong}"
            )
            yield evidence_on(subject, line.pages, "pages", [counterexample(text, line)])
        elif line.pages:
            yield evidence_on(subject, line.pages, "pages")
    if record.lines_of(Outside):
        yield from _unread_restores(record)


def _may_lack_pages(record: Record, line: Memory) -> bool:
    """A migration ends without a node that was removed, although its target may wait for pages."""
    attempts = {each.attempt: each for each in record.lines_of(Attempt) if each.vm == line.vm}
    return any(
        was_removed(record, each, node)
        for each in attempts.values()
        if each.target == line.node and each.decision == "committed" and each.verified is None
        for node in (each.source, each.target)
    )


def _unread_restores(record: Record) -> Iterator[Evidence]:
    """Yield the saved states and checkpoints from which a guest resumed without being read."""
    for vm in record.copies:
        copies = copies_that_ran(record, vm)
        lines = [line for line in record.lines_of(Memory) if line.vm == vm]
        for index, copy in enumerate(copies):
            if copy[0].booted or first_step_s(copy) < record.lab.at or _has_migrated(record, copy):
                continue
            # A wrong page travels on, so a later copy with the same memory will do.
            later = (each[0] for each in copies[index:])
            heirs = {each.copy for each in takewhile(lambda each: not each.booted, later)}
            reads = [line for line in lines if line.copy in heirs]
            if not any(line.pages for line in reads):
                reason = next((line.doubt for line in reads if line.doubt), "it was not read back")
                yield evidence_on(f"the restored memory of {vm}", 0, "pages", missing=reason)


def _has_migrated(record: Record, copy: list[Guest]) -> bool:
    start = copy[0]
    attempts = {each.attempt: each for each in record.lines_of(Attempt) if each.vm == start.vm}
    return any(
        each.began_s <= start.at and start.since_s <= (each.ended_s or math.inf)
        for each in attempts.values()
        if each.target == start.node
    )


def check_memory_verified(record: Record) -> Iterator[Evidence]:
    """The digests of source and target were equal.

    A difference counts even if it aborted the migration: no fault excuses it.
    """
    for migration in find_migrations(record):
        line = migration.last
        if line.verified:
            yield migration.checked([])
        elif line.verified is not None:
            text = f"{migration.name} was aborted because the memory differed"
            if migration.is_committed:
                text = f"{line.vm} was handed over although its memory failed verification"
            yield migration.checked([counterexample(text, line, at_s=line.ended_s)])
        elif line.decision == "aborted":
            continue
        elif line.ended_s is None:
            yield migration.not_checked(ENDED_TOO_SOON)
        elif any(was_removed(record, line, node) for node in (line.source, line.target)):
            reason = "a node was lost before it reported its digest of the memory"
            yield migration.not_checked(reason, is_expected=bool(record.lines_of(Fault)))
        else:
            yield migration.not_checked(
                "a node reported no digest of the memory: it was lost, is too old, or the "
                "comparison is off"
            )
