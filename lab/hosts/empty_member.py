"""Decides how an etcd member without data may start.

A new host looks the same as one that has lost its disk. If the latter started as new, it would vote
without the entries that it has acknowledged, and two such members would form a majority with an
empty database. Only the other members can tell the cases apart, so all of them must answer.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from coordinator.store.etcd_health import ListedMember

Answers = Mapping[str, Sequence[ListedMember] | None]
"""Each other member's list: empty if it has no data either, and None if it does not answer."""


@dataclass(frozen=True, slots=True)
class Bootstrap:
    """The member has never run, and starts with the initial configuration."""


@dataclass(frozen=True, slots=True)
class Join:
    """The member was added to a running etcd, whose members it must name exactly."""

    initial_cluster: str


@dataclass(frozen=True, slots=True)
class Wait:
    silent: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class DataLost:
    """The member has run before, so it must be removed and added again."""


Decision = Bootstrap | Join | Wait | DataLost


def find_member(
    members: Sequence[ListedMember], name: str, peer_urls: Sequence[str]
) -> ListedMember | None:
    """A member that was added has no name until it runs, so the URLs count too."""
    for member in members:
        if member.name == name or not set(member.peer_urls).isdisjoint(peer_urls):
            return member
    return None


def decide(name: str, peer_urls: Sequence[str], answers: Answers) -> Decision:
    decision: Decision = Bootstrap()
    for members in filter(None, answers.values()):
        own = find_member(members, name, peer_urls)
        if own is None or own.client_urls:
            return DataLost()
        if not own.name:
            entries = (
                f"{member.name or name}={url}" for member in members for url in member.peer_urls
            )
            decision = Join(",".join(entries))
    silent = tuple(other for other, members in answers.items() if members is None)
    return Wait(silent) if silent else decision
