"""Builders of record lines, which are valid unless a test overrides them."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from lab.verify.checker.finding import Verdict
from lab.verify.checker.invariants import check_record
from lab.verify.checker.record import (
    Attempt,
    End,
    Guest,
    Lab,
    Line,
    Outside,
    Owner,
    Program,
    Record,
    Request,
    Settings,
    Span,
    View,
    Wires,
    read_record,
    serialize_line,
)

NODES = ("node1", "node2", "node3")
LAB = Lab(at=0.0, delay_s=1.0, threshold=5)


def record(*lines: Line) -> Record:
    """Return a record of the lines, sorted by time and numbered as if read from a file."""
    ordered = sorted(lines, key=lambda line: line.at)
    return read_record(serialize_line(line) for line in (LAB, *ordered, End(at=ordered[-1].at)))


def verdict(identity: str, lines: Iterable[Line]) -> Verdict:
    """Return the verdict for one invariant."""
    findings = check_record(record(*lines)).findings
    return next(finding.verdict for finding in findings if finding.invariant.id == identity)


def runs(node: str, from_s: float, to_s: float, **more: Any) -> list[Line]:
    """Return the lines of a vm1 instance that starts, runs and exits."""
    more = {"vm": "vm1", "copy": f"{node}@{from_s}", "epoch": 1, "until_s": to_s, **more}
    first = Guest(at=from_s, node=node, does="runs", since_s=from_s, ran_s=from_s, **more)
    last = replace(first, at=to_s, ran_s=to_s)
    return [first, last, replace(last, does="gone", since_s=to_s)]


def owner(at: float, node: str, epoch: int, name: str = "vm1", **more: Any) -> Owner:
    return Owner(at=at, kind=more.pop("kind", "vm"), name=name, node=node, epoch=epoch, **more)


def view(at: float, number: int, members: Iterable[str] = NODES, **more: Any) -> View:
    votes = dict.fromkeys(NODES, 1)
    return View(
        at=at, view=number, members=tuple(members), **{"holds": True, "votes": votes, **more}
    )


def knows(at: float, number: int, nodes: Iterable[str] = NODES, term: int = 1) -> list[Line]:
    """Return lines saying that these nodes are running and have persisted the view."""
    return [Program(at=at, name=node, does="runs", term=term, view=number) for node in nodes]


def moved(
    began_s: float, ended_s: float, decision: Any = "committed", number: int = 1, **more: Any
) -> list[Line]:
    """Return the lines of a migration of vm1 from node1 to node2, decided halfway."""
    ends = {"source": "node1", "target": "node2", **more}
    begun = Attempt(at=began_s, attempt=number, vm="vm1", decision="open", began_s=began_s, **ends)
    decided = replace(begun, at=(began_s + ended_s) / 2, decision=decision)
    return [begun, decided, replace(decided, at=ended_s, ended_s=ended_s)]


def violations(evidence) -> list:
    """Return the counterexamples that a rule has found."""
    return [example for each in evidence for example in each.counterexamples]


def guest(node, from_s, to_s, holds=(), **more):
    """Like `runs`, with what a live record has: the guest boots, and its agent ends it."""
    span = Span(number=0, began_s=from_s, ended_s=to_s, holds=holds)
    return runs(node, from_s, to_s, **{"booted": True, "ended_by": "agent", **more}, spans=(span,))


def asked(operation, subject="vm1", *options, at=49.9, **more):
    """Return a request that was answered at once."""
    times = {"at": at, "began_s": at, "ended_s": at}
    return Request(
        id=str(at), operation=operation, subject=subject, options=options, **times | more
    )


def done(operation, subject="vm1", *options, **more):
    return asked(operation, subject, *options, is_done=True, **more)


SETTINGS = Settings(at=0.0, vm="vm1", saves=True, starts_itself=True, is_wanted=True)
OBSERVED = [Outside(at=0.0), Wires(at=0.0, hurt=0), *knows(0.0, 1), view(0.0, 1), SETTINGS]
"""The start of a record that has all faults and requests."""
