"""The move that is due when a VM's protected network has lost its link."""

import math
from collections.abc import Iterator

from lab.verify.checker.constraints import Question, lost_link, obstacle
from lab.verify.checker.down import lost_nodes, overdue_move
from lab.verify.checker.evidence import Evidence
from lab.verify.checker.model.known import known_of
from lab.verify.checker.moves import whereabouts_of
from lab.verify.checker.outside import latest_faults
from lab.verify.checker.quiet import last_change_s
from lab.verify.checker.record import Attempt, Networks, Record
from lab.verify.checker.waits import BOUNDS_S, DEFAULT

IS_ALIVE_S = 60.0


def moves_off_lost_links(record: Record) -> Iterator[Evidence]:
    """A VM leaves a node whose link has been down for its IsAlivePollInterval, if another fits.

    That is judged only while the one fault that is active has hit that node alone.
    """
    known = known_of(record)
    end_s = record.lines[-1].at
    since_s = last_change_s(record)
    during = (since_s, end_s)
    victims = [fault.victims for fault in latest_faults(record) if fault.ended_s is None]
    networks = record.lines_of(Networks)
    if len(victims) != 1 or lost_nodes(record) or not (networks and networks[-1].names):
        return
    tried = {line.vm for line in record.lines_of(Attempt) if line.at > _first_fault_s(record)}
    for vm in sorted({*known.objects("vm", during)} - tried):
        node = whereabouts_of(record).runs_on(vm, math.inf)
        interval = known.setting("vm", vm, "machine.isalivepollinterval", during)
        if victims[0] != (node,) or node is None or interval is None:
            continue
        wait_s = IS_ALIVE_S if interval.value == DEFAULT else int(str(interval.value)) / 1000
        switch = lost_link(Question(record, vm, node, (end_s, end_s)))
        may_migrate = known.value("node", node, "migration_enabled", during)
        is_far_off = since_s + wait_s - end_s > BOUNDS_S["failback"]  # and no test waits for it
        if not (switch and may_migrate) or is_far_off:
            continue
        others = (other for other in known.objects("node", during) if other != node)
        for other in others:
            if not obstacle(Question(record, vm, other, (end_s, end_s), is_live=True)):
                text = f"{vm} is on {node}, whose switch {switch} has no link, and not on {other}"
                yield overdue_move(record, vm, text, interval.since, since_s + wait_s)
                break


def _first_fault_s(record: Record) -> float:
    return min(fault.began_s for fault in latest_faults(record) if fault.ended_s is None)
