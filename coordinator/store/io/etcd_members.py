"""Lists and probes the members of etcd."""

import asyncio
import contextlib
from collections.abc import Callable

from coordinator.store.control_plane import EtcdMemberHealth, EtcdMemberState
from coordinator.store.etcd_health import EtcdHealth, ListedMember
from coordinator.store.io.etcd_gateway import MEMBER_LIST, MEMBER_STATUS, Data, Gateway, NeedsRoot
from protocol.errors import StoreError

PROBE_INTERVAL_S = 1.0
LIST_INTERVAL_S = 3.0


def parse_member(entry: Data) -> ListedMember:
    """Parse an entry of the gateway's list, or of the one on a member's peer port."""
    return ListedMember(
        id=int(entry.get("ID") or entry["id"]),
        name=str(entry.get("name", "")),
        peer_urls=tuple(entry["peerURLs"]),
        client_urls=tuple(entry.get("clientURLs") or ()),
    )


async def list_members(gateway: Gateway) -> list[ListedMember]:
    """Return the members that vote. Raises StoreError."""
    response = await gateway.read(MEMBER_LIST, {})
    entries = response.get("members", ())
    return [parse_member(entry) for entry in entries if not entry.get("isLearner")]


class MemberProber:
    """Reports the state of the members, and points the gateway at the one that leads etcd.

    Any other member forwards the renewal of a lease to the leader's first peer URL. If that network
    has failed, it tries the next URL too late for the election's lease.
    """

    def __init__(
        self, gateway: Gateway, report: Callable[[tuple[EtcdMemberHealth, ...]], None]
    ) -> None:
        self._gateway = gateway
        self._report = report
        self._health = EtcdHealth(gateway.endpoints)

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            for url in self._gateway.endpoints:
                group.create_task(self._probe_periodically(url))
            while True:
                with contextlib.suppress(StoreError):
                    self._health.on_member_list(await list_members(self._gateway))
                    self._report(self._health.members())
                await asyncio.sleep(LIST_INTERVAL_S)

    async def _probe_periodically(self, url: str) -> None:
        while True:
            if self._health.needs_probe(url):
                await self._probe(url)
            else:
                self._health.on_probe(url, EtcdMemberState.UNKNOWN)  # its last result gets old
            self._report(self._health.members())
            await asyncio.sleep(PROBE_INTERVAL_S)

    async def _probe(self, url: str) -> None:
        try:
            status = await self._gateway.read_from(url, MEMBER_STATUS, {})
        except NeedsRoot:
            self._health.on_probe(url, EtcdMemberState.UNKNOWN)
            return
        except StoreError:
            self._health.on_probe(url, EtcdMemberState.UNREACHABLE)
            return
        member_id = int(status.get("header", {}).get("member_id", 0))
        leader_id = int(status.get("leader", 0))
        state = EtcdMemberState.UP if leader_id else EtcdMemberState.NO_LEADER
        self._health.on_probe(url, state, member_id)
        if leader_id == member_id:
            self._gateway.prefer(url)
