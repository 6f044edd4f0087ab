"""The Storage tests and the selection of disks for them.

Only unused disks that every node sees are tested. The others are skipped, with the reason.
"""

from collections import Counter
from collections.abc import Iterable

from coordinator.validation.disk_tests import OperationResult, Phase, describe_failure
from coordinator.validation.facts import Facts, NodeFacts
from coordinator.validation.findings import Finding, Table, canceled, not_checked
from coordinator.validation.listing import join_names, new_finding, new_listing, require_two_nodes
from protocol.disks import DiskContent, DiskId
from protocol.messages.validations import DiskInventory, DiskTestOp, DiskTestOutcome
from protocol.units import exact_size

LATENCY_WARNING_S = 0.05
"""Above this latency, guests notice every write."""

LATENCY_FAILURE_S = 1.0
"""The holder of a disk witness times out a command after this long, and gives up the vote."""

CONTENTS = {
    DiskContent.UNKNOWN: "unknown",
    DiskContent.BLANK: "blank",
    DiskContent.OURS: "a volume",
    DiskContent.FOREIGN: "foreign",
    DiskContent.DAMAGED: "a damaged volume",
    DiskContent.WITNESS: "a disk witness",
}


# ---- Disk selection


def skip_reason(facts: Facts, disk: DiskId, views: list[tuple[NodeFacts, DiskInventory]]) -> str:
    """Return why a disk is not tested, or an empty string if it is."""
    if disk in facts.in_use:
        return f"it is {facts.in_use[disk]}; remove it from the cluster to test it"
    if missing := {node.name for node in facts.measured} - {node.name for node, _ in views}:
        return f"{join_names(sorted(missing))} cannot see it"
    if any(view.keys for _, view in views):
        return "it has registered keys, possibly from another cluster"
    if any(view.content is DiskContent.FOREIGN for _, view in views):
        return "it holds data that hvlab did not write, and may be in use"
    return next((f"{node.name} reports: {view.reason}" for node, view in views if view.reason), "")


def testable_disks(facts: Facts) -> tuple[DiskId, ...]:
    """Return the disks to test."""
    return tuple(disk for disk, views in facts.disks() if not skip_reason(facts, disk, views))


def _require_visible_disk(facts: Facts) -> Finding | None:
    """Return the finding for a disk test if no node sees a disk, else None."""
    seen = any(True for _ in facts.disks())
    return None if seen else not_checked("No node sees a SAN disk.")


def _require_testable_disk(facts: Facts) -> Finding | None:
    """Return the finding for a disk test if no disk can be tested, else None."""
    if (unmet := _require_visible_disk(facts)) is not None or testable_disks(facts):
        return unmet
    finding = not_checked("No disk is available for testing.")
    _report_skipped(finding, facts)
    return finding


def _report_skipped(finding: Finding, facts: Facts) -> None:
    for disk, views in facts.disks():
        if reason := skip_reason(facts, disk, views):
            finding.skip(f"Disk {facts.number(disk)} was skipped: {reason}.")


def _subject(facts: Facts, disk: DiskId) -> str:
    return f"disk {facts.number(disk)}"


# ---- Listings


def list_all(facts: Facts) -> Finding:
    if (unmet := _require_visible_disk(facts)) is not None:
        return unmet
    result = new_listing(facts)
    rows = [
        (*_row(disk, node.name, view), facts.number(disk))
        for disk, views in facts.disks()
        for node, view in views
    ]
    columns = ("Disk", "Node", "Product", "Serial number", "Size", "Paths", "Content", "Number")
    result.tables = [Table("Disks", columns, tuple(rows))]
    return result


def _row(disk: DiskId, node: str, view: DiskInventory) -> tuple[str, ...]:
    size, paths = exact_size(view.size_bytes), f"{view.paths_up} of {view.paths}"
    return disk, node, view.product, view.serial, size, paths, CONTENTS[view.content]


def list_potential(facts: Facts) -> Finding:
    if (unmet := _require_testable_disk(facts)) is not None:
        return unmet
    result = new_listing(facts)
    rows = tuple((disk, facts.number(disk)) for disk in testable_disks(facts))
    result.tables = [Table("Disks to be tested", ("Disk", "Number"), rows)]
    _report_skipped(result, facts)
    return result


# ---- Checks of the inventory


def vital_product_data(facts: Facts) -> Finding:
    """Check that each disk has a unique serial number, and the same one on all nodes."""
    if (unmet := _require_visible_disk(facts)) is not None:
        return unmet
    result = new_finding(facts)
    serials: dict[DiskId, str] = {}
    for disk, views in facts.disks():
        reported = {view.serial for _, view in views if not view.reason}
        result.examine(_subject(facts, disk), len(reported), "serial numbers")
        if len(reported) > 1:
            result.fail(
                f"Disk {facts.label(disk)} reports different serial numbers to different nodes: "
                f"{join_names(sorted(reported))}."
            )
        elif reported == {""}:
            result.warn(f"Disk {facts.label(disk)} has no serial number.")
        elif reported:
            serials[disk] = reported.pop()
    for serial, count in sorted(Counter(serials.values()).items()):
        if count > 1:
            duplicates = [
                facts.label(disk) for disk, disk_serial in serials.items() if disk_serial == serial
            ]
            result.fail(f"Disks {join_names(duplicates)} have the same serial number, {serial}.")
    if not result.lines:
        result.ok("Every disk has a unique id and serial number.")
    return result


def multipath(facts: Facts) -> Finding:
    """Check that all nodes have the same number of paths to each disk, and that all paths are
    up.
    """
    if (unmet := _require_visible_disk(facts)) is not None:
        return unmet
    result = new_finding(facts)
    for disk, views in facts.disks():
        result.examine(_subject(facts, disk), sum(view.paths for _, view in views), "paths")
        if disk in facts.disk_names and not any(view.paths_up for _, view in views):
            result.fail(
                f"No node reaches disk {facts.label(disk)}, which belongs to the cluster: check "
                "the SAN and its networks."
            )
            continue
        for node, view in views:
            if view.paths_up < view.paths:
                result.warn(
                    f"Node {node.name} reaches disk {facts.label(disk)} over "
                    f"{view.paths_up} of {view.paths} paths."
                )
        if len({view.paths for _, view in views}) > 1:
            counts = [f"{node.name} {view.paths}" for node, view in views]
            result.warn(
                f"Nodes have different numbers of paths to disk {facts.label(disk)}: "
                f"{join_names(counts)}."
            )
        elif views and views[0][1].paths == 1:
            result.warn(
                f"Disk {facts.label(disk)} has only one path, which is a single point of failure."
            )
    if not result.lines:
        result.ok("All nodes have the same number of paths to each disk.")
    return result


def file_system(facts: Facts) -> Finding:
    if (unmet := _require_testable_disk(facts)) is not None:
        return unmet
    result = new_finding(facts)
    free = testable_disks(facts)
    for disk, views in facts.disks():
        if disk not in free:
            continue
        read = sum(view.content is not DiskContent.UNKNOWN for _, view in views)
        result.examine(_subject(facts, disk), read, "contents")
        contents = {view.content for _, view in views}
        if DiskContent.DAMAGED in contents:
            result.fail(f"Disk {facts.number(disk)} holds a volume that cannot be mounted.")
        elif read:
            description = join_names(sorted(CONTENTS[content] for content in contents))
            result.ok(f"Disk {facts.number(disk)}: {description}.")
    _report_skipped(result, facts)
    return result


# ---- Checks of the disk test results


def latency(facts: Facts) -> Finding:
    """Check the slowest read and write that each node measured."""
    if (unmet := _require_testable_disk(facts)) is not None:
        return unmet
    result, rows = new_finding(facts), []
    for outcome in _results_in(facts, Phase.RESERVATION, Phase.FAILOVER):
        test_result, node = outcome.test_result, outcome.operation.node
        if (
            test_result.operation is not DiskTestOp.REWRITE
            or test_result.outcome is not DiskTestOutcome.DONE
        ):
            continue
        rows.append(
            (
                test_result.disk,
                node,
                f"{test_result.read_s * 1000:.1f}",
                f"{test_result.write_s * 1000:.1f}",
                facts.number(test_result.disk),
            )
        )
        slowest_s = max(test_result.read_s, test_result.write_s)
        number = facts.number(test_result.disk)
        text = f"Disk {number} took {slowest_s * 1000:.0f} ms to respond to node {node}."
        if slowest_s > LATENCY_FAILURE_S:
            result.time_out(text, facts.overload)
        elif slowest_s > LATENCY_WARNING_S:
            result.warn(text)
    if not rows:
        return canceled("No disk could be written to: see Validate SCSI-3 Persistent Reservation.")
    columns = ("Disk", "Node", "Slowest read, ms", "Slowest write, ms", "Number")
    result.tables = [Table("Latency", columns, tuple(rows))]
    writes = Counter(disk for disk, *_ in rows)
    for disk in testable_disks(facts):
        result.examine(_subject(facts, disk), writes[disk], "writes")
    if not result.lines:
        result.ok(f"Every tested disk responds within {LATENCY_WARNING_S * 1000:.0f} ms.")
    _report_skipped(result, facts)
    return result


def reservation(facts: Facts) -> Finding:
    if (unmet := _require_testable_disk(facts)) is not None:
        return unmet
    return _evaluate_phase(
        facts, Phase.RESERVATION, "accepts a reservation and enforces it against other nodes"
    )


def arbitration(facts: Facts) -> Finding:
    return _evaluate_multi_node(
        facts, Phase.ARBITRATION, "stays with its owner when another node challenges it"
    )


def failover(facts: Facts) -> Finding:
    finding = _evaluate_multi_node(facts, Phase.FAILOVER, "fails over to every node")
    for disk in testable_disks(facts):
        digests = {
            outcome.test_result.digest
            for outcome in _results_in(facts, Phase.RESERVATION, Phase.FAILOVER)
            if outcome.test_result.disk == disk and outcome.test_result.digest
        }
        if len(digests) > 1:
            finding.fail(f"Disk {facts.number(disk)} does not return the same data to all nodes.")
    return finding


def simultaneous_failover(facts: Facts) -> Finding:
    """Check the failover rounds, in which all disks moved at the same time."""
    if len(testable_disks(facts)) == 1:
        return not_checked("Simultaneous failover needs at least two disks.")
    return _evaluate_multi_node(facts, Phase.FAILOVER, "fails over together with the other disks")


def multiple_arbitration(facts: Facts) -> Finding:
    """Check that exactly one of the competing nodes acquired each disk."""
    if (unmet := _require_multi_node(facts)) is not None:
        return unmet
    result = new_finding(facts)
    for disk in testable_disks(facts):
        outcomes = [
            outcome
            for outcome in _results_in(facts, Phase.CONTEST)
            if outcome.test_result.disk == disk
        ]
        result.examined[_subject(facts, disk)] = len(outcomes)
        _report_failures(result, facts, outcomes)
        reached = [
            outcome for outcome in outcomes if outcome.test_result.operation is DiskTestOp.RESERVE
        ]
        owners = [
            outcome.operation.node
            for outcome in reached
            if outcome.test_result.outcome is DiskTestOutcome.DONE
        ]
        if len(owners) == 1:
            result.ok(
                f"Disk {facts.number(disk)} was acquired by {owners[0]} alone when all nodes "
                "competed for it."
            )
        else:
            result.fail(
                f"Disk {facts.number(disk)} was acquired by {join_names(owners) or 'no node'}; "
                "expected exactly one node."
            )
    _report_skipped(result, facts)
    return result


def _evaluate_multi_node(facts: Facts, phase: Phase, success_text: str) -> Finding:
    unmet = _require_multi_node(facts)
    return _evaluate_phase(facts, phase, success_text) if unmet is None else unmet


def _require_multi_node(facts: Facts) -> Finding | None:
    """Return the finding for a multi-node disk test that cannot run, else None."""
    if (unmet := require_two_nodes(facts) or _require_testable_disk(facts)) is not None:
        return unmet
    if not all(outcome.is_expected for outcome in _results_in(facts, Phase.RESERVATION)):
        return canceled(
            "This test depends on Validate SCSI-3 Persistent Reservation, which failed."
        )
    return None


def _evaluate_phase(facts: Facts, phase: Phase, success_text: str) -> Finding:
    result = new_finding(facts)
    for disk in testable_disks(facts):
        outcomes = [
            outcome for outcome in _results_in(facts, phase) if outcome.test_result.disk == disk
        ]
        result.examined[_subject(facts, disk)] = len(outcomes)
        _report_failures(result, facts, outcomes)
        if outcomes and all(outcome.is_expected for outcome in outcomes):
            result.ok(f"Disk {facts.number(disk)} {success_text}.")
        elif not outcomes:
            result.cancel(
                f"Disk {facts.number(disk)} was not tested because it failed an earlier test."
            )
    _report_skipped(result, facts)
    return result


def _report_failures(finding: Finding, facts: Facts, outcomes: Iterable[OperationResult]) -> None:
    for outcome in outcomes:
        if not outcome.is_expected:
            finding.fail(describe_failure(outcome, facts.number(outcome.test_result.disk)))


def _results_in(facts: Facts, *phases: Phase) -> list[OperationResult]:
    return [outcome for outcome in facts.disk_results if outcome.phase in phases]
