"""Recording of what a live lab's API reports: events, leader, views, owners and migrations."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Literal

from cli.io.client import Client
from lab.checker.record import Attempt, Event, Lab, Leader, Networks, Owner, View
from lab.recording.file import Changes
from protocol.names import VoteConfig

LATE_S = 1.0
"""The maximum age of a polled value when it is written, on a busy host."""

PAGE = 500
NEWEST = 50
"""More migrations than can start between two polls."""

EVENT = ("at", "id", "term", "node", "vm", "epoch", "attempt")
Data = Mapping[str, Any]


async def lab_line(api: Client, name: str, at: float) -> Lab:
    """Return the first line of a record, built from the cluster's properties."""
    rows = await api.get("/cluster/properties")
    values = {row["name"]: row["value"] for row in rows}
    return Lab(
        at=at,
        name=name,
        late_s=LATE_S,
        delay_s=values["SameSubnetDelay"] / 1000,
        threshold=values["SameSubnetThreshold"],
        places=values.get("MigrationsPerNode", 1),  # 2008 R2 has no such property
    )


class Answers:
    """Polls the API and writes what has changed.

    Lines are stamped when the response arrives, because a request to a dead coordinator may wait
    for its successor.
    """

    def __init__(
        self,
        api: Client,
        changes: Changes,
        votes: Mapping[int, VoteConfig],
        now: Callable[[], float],
    ) -> None:
        self._api, self._changes, self._votes, self._now = api, changes, votes, now
        self._last, self._began_at = 0, 0.0

    async def begin(self) -> None:
        """Mark the start of the record. Earlier events and finished migrations are left out."""
        self._began_at = self._now()
        newest = await self._api.get("/log", limit=1)
        self._last = newest[-1]["index"] if newest else 0

    async def ask(self) -> set[str]:
        """Poll once, and return the names of the VMs with a ledger workload."""
        self._status(await self._api.get("/status"))
        for row in await self._api.get("/volumes"):
            if row["owner"] is not None:
                self._owner("volume", row)
        networks = await self._api.get("/migration-networks")
        self._changes.tell("", Networks(at=self._now(), names=tuple(networks["effective"])))
        for row in reversed(await self._api.get("/attempts", limit=NEWEST)):
            self._attempt(row)
        while events := await self._api.get("/log", after=self._last, limit=PAGE):
            self._last = events[-1]["index"]
            for row in events:
                self._changes.write(Event(**{key: row[key] for key in EVENT}))
        vms = await self._api.get("/vms")
        return {row["name"] for row in vms if row["workload"].startswith("ledger")}

    def _status(self, status: Data) -> None:
        if status["leader"] is None:
            return  # not the leader, so its state may be stale
        at = self._now()
        self._changes.tell("", Leader(at=at, name=status["leader"], term=status["term"]))
        for row in status["groups"]:
            self._owner("vm", row)
        if (view := status["view"]) is None:
            return
        votes = self._votes.get(view["votes_index"])
        line = View(at=at, view=view["number"], members=tuple(view["members"]), holds=view["holds"])
        if votes is not None:
            line = replace(
                line,
                votes={str(node): count for node, count in votes.votes},
                witness="" if votes.witness is None else votes.witness.path,
                witness_votes=votes.witness_votes,
                forced=votes.forced,
            )
        self._changes.tell("", line)

    def _owner(self, kind: Literal["vm", "volume"], row: Data) -> None:
        name, node, epoch = row["name"], row["owner"], row["epoch"]
        owner = Owner(at=self._now(), kind=kind, name=name, node=node, epoch=epoch)
        self._changes.tell(f"{kind}/{name}", owner)

    def _attempt(self, row: Data) -> None:
        if row["target"] is None or row["state"] == "Queued" or row["outcome"] == "refused":
            return
        if row["ended_at"] is not None and row["ended_at"] < self._began_at:
            return
        began_s = row["asked_at"] + row["queued_s"]
        attempt = Attempt(
            at=self._now(),
            attempt=row["attempt"],
            vm=row["vm"],
            source=row["source"],
            target=row["target"],
            decision=row["decision"],
            began_s=began_s if row["ended_at"] is None else min(began_s, row["ended_at"]),
            ended_s=row["ended_at"],
            network=row["network"],
            verified=row["verified"],
        )
        self._changes.tell(str(row["attempt"]), attempt)
