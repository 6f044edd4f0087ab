"""The record of a lab in containers, whose programs are known before they start."""

import dataclasses
from collections.abc import Mapping
from pathlib import Path
from typing import Any, TypeVar

from lab.containers import stores
from lab.deploy.san import lun_ids, requested_portals, target_name
from lab.net.fabric.layout import Layout
from lab.process.home import (
    CoordinatorRecord,
    LabRecord,
    NodeRecord,
    ProgramRecord,
    SanRecord,
    StoreRecord,
)
from lab.process.procfs import Process, boot_id
from lab.topology.san import SAN
from lab.topology.topology import Topology

Program = TypeVar("Program", bound=ProgramRecord)


def empty_record(topology: Topology, fabric: str, folder: Path) -> LabRecord:
    return LabRecord(
        name=topology.name,
        fabric=fabric,
        api="",
        state_dir=folder,
        boot_id=boot_id(),
        nodes=(),
        coordinators=(),
    )


def with_programs(
    lab: LabRecord, topology: Topology, layout: Layout, processes: Mapping[str, Process]
) -> LabRecord:
    """Return the record with a program for each container."""

    def record(kind: type[Program], name: str, addresses: dict[str, str], **more: Any) -> Program:
        process = processes[name]
        return kind(
            name=name,
            pid=process.pid,
            start_time=process.start_time,
            addresses=addresses,
            argv=(),
            **{"ready": {}, **more},
        )

    def coordinator(name: str, at: dict[str, str]) -> CoordinatorRecord:
        control = tuple(f"{address}:{layout.ports.control}" for address in at.values())
        api = f"http://{layout.api_addresses[name]}:{layout.ports.api}"
        return record(CoordinatorRecord, name, at, control=control, ready={"api": api})

    coordinators = tuple(coordinator(*entry) for entry in layout.coordinators.items())
    target = {"portals": requested_portals(layout), "target": target_name(topology)}
    luns = {"luns": lun_ids(topology)}
    has_san = topology.san is not None
    return dataclasses.replace(
        lab,
        api=coordinators[0].ready["api"],
        coordinators=coordinators,
        nodes=tuple(record(NodeRecord, *entry) for entry in layout.nodes.items()),
        stores=tuple(
            record(StoreRecord, member.name, {}, ready={"url": member.url})
            for member in stores.members(topology)
        ),
        sans=(record(SanRecord, SAN, layout.san, **target, ready=luns),) if has_san else (),
    )
