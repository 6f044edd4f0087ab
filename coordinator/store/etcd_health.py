"""Derives the state of etcd's members from probes of their endpoints."""

from collections.abc import Sequence
from dataclasses import dataclass

from coordinator.store.control_plane import EtcdMemberHealth, EtcdMemberState

FAILURES_TO_REPORT = 2
"""Consecutive bad probes after which a member has failed. One may just meet an election."""


@dataclass(frozen=True, slots=True)
class ListedMember:
    """An entry of etcd's member list. One that has never run has no client URLs."""

    id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]


@dataclass(slots=True)
class _Endpoint:
    member_id: int | None = None
    state: EtcdMemberState = EtcdMemberState.UNKNOWN
    failures: int = 0

    @property
    def answers(self) -> bool:
        return self.state in (EtcdMemberState.UP, EtcdMemberState.NO_LEADER)


class EtcdHealth:
    """A member can have several endpoints, and is up if it answers on any of them."""

    def __init__(self, urls: Sequence[str]) -> None:
        self._endpoints = {url: _Endpoint() for url in urls}
        self._members: Sequence[ListedMember] = ()

    def on_member_list(self, members: Sequence[ListedMember]) -> None:
        self._members = sorted(members, key=lambda member: member.name)
        for member in members:
            for url in self._endpoints.keys() & member.client_urls:
                self._endpoints[url].member_id = member.id

    def on_probe(self, url: str, state: EtcdMemberState, member_id: int | None = None) -> None:
        endpoint = self._endpoints[url]
        endpoint.state = state
        is_bad = state in (EtcdMemberState.NO_LEADER, EtcdMemberState.UNREACHABLE)
        endpoint.failures = endpoint.failures + 1 if is_bad else 0
        if member_id is not None:
            endpoint.member_id = member_id

    def needs_probe(self, url: str) -> bool:
        """Return False while an earlier endpoint of the same member answers."""
        endpoint = self._endpoints[url]
        if endpoint.member_id is None:
            return True
        return any(probed is endpoint for probed in self._probed(endpoint.member_id))

    def members(self) -> tuple[EtcdMemberHealth, ...]:
        return tuple(
            EtcdMemberHealth(member.name or f"{member.id:x}", self._state(member), member.peer_urls)
            for member in self._members
        )

    def _probed(self, member_id: int) -> list[_Endpoint]:
        """Return a member's endpoints up to the first that answers."""
        probed = []
        for endpoint in self._endpoints.values():
            if endpoint.member_id == member_id:
                probed.append(endpoint)
                if endpoint.answers:
                    break
        return probed

    def _state(self, member: ListedMember) -> EtcdMemberState:
        probed = self._probed(member.id)
        if not probed:
            # The coordinator was not given this member's endpoint, or the member has none yet.
            return EtcdMemberState.UNKNOWN if member.client_urls else EtcdMemberState.UNREACHABLE
        last = probed[-1]
        if last.state is EtcdMemberState.UP or last.failures >= FAILURES_TO_REPORT:
            return last.state
        return EtcdMemberState.UNKNOWN
