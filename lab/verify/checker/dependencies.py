"""The nodes and volumes through which a fault could reach each VM, and when."""

import enum
import math
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from lab.verify.checker.causes import LEAD_S, Interval
from lab.verify.checker.record import Attempt, Owner, Record


class Role(enum.Enum):
    HOST = enum.auto()
    """The VM's owner, or the target of a migration that has committed."""

    TARGET = enum.auto()
    """The target of a migration that has not committed."""

    PAGE_SOURCE = enum.auto()
    """The source of a post-copy, which still has some of the guest's memory."""

    STORAGE = enum.auto()
    """A volume with files of the VM, or the owner of that volume."""


@dataclass(frozen=True, slots=True)
class Dependency:
    vm: str
    role: Role
    name: str
    during: Interval = (-math.inf, math.inf)


def find_dependencies(record: Record, volumes: Mapping[str, Collection[str]]) -> list[Dependency]:
    """`volumes` has the volumes of each VM, which the record lacks."""
    dependencies = [
        Dependency(vm, Role.STORAGE, volume) for vm in volumes for volume in volumes[vm]
    ]
    for line in {line.attempt: line for line in record.lines_of(Attempt)}.values():
        role = Role.HOST if line.decision == "committed" else Role.TARGET
        during = (line.began_s, line.ended_s or math.inf)
        dependencies.append(Dependency(line.vm, role, line.target, during))
        if line.post_copy:
            until_restart = (during[0], during[1] + LEAD_S)
            dependencies.append(Dependency(line.vm, Role.PAGE_SOURCE, line.source, until_restart))
    for owner, during in _ownerships(record):
        if owner.kind == "vm":
            dependencies.append(Dependency(owner.name, Role.HOST, owner.node, during))
        else:
            users = [vm for vm in volumes if owner.name in volumes[vm]]
            dependencies += [Dependency(vm, Role.STORAGE, owner.node, during) for vm in users]
    return dependencies


def _ownerships(record: Record) -> Iterator[tuple[Owner, Interval]]:
    replaced_s: dict[tuple[str, str], float] = {}
    for owner in reversed(record.lines_of(Owner)):
        key = (owner.kind, owner.name)
        yield owner, (owner.at - LEAD_S, replaced_s.get(key, math.inf) + LEAD_S)
        replaced_s[key] = owner.at
