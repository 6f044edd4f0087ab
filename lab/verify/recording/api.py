"""Recording of what a live lab's API reports: events, leader, views, owners and migrations."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import fields, replace
from typing import Any, Literal

from cli.io.client import Client
from lab.process.clock import cluster_shift_s
from lab.verify.checker.identity import CREATION_EVENTS
from lab.verify.checker.record import Attempt, Event, Lab, Leader, Networks, Owner, Status, View
from lab.verify.recording.file import ChangeFilter
from protocol.api.attempts import Attempt as AttemptData
from protocol.api.vms import Vm
from protocol.event_ids import EventId
from protocol.names import Decision, Step, VoteConfig
from protocol.timestamps import in_steady_time

LATE_S = 1.0
"""The maximum age of a polled value when it is written, on a busy host."""

PAGE_SIZE = 500
ATTEMPTS_PER_POLL = 50
"""More migrations than can start between two polls."""

EVENT_FIELDS = [field.name for field in fields(Event) if field.name != "number"]
DELETION_EVENTS = (EventId.GROUP_DELETED, EventId.VM_DELETED)
VM_EVENTS = (*CREATION_EVENTS, EventId.VM_RENAMED, EventId.TRANSFER_PROGRESSED, EventId.VHD_CHANGED)
Data = Mapping[str, Any]


async def lab_line(api: Client, name: str, at: float) -> Lab:
    """Return the first line of a record, built from the cluster's properties."""
    rows = await api.get("/cluster/properties")
    values = {row["name"]: row["value"] for row in rows}
    slots = (row.get("migration_slots", 1) for row in await api.nodes())
    return Lab(
        at=at,
        name=name,
        late_s=LATE_S,
        delay_s=values["SameSubnetDelay"] / 1000,
        threshold=values["SameSubnetThreshold"],
        places=max(values.get("MigrationsPerNode", 1), 1, *slots),
    )


def status_line(status: Data, vms: Iterable[Vm], at: float) -> Status:
    return Status(
        at=at,
        has_quorum=status["quorum"]["has_quorum"],
        nodes={row["name"]: row["state"] for row in status["nodes"]},
        vms={row["name"]: row["state"] for row in vms},
    )


def _frees_a_name_or_position(event: Event) -> bool:
    return event.id in (*DELETION_EVENTS, EventId.VM_RENAMED) or event.detached_disk is not None


def subject_of(vm: Vm) -> str:
    """Return a key for a VM's lines that no other VM has, even with the same name and seed."""
    return f"{vm['guid']} {vm['created_at']}"


class ApiRecorder:
    """Polls the API and writes what has changed.

    Lines are stamped when the response arrives, because a request to a dead coordinator may wait
    for its successor.
    """

    def __init__(
        self,
        api: Client,
        changes: ChangeFilter,
        votes: Mapping[int, VoteConfig],
        now: Callable[[], float],
    ) -> None:
        self._api, self._changes, self._votes, self._now = api, changes, votes, now
        self._last_index, self._began_at = 0, 0.0
        self._epochs: dict[str, int] = {}
        self._shift_s = 0.0
        self.newest_attempt = 0
        self.has_leader = False
        self.vm_events: list[Event] = []
        """The events that say which VM has which name and which disks."""

        self.vms_s = 0.0
        """When the latest list of VMs arrived."""

        self.polled_s = 0.0
        self.arriving = set[str]()
        """The VMs whose migrations had not ended, as of `polled_s` or later."""

    async def begin(self) -> None:
        """Mark the start of the record. Earlier events and finished migrations are left out."""
        self._began_at = self._now()
        self._shift_s = cluster_shift_s(await self._api.get("/status"))
        newest = await self._api.get("/log", limit=1)
        self._last_index = newest[-1]["index"] if newest else 0

    async def poll(self) -> list[Vm]:
        """Poll once, and return the VMs."""
        while True:
            status = await self._api.get("/status")
            status_s = self._now()
            self._record_status(status)
            for row in await self._api.get("/volumes"):
                if row["owner"] is not None:
                    self._record_owner("volume", row, self._now())
            networks = await self._api.get("/migration-networks")
            names = *networks["effective"], *networks.get("of_hosts", ())
            self._changes.write_if_changed("", Networks(at=self._now(), names=names))
            asked_s = self._now()
            attempts = await self._api.attempts(limit=ATTEMPTS_PER_POLL)
            for attempt in reversed(attempts):
                self._record_attempt(in_steady_time(attempt, self._shift_s))
            vms = await self._api.vms()
            self.vms_s = self._now()
            # A name in these responses may have passed to another VM before they arrived.
            if not any(map(_frees_a_name_or_position, await self._record_events())):
                break
        if self.has_leader:
            self._record_vm_owners(status, status_s)
            self.polled_s = asked_s
            self.arriving = {vm["name"] for vm in vms if vm["attempt"] is not None}
            self.arriving |= {row["vm"] for row in attempts if row["ended_at"] is None}
        self._changes.write_if_changed("", status_line(status, vms, self.vms_s))
        return vms

    async def _record_events(self) -> list[Event]:
        events = []
        while rows := await self._api.get("/log", after=self._last_index, limit=PAGE_SIZE):
            self._last_index = rows[-1]["index"]
            for row in rows:
                data = in_steady_time(row, self._shift_s)
                event = Event(**{key: data.get(key) for key in EVENT_FIELDS})
                self._changes.write(event)
                events.append(event)
                if event.id in VM_EVENTS:
                    self.vm_events.append(event)
        return events

    def on_no_answer(self) -> None:
        self.has_leader = False
        self._changes.write_if_changed("", Status(at=self._now()))

    def _record_status(self, status: Data) -> None:
        self.has_leader = status["leader"] is not None
        if not self.has_leader:
            return  # not the leader, so its state may be stale
        at = self._now()
        self._changes.write_if_changed(
            "", Leader(at=at, name=status["leader"], term=status["term"])
        )
        if (view := status["view"]) is None:
            return
        votes = self._votes.get(view["votes_index"])
        line = View(
            at=at, view=view["number"], members=tuple(view["members"]), holds=view["committed"]
        )
        if votes is not None:
            line = replace(
                line,
                votes={str(node): count for node, count in votes.votes},
                witness="" if votes.witness is None else votes.witness.path,
                witness_votes=votes.witness_votes,
                forced=votes.forced,
            )
        self._changes.write_if_changed("", line)

    def _record_vm_owners(self, status: Data, at: float) -> None:
        for row in (*status["groups"], *status.get("unclustered", ())):
            # A VM that is off changes its owner without a new epoch, even if it is due to start.
            waits = row["state"] == "Pending" and row["epoch"] == self._epochs.get(row["name"])
            self._epochs[row["name"]] = row["epoch"]
            if not waits and row["state"] not in ("Offline", "Failed", "PartialOnline"):
                self._record_owner("vm", row, at)

    def _record_owner(self, kind: Literal["vm", "volume"], row: Data, at: float) -> None:
        name, node, epoch = row["name"], row["owner"], row["epoch"]
        owner = Owner(at=at, kind=kind, name=name, node=node, epoch=epoch, disk=row.get("disk_id"))
        self._changes.write_if_changed(f"{kind}/{name}", owner)

    def _record_attempt(self, row: AttemptData) -> None:
        if row["target"] is None or row["state"] == "Queued" or row["outcome"] == "refused":
            return
        if row["ended_at"] is not None and row["ended_at"] < self._began_at:
            return
        # `asked_at` is set anew when an attempt starts, but not if it ends in the queue.
        has_started = row["ended_at"] is None or row["network"] is not None
        began_s = row["asked_at"] + (0.0 if has_started else row["queued_s"])
        attempt = Attempt(
            at=self._now(),
            attempt=row["attempt"],
            vm=row["vm"],
            source=row["source"],
            target=row["target"],
            decision=Decision(row["decision"]).value,
            began_s=began_s if row["ended_at"] is None else min(began_s, row["ended_at"]),
            ended_s=row["ended_at"],
            network=row["network"],
            verified=row["verified"],
            post_copy=Step.PULL.value in row["steps"],
        )
        self.newest_attempt = max(self.newest_attempt, attempt.attempt)
        self._changes.write_if_changed(str(row["attempt"]), attempt)
