"""The Storage tests and the selection of disks for them.

Only unused disks that every node sees are tested. The others are skipped, with the reason.
"""

from collections import Counter
from collections.abc import Iterable

from coordinator.validation.facts import Facts, NodeFacts
from coordinator.validation.listing import finding, lonely, names
from coordinator.validation.trials import Done, Part, complaint
from coordinator.validation.words import Finding, Table, canceled, inapplicable
from protocol.disks import DiskContent, DiskId
from protocol.messages.validations import Deed, DiskLook, DiskSaid
from protocol.units import exact_size

SLOW_S = 0.05
"""Above this latency, guests notice every write."""

TOO_SLOW_S = 1.0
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


def skipped(facts: Facts, disk: DiskId, looks: list[tuple[NodeFacts, DiskLook]]) -> str:
    """Return why a disk is not tested, or an empty string if it is."""
    if disk in facts.in_use:
        return f"it is {facts.in_use[disk]}; remove it from the cluster to test it"
    if missing := {node.name for node in facts.measured} - {node.name for node, _ in looks}:
        return f"{names(sorted(missing))} cannot see it"
    if any(look.keys for _, look in looks):
        return "it has registered keys, possibly from another cluster"
    if any(look.content is DiskContent.FOREIGN for _, look in looks):
        return "it holds data that hvlab did not write, and may be in use"
    return next((f"{node.name} reports: {look.reason}" for node, look in looks if look.reason), "")


def potential(facts: Facts) -> tuple[DiskId, ...]:
    """Return the disks to test."""
    return tuple(disk for disk, looks in facts.disks() if not skipped(facts, disk, looks))


def _unseen(facts: Facts) -> Finding | None:
    """Return the finding for a disk test if no node sees a disk, else None."""
    seen = any(True for _ in facts.disks())
    return None if seen else inapplicable("No node sees a SAN disk.")


def _nothing(facts: Facts) -> Finding | None:
    """Return the finding for a disk test if no disk can be tested, else None."""
    if (unseen := _unseen(facts)) is not None or potential(facts):
        return unseen
    said = inapplicable("No disk is available for testing.")
    _tell_skipped(said, facts)
    return said


def _tell_skipped(found: Finding, facts: Facts) -> None:
    for disk, looks in facts.disks():
        if why := skipped(facts, disk, looks):
            found.ok(f"Disk {disk} was skipped: {why}.")


# ---- Listings


def list_all(facts: Facts) -> Finding:
    if (unseen := _unseen(facts)) is not None:
        return unseen
    found = finding(facts)
    rows = [_row(disk, node.name, look) for disk, looks in facts.disks() for node, look in looks]
    columns = ("Disk", "Node", "Product", "Serial number", "Size", "Paths", "Content")
    found.tables = [Table("Disks", columns, tuple(rows))]
    return found


def _row(disk: DiskId, node: str, look: DiskLook) -> tuple[str, ...]:
    size, paths = exact_size(look.size_bytes), f"{look.paths_up} of {look.paths}"
    return disk, node, look.product, look.serial, size, paths, CONTENTS[look.content]


def list_potential(facts: Facts) -> Finding:
    if (nothing := _nothing(facts)) is not None:
        return nothing
    found = finding(facts)
    found.tables = [Table("Disks to be tested", ("Disk",), tuple((d,) for d in potential(facts)))]
    _tell_skipped(found, facts)
    return found


# ---- Checks of the inventory


def vital_data(facts: Facts) -> Finding:
    """Check that each disk has a unique serial number, and the same one on all nodes."""
    if (unseen := _unseen(facts)) is not None:
        return unseen
    found = finding(facts)
    serials: dict[DiskId, str] = {}
    for disk, looks in facts.disks():
        told = {look.serial for _, look in looks if not look.reason}
        if len(told) > 1:
            found.fail(
                f"Disk {disk} reports different serial numbers to different nodes: "
                f"{names(sorted(told))}."
            )
        elif told == {""}:
            found.warn(f"Disk {disk} has no serial number.")
        elif told:
            serials[disk] = told.pop()
    for serial, count in sorted(Counter(serials.values()).items()):
        if count > 1:
            alike = [disk for disk, one in serials.items() if one == serial]
            found.fail(f"Disks {names(alike)} have the same serial number, {serial}.")
    if not found.lines:
        found.ok("Every disk has a unique id and serial number.")
    return found


def multipath(facts: Facts) -> Finding:
    """Check that all nodes have the same number of paths to each disk, and that all paths are
    up.
    """
    if (unseen := _unseen(facts)) is not None:
        return unseen
    found = finding(facts)
    for disk, looks in facts.disks():
        for node, look in looks:
            if look.paths_up < look.paths:
                found.warn(
                    f"Node {node.name} reaches disk {disk} over {look.paths_up} of {look.paths}"
                    " paths."
                )
        if len({look.paths for _, look in looks}) > 1:
            counts = [f"{node.name} {look.paths}" for node, look in looks]
            found.warn(f"Nodes have different numbers of paths to disk {disk}: {names(counts)}.")
        elif looks and looks[0][1].paths == 1:
            found.warn(f"Disk {disk} has only one path, which is a single point of failure.")
    if not found.lines:
        found.ok("All nodes have the same number of paths to each disk.")
    return found


def file_system(facts: Facts) -> Finding:
    if (nothing := _nothing(facts)) is not None:
        return nothing
    found = finding(facts)
    free = potential(facts)
    for disk, looks in facts.disks():
        if disk not in free:
            continue
        contents = {look.content for _, look in looks}
        if DiskContent.DAMAGED in contents:
            found.fail(f"Disk {disk} holds a volume that cannot be mounted.")
        else:
            words = names(sorted(CONTENTS[one] for one in contents))
            found.ok(f"Disk {disk}: {words}.")
    return found


# ---- Checks of the disk test results


def latency(facts: Facts) -> Finding:
    """Check the slowest read and write that each node measured."""
    if (nothing := _nothing(facts)) is not None:
        return nothing
    found, rows = finding(facts), []
    for done in _of(facts, Part.RESERVATION, Part.FAILOVER):
        tried, node = done.tried, done.move.node
        if tried.deed is not Deed.REWRITE or tried.said is not DiskSaid.DONE:
            continue
        rows.append((tried.disk, node, f"{tried.read_s * 1000:.1f}", f"{tried.write_s * 1000:.1f}"))
        slowest_s = max(tried.read_s, tried.write_s)
        if slowest_s > SLOW_S:
            say = found.fail if slowest_s > TOO_SLOW_S else found.warn
            say(f"Disk {tried.disk} took {slowest_s * 1000:.0f} ms to respond to node {node}.")
    if not rows:
        return canceled("No disk could be written to: see Validate SCSI-3 Persistent Reservation.")
    columns = ("Disk", "Node", "Slowest read, ms", "Slowest write, ms")
    found.tables = [Table("Latency", columns, tuple(rows))]
    if not found.lines:
        found.ok(f"Every disk responds within {SLOW_S * 1000:.0f} ms.")
    return found


def reservation(facts: Facts) -> Finding:
    if (nothing := _nothing(facts)) is not None:
        return nothing
    return _judged(
        facts, Part.RESERVATION, "accepts a reservation and enforces it against other nodes"
    )


def arbitration(facts: Facts) -> Finding:
    return _together(
        facts, Part.ARBITRATION, "stays with its owner when another node challenges it"
    )


def failover(facts: Facts) -> Finding:
    found = _together(facts, Part.FAILOVER, "fails over to every node")
    for disk in potential(facts):
        digests = {
            done.tried.digest
            for done in _of(facts, Part.RESERVATION, Part.FAILOVER)
            if done.tried.disk == disk and done.tried.digest
        }
        if len(digests) > 1:
            found.fail(f"Disk {disk} does not return the same data to all nodes.")
    return found


def simultaneous(facts: Facts) -> Finding:
    """Check the failover rounds, in which all disks moved at the same time."""
    if len(potential(facts)) == 1:
        return inapplicable("Simultaneous failover needs at least two disks.")
    return _together(facts, Part.FAILOVER, "fails over together with the other disks")


def contest(facts: Facts) -> Finding:
    """Check that exactly one of the competing nodes acquired each disk."""
    if (nothing := _not_together(facts)) is not None:
        return nothing
    found = finding(facts)
    for disk in potential(facts):
        moves = [done for done in _of(facts, Part.CONTEST) if done.tried.disk == disk]
        _tell_wrong(found, moves)
        reached = [done for done in moves if done.tried.deed is Deed.RESERVE]
        owners = [done.move.node for done in reached if done.tried.said is DiskSaid.DONE]
        if len(owners) == 1:
            found.ok(
                f"Disk {disk} was acquired by {owners[0]} alone when all nodes competed for it."
            )
        else:
            found.fail(
                f"Disk {disk} was acquired by {names(owners) or 'no node'}; expected exactly one "
                "node."
            )
    return found


def _together(facts: Facts, part: Part, praise: str) -> Finding:
    nothing = _not_together(facts)
    return _judged(facts, part, praise) if nothing is None else nothing


def _not_together(facts: Facts) -> Finding | None:
    """Return the finding for a multi-node disk test that cannot run, else None."""
    if (nothing := lonely(facts) or _nothing(facts)) is not None:
        return nothing
    if not all(done.is_right for done in _of(facts, Part.RESERVATION)):
        return canceled(
            "This test depends on Validate SCSI-3 Persistent Reservation, which failed."
        )
    return None


def _judged(facts: Facts, part: Part, praise: str) -> Finding:
    found = finding(facts)
    for disk in potential(facts):
        moves = [done for done in _of(facts, part) if done.tried.disk == disk]
        _tell_wrong(found, moves)
        if moves and all(done.is_right for done in moves):
            found.ok(f"Disk {disk} {praise}.")
        elif not moves:
            found.cancel(f"Disk {disk} was not tested because it failed an earlier test.")
    _tell_skipped(found, facts)
    return found


def _tell_wrong(found: Finding, moves: Iterable[Done]) -> None:
    for done in moves:
        if not done.is_right:
            found.fail(complaint(done))


def _of(facts: Facts, *parts: Part) -> list[Done]:
    return [done for done in facts.tried if done.part in parts]
