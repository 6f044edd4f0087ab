"""Helpers for validation tests: inventory tables, preconditions and comparisons between nodes."""

from collections.abc import Callable, Iterable, Sized

from coordinator.validation.facts import TIMED_OUT, Facts, NodeFacts, Rows
from coordinator.validation.findings import Finding, Table, canceled, not_checked
from protocol.messages.validations import Topic
from protocol.units import plural

DIFFERENCES_SHOWN = 5


def tables_by_node(
    facts: Facts, columns: tuple[str, ...], rows: Callable[[NodeFacts], Rows]
) -> list[Table]:
    """Return one table per node. Nodes with identical rows share a table."""
    nodes_by_rows: dict[Rows, list[str]] = {}
    for node in facts.measured:
        nodes_by_rows.setdefault(rows(node), []).append(node.name)
    return [
        Table(", ".join(nodes), columns, tuple(_pad_row(row, len(columns)) for row in shared_rows))
        for shared_rows, nodes in nodes_by_rows.items()
        if shared_rows
    ]


def _pad_row(row: tuple[str, ...], length: int) -> tuple[str, ...]:
    return (*row, *[""] * length)[:length]


def new_finding(facts: Facts) -> Finding:
    """Start a finding, with a failure for each node that could not be measured."""
    finding = Finding()
    for node in facts.nodes:
        if node.error:
            overload = facts.overload if node.error == TIMED_OUT else ""
            finding.time_out(f"Node {node.name} was not tested: {node.error}", overload)
    return finding


def examine_nodes(facts: Facts, unit: str, items: Callable[[NodeFacts], Sized]) -> Finding:
    """Start a finding that examines these items of each node."""
    finding = new_finding(facts)
    finding.examined = {node.name: len(items(node)) for node in facts.measured}
    if lacking := [name for name, count in finding.examined.items() if not count]:
        finding.skip(f"There were no {unit} to examine on {join_names(lacking)}.")
    return finding


def new_listing(facts: Facts) -> Finding:
    """Start a finding that only lists a part of the inventory, which may be empty."""
    return examine_nodes(facts, "inventory sections", lambda node: node.inventory.listings)


def require_two_nodes(facts: Facts) -> Finding | None:
    """Return the finding for a test that needs two nodes and has fewer, or None if it can run."""
    if len(facts.nodes) < 2:
        return not_checked("This test needs at least two nodes.")
    if len(facts.measured) < 2:
        return canceled("Fewer than two nodes responded.")
    return None


def inventory_test(topic: Topic, *columns: str) -> Callable[[Facts], Finding]:
    """Return a test that only lists the inventory on a topic."""

    def evaluate(facts: Facts) -> Finding:
        finding = new_listing(facts)
        finding.tables = tables_by_node(facts, columns, lambda node: node.rows(topic))
        for node in facts.measured:
            if not node.rows(topic):
                finding.ok(f"Node {node.name} has none.")
        return finding

    return evaluate


def describe_differences(facts: Facts, rows: Callable[[NodeFacts], Rows]) -> list[str]:
    """Return one sentence for each item in which a node differs from the first node."""
    if not facts.measured:
        return []
    first, *others = facts.measured
    reference, messages = _by_name(rows(first)), []
    for node in others:
        actual = _by_name(rows(node))
        names = sorted(
            name for name in reference.keys() | actual if reference.get(name) != actual.get(name)
        )
        messages += [
            f"{name} is {_describe_value(actual.get(name))} on node {node.name} and "
            f"{_describe_value(reference.get(name))} on node {first.name}."
            for name in names[:DIFFERENCES_SHOWN]
        ]
        if len(names) > DIFFERENCES_SHOWN:
            messages.append(
                f"Node {node.name} has {plural(len(names) - DIFFERENCES_SHOWN, 'more difference')}."
            )
    return messages


def _by_name(rows: Rows) -> dict[str, tuple[str, ...]]:
    return {row[0]: row[1:] for row in rows if row}


def _describe_value(value: tuple[str, ...] | None) -> str:
    return "missing" if value is None else " ".join(value) or "present"


def join_names(nodes: Iterable[object]) -> str:
    return ", ".join(str(node) for node in nodes)
