"""The health of the control plane, which is the coordinators and the members of their etcd.

The election and the terms do not depend on it.
"""

import enum
from collections.abc import Iterator
from dataclasses import dataclass

from protocol.version import VERSION, describe_other_release


class CoordinatorState(enum.Enum):
    LEADER = "Leader"
    STANDBY = "Standby"
    DOWN = "Down"
    """It does not run, or does not reach etcd. Either way it cannot take over."""

    UNKNOWN = "Unknown"


class EtcdMemberState(enum.Enum):
    UP = "Up"
    NO_LEADER = "NoLeader"
    """It answers, but does not reach a majority of the members."""

    UNREACHABLE = "Unreachable"
    UNKNOWN = "Unknown"


@dataclass(frozen=True, slots=True)
class CoordinatorHealth:
    name: str
    state: CoordinatorState
    api: str = ""
    release: str | None = VERSION
    """That with which it last ran. Releases up to 0.9.0 state none."""


@dataclass(frozen=True, slots=True)
class EtcdMemberHealth:
    name: str
    state: EtcdMemberState
    peer_urls: tuple[str, ...] = ()

    @property
    def has_failed(self) -> bool:
        return self.state in (EtcdMemberState.NO_LEADER, EtcdMemberState.UNREACHABLE)


@dataclass(frozen=True, slots=True)
class ControlPlane:
    """What one coordinator has observed. It is empty if the store is not etcd."""

    coordinators: tuple[CoordinatorHealth, ...] = ()
    """Each one that could lead is a standby here. The status marks the leader."""

    etcd_members: tuple[EtcdMemberHealth, ...] = ()

    @property
    def is_etcd_down(self) -> bool:
        """A single member that has a leader proves a majority, even if no other one answers."""
        return bool(self.etcd_members) and all(member.has_failed for member in self.etcd_members)

    def describe_etcd_outage(self) -> str:
        """Return the cause and the remedy for `is_etcd_down`."""
        silent = [
            member.name
            for member in self.etcd_members
            if member.state is EtcdMemberState.UNREACHABLE
        ]
        if not silent:
            return "etcd's members do not reach each other: repair the networks between them"
        return (
            f"it reaches no majority of etcd (no answer from {', '.join(silent)}): start those "
            "members, or repair the networks to them"
        )

    def warnings(self, leader: str) -> Iterator[str]:
        """Yield a sentence for each part whose next failure stops failover."""
        others = [other for other in self.coordinators if other.name != leader]
        if self.coordinators and all(other.state is CoordinatorState.DOWN for other in others):
            names = ", ".join(other.name for other in others) or "another coordinator"
            yield f"No standby coordinator can take over if {leader} fails: start {names}."
        for other in others:
            if other.release != VERSION:
                reason = describe_other_release(other.release, leader)
                yield f"Coordinator {other.name} cannot take part, because {reason}."
        failed = [member.name for member in self.etcd_members if member.has_failed]
        majority = len(self.etcd_members) // 2 + 1
        if self.etcd_members and len(self.etcd_members) - len(failed) <= majority:
            remedy = f"start or reconnect {', '.join(failed)}" if failed else "run three members"
            yield f"etcd cannot lose another member without stopping failover: {remedy}."
