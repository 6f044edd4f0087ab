"""A network's counters for `hvlab network show` and the console, or the reason for having none."""

import contextlib
from collections.abc import Iterator
from dataclasses import asdict

from lab.common.errors import LabError
from lab.deploy.shared_folder import ContainerStopped, ask_supervisor
from lab.net.fabric.cuts import describe_cut
from lab.net.fabric.layout import SUPERVISED
from lab.net.netns.records import cuts
from lab.net.traffic import ClassTraffic, container_traffic, read_class_traffic, totals_by_class
from lab.process.home import LabRecord
from protocol.links import NO_LOCAL_LAB, Traffic


def read_traffic(record: LabRecord | None, network: str) -> Traffic:
    """Read the counters and the link faults of a lab on this machine. Blocks."""
    if record is None:
        return NO_LOCAL_LAB
    faults = [describe_cut(cut) for cut in cuts(record.state_dir) if cut.network == network]
    return {**_read_counters(record, network), "faults": faults}


def _read_counters(record: LabRecord, network: str) -> Traffic:
    try:
        if record.fabric == SUPERVISED:
            classes = totals_by_class(_read_containers(record, network))
        else:
            classes = read_class_traffic(record, network)
    except LabError as error:
        return Traffic(classes=None, reason=str(error))
    if not classes:
        return Traffic(classes=None, reason="to count them, give the network a rate")
    return Traffic(classes={name: asdict(count) for name, count in classes.items()}, reason="")


def _read_containers(record: LabRecord, network: str) -> Iterator[tuple[str, ClassTraffic]]:
    for program in record.programs:
        with contextlib.suppress(ContainerStopped):
            request = {"do": "counters", "network": network}
            yield from container_traffic(ask_supervisor(record, program.name, request))
