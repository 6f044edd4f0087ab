"""Kill, pause, resume and restart the programs of a container lab.

The engine applies each operation to the whole container. The exception is pausing an agent without
its guests, which uses a signal.
"""

import dataclasses
from collections.abc import Mapping
from functools import partial
from typing import TypeVar

from lab.containers.docker import said
from lab.containers.faults import cut_again
from lab.containers.launching import container, programs, to_engine
from lab.fabric.layout import COMPOSE
from lab.faults import process_ops
from lab.faults.process_ops import Deed, program
from lab.home import LabRecord, NodeRecord, ProgramRecord, update_record
from lab.process.procfs import Process, stat

READY_WITHIN_S = 30.0

Program = TypeVar("Program", bound=ProgramRecord)


async def kill(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    """Kill the container. `agent_only` has no effect, since a container exits with its program."""
    return await _tell(record, "kill", target)


async def freeze(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    if agent_only and isinstance(program(record, target), NodeRecord):
        return await process_ops.freeze(record, target, agent_only)
    return await _tell(record, "pause", target)


async def thaw(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    hit = program(record, target).process
    now = stat(hit.pid)
    if now is not None and now.state in "Tt":
        return await process_ops.thaw(record, target, agent_only)
    return await _tell(record, "unpause", target)


async def restart(record: LabRecord, target: str, agent_only: bool) -> tuple[Process, ...]:
    await _tell(record, "start", target)
    life = (await programs(record, [target], READY_WITHIN_S))[target]
    cut_again(update_record(record, partial(_with_life, name=target, life=life)))
    return (life,)


async def _tell(record: LabRecord, word: str, target: str) -> tuple[Process, ...]:
    """Run `docker container COMMAND`, which returns once it has taken effect."""
    await to_engine(lambda: said(["docker", "container", word, container(record, target)]))
    return (program(record, target).process,)


def _with_life(record: LabRecord, name: str, life: Process) -> LabRecord:
    def lives(old: tuple[Program, ...]) -> tuple[Program, ...]:
        def new(one: Program) -> Program:
            return dataclasses.replace(one, pid=life.pid, start_time=life.start_time)

        return tuple(new(one) if one.name == name else one for one in old)

    return dataclasses.replace(
        record,
        nodes=lives(record.nodes),
        coordinators=lives(record.coordinators),
        stores=lives(record.stores),
        sans=lives(record.sans),
    )


DEEDS: Mapping[str, Deed] = {"kill": kill, "pause": freeze, "resume": thaw, "restart": restart}


def deeds_on(record: LabRecord) -> Mapping[str, Deed]:
    """Return the process operations for the lab's fabric."""
    return DEEDS if record.fabric == COMPOSE else process_ops.DEEDS
