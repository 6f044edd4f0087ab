"""The command line and lab.json record of a lab's relay."""

import dataclasses
import json
from collections.abc import Iterable, Sequence
from pathlib import Path

from lab.net.fabric.layout import VmNetwork
from lab.net.relay.plan import RELAY
from lab.process.home import LabRecord, RelayRecord
from lab.process.spawn import SpawnedProcess


def relay_argv(
    program: Sequence[str],
    lab: LabRecord,
    listeners: Path | None = None,
    vms: Iterable[VmNetwork] = (),
) -> tuple[str, ...]:
    """Return the relay's command line.

    `listeners` is the file of addresses to listen on; without it, the relay runs in the switch of
    the netns fabric. `vms` lists the networks on which it serves clients of VMs.
    """
    where = ("--switch",) if listeners is None else ("--doors", str(listeners))
    return (
        *program,
        *where,
        *(
            arg
            for vm_network in vms
            for arg in ("--vms", json.dumps(dataclasses.asdict(vm_network)))
        ),
        *("--topology", str(lab.topology_path)),
        *("--socket", str(lab.relay_socket)),
    )


def relay_record(
    started: SpawnedProcess, argv: tuple[str, ...], networks: Iterable[str], namespace: str = ""
) -> RelayRecord:
    """Return the relay's record. `networks` are the networks that pass through it."""
    return RelayRecord(
        name=RELAY,
        pid=started.process.pid,
        start_time=started.process.start_time,
        addresses={},
        namespace=namespace,
        argv=argv,
        ready={},
        networks=tuple(dict.fromkeys(networks)),
    )
