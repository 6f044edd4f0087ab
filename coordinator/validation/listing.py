"""Helpers for validation tests: inventory tables, preconditions and comparisons between nodes."""

from collections.abc import Callable, Iterable

from coordinator.validation.facts import Facts, NodeFacts, Rows
from coordinator.validation.words import Finding, Table, canceled, inapplicable
from protocol.messages.validations import Topic
from protocol.units import plural

ROWS_NAMED = 5


def by_node(
    facts: Facts, columns: tuple[str, ...], rows: Callable[[NodeFacts], Rows]
) -> list[Table]:
    """Return one table per node. Nodes with identical rows share a table."""
    alike: dict[Rows, list[str]] = {}
    for node in facts.measured:
        alike.setdefault(rows(node), []).append(node.name)
    return [
        Table(", ".join(nodes), columns, tuple(_fitted(row, len(columns)) for row in found))
        for found, nodes in alike.items()
        if found
    ]


def _fitted(row: tuple[str, ...], length: int) -> tuple[str, ...]:
    return (*row, *[""] * length)[:length]


def finding(facts: Facts) -> Finding:
    """Start a finding, with a failure for each node that could not be measured."""
    found = Finding()
    for node in facts.nodes:
        if node.trouble:
            found.fail(f"Node {node.name} was not tested: {node.trouble}")
    return found


def lonely(facts: Facts) -> Finding | None:
    """Return the finding for a test that needs two nodes and has fewer, or None if it can run."""
    if len(facts.nodes) < 2:
        return inapplicable("This test needs at least two nodes.")
    if len(facts.measured) < 2:
        return canceled("Fewer than two nodes responded.")
    return None


def listed(topic: Topic, *columns: str) -> Callable[[Facts], Finding]:
    """Return a test that only lists the inventory on a topic."""

    def judge(facts: Facts) -> Finding:
        found = finding(facts)
        found.tables = by_node(facts, columns, lambda node: node.rows(topic))
        for node in facts.measured:
            if not node.rows(topic):
                found.ok(f"Node {node.name} has none.")
        return found

    return judge


def differing(facts: Facts, rows: Callable[[NodeFacts], Rows]) -> list[str]:
    """Return one sentence for each item in which a node differs from the first node."""
    if not facts.measured:
        return []
    first, *others = facts.measured
    wanted, said = _by_name(rows(first)), []
    for node in others:
        here = _by_name(rows(node))
        names = sorted(name for name in wanted.keys() | here if wanted.get(name) != here.get(name))
        said += [
            f"{name} is {_word(here.get(name))} on node {node.name} and {_word(wanted.get(name))}"
            f" on node {first.name}."
            for name in names[:ROWS_NAMED]
        ]
        if len(names) > ROWS_NAMED:
            said.append(
                f"Node {node.name} has {plural(len(names) - ROWS_NAMED, 'more difference')}."
            )
    return said


def _by_name(rows: Rows) -> dict[str, tuple[str, ...]]:
    return {row[0]: row[1:] for row in rows if row}


def _word(found: tuple[str, ...] | None) -> str:
    return "missing" if found is None else " ".join(found) or "present"


def names(nodes: Iterable[object]) -> str:
    return ", ".join(str(node) for node in nodes)
