"""Reads the fields that the checker's model compares from a live lab's API."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, TypeVar

from cli.errors import CliError
from cli.io.client import Client
from cli.paths import path
from lab.process.clock import steady_time
from lab.process.home import LabRecord
from lab.process.procfs import Process, is_running
from lab.verify.checker.model.applied import APPLY_S, OVERLOADED_READINGS, differing_fields
from lab.verify.checker.model.state import KINDS, Key, key_of, name_key
from lab.verify.checker.record import Line, Reading, Shown
from lab.verify.recording.applied import FindSpec, in_files, in_workers, with_applied
from lab.verify.recording.requests import RequestRecorder
from lab.verify.recording.shown import Rows, shown_objects
from protocol.event_ids import EventId
from protocol.io import timeouts

Data = Mapping[str, Any]
Name = TypeVar("Name")

TIMEOUT_S = 15.0
"""A reading takes several round trips, and on an overloaded machine each may take a second."""

RETRY_S = APPLY_S / (OVERLOADED_READINGS - 2)
QUIET_INTERVAL_S = 3.0
"""How often the objects are read while no request arrives."""

TIME_SHARE = 0.25
"""The share of the time that reading may take, which limits its cost in a large cluster."""

PATHS = (
    *("/cluster", "/cluster/properties", "/quorum", "/sites", "/migration-networks", "/groups"),
    *("/nodes", "/networks", "/volumes", "/disks", "/vhds"),
)
PATHS_BY_FEATURE = {"affinity_rules": "/affinity-rules", "group_sets": "/group-sets"}
REPLACEMENTS = (EventId.DATABASE_RESTORED, EventId.DATABASE_CORRECTED)


@dataclass(frozen=True, slots=True)
class Source:
    """Whose database was read."""

    cluster_id: str
    term: int
    restores: object
    """Changes when the database is replaced by a backup or by the witness's copy, or corrected."""

    nodes: frozenset[Process]

    def continues(self, before: "Source") -> bool:
        """The journal of a leader in between may have been missed. A restore stops all nodes."""
        is_next = self.term == before.term + 1 and bool(self.nodes & before.nodes)
        is_same = self.cluster_id == before.cluster_id and self.restores == before.restores
        return is_same and (self.term == before.term or is_next)


class ObjectRecorder:
    def __init__(
        self,
        api: Client,
        requests: RequestRecorder,
        write: Callable[[Line], None],
        find_spec: FindSpec,
    ) -> None:
        self._find_spec = find_spec
        self._api = api
        self._requests = requests
        self._write = write
        self._lock = asyncio.Lock()
        self._shown: dict[Key, Shown] = {}
        self._source: Source | None = None
        self._newest_term = 0
        self._switch_changes = -1
        self._reads_files = False
        self._has_deleted_files = False
        self._read_s = 0.0
        self._replies = -1
        self._earliest_s = 0.0
        self._latest_s = 0.0
        self.has_missed_the_end = False

    async def read_if_due(self, lab: LabRecord) -> None:
        if steady_time() >= self._latest_s:
            await self.read(lab)
        elif steady_time() >= self._earliest_s:
            await self.read_if_changed(lab)

    async def read_if_changed(self, lab: LabRecord) -> None:
        """Record a reading if a request has been answered since the last one began."""
        self._requests.read_journals()
        if self._requests.replies != self._replies:
            await self.read(lab)

    async def follow_deleted_files(self, lab: LabRecord) -> None:
        """If a virtual disk has left the API's list, read the files, now and in later readings."""
        if self._has_deleted_files and not self._reads_files:
            self._reads_files = True
            await self.read(lab)

    async def read_last(self, lab: LabRecord) -> None:
        """Like `read`, with the switches and the files. Wait for a node that is behind the API."""
        began_s = steady_time()
        self._switch_changes = -1
        self._reads_files = True
        for _ in range(OVERLOADED_READINGS):
            last_read_s = self._read_s
            await self.read(lab)
            if self._read_s == last_read_s or not any(map(_is_behind, self._shown.values())):
                break
            await asyncio.sleep(RETRY_S)
        self._reads_files = False
        self.has_missed_the_end = self._read_s < began_s

    async def read(self, lab: LabRecord) -> None:
        """Record a reading, unless no leader with quorum gives a whole one."""
        async with self._lock:
            self._requests.sample(lab)
            replies = self._requests.replies
            began_s = steady_time()
            with contextlib.suppress(CliError, TimeoutError):
                async with timeouts.timeout(TIMEOUT_S):
                    await self._read(lab, began_s)
            self._replies = replies
            rest_s = min(steady_time() - began_s, 1.0) / TIME_SHARE
            self._earliest_s = began_s + rest_s
            self._latest_s = began_s + max(rest_s, QUIET_INTERVAL_S)

    async def _read(self, lab: LabRecord, began_s: float) -> None:
        leadership = await self._leadership()
        if leadership is None:
            return
        switch_changes = self._requests.switch_changes
        rows = await self._read_rows(has_switches=switch_changes != self._switch_changes)
        applied = [in_workers(rows, self._find_spec)]
        if self._reads_files:
            applied.append(await asyncio.to_thread(in_files, lab, rows))
        logs = await self._get_all({each: f"/log?id={int(each)}&limit=1" for each in REPLACEMENTS})
        if await self._leadership() != leadership:
            return
        at = steady_time()
        if not self._requests.sample(lab):
            return
        replaced = sorted(lab.state_dir.glob("coordinator*/*.replaced"))
        restores = ([event["index"] for events in logs.values() for event in events], replaced)
        nodes = frozenset(node.process for node in lab.nodes if is_running(node.process))
        source = Source(*leadership, restores, nodes)
        before = self._source
        # After a deposed leader has answered, the next term is one that was seen already.
        is_new = before is not None and (
            source.term == before.term or source.term > self._newest_term
        )
        continues = before is not None and is_new and source.continues(before)
        self._source = source
        self._newest_term = max(self._newest_term, source.term)
        self._switch_changes = switch_changes
        self._read_s = at
        self._write_changes(with_applied(shown_objects(rows), *applied), at)
        self._write(Reading(at=at, began_s=began_s, continues=continues, kinds=KINDS))

    async def _leadership(self) -> tuple[str, int] | None:
        status = await self._api.get("/status/summary")
        if status["leader"] is None or not status["cluster"] or not status["quorum"]["has_quorum"]:
            return None
        return status["cluster_id"], status["term"]

    async def _read_rows(self, *, has_switches: bool) -> Rows:
        """The VMs come first. If one is at rest, all else then shows the result of its last job."""
        vms = await self._api.vms()
        lists = await self._get_all({each: each for each in PATHS})
        features = lists["/cluster"]["features"]
        paths = [each for feature, each in PATHS_BY_FEATURE.items() if feature in features]
        lists |= await self._get_all({each: each for each in paths})
        trees = await self._get_all(
            {
                vm["name"]: path("vms", vm["name"], "checkpoints")
                for vm in vms
                if vm["checkpoint_count"] or name_key(vm["name"]) in self._requests.checkpointed
            }
        )
        has_switches |= any(network["failed_interfaces"] for network in lists["/networks"])
        switches = await self._read_switches(lists["/nodes"]) if has_switches else {}
        return Rows(vms, lists, trees, switches)

    async def _read_switches(self, nodes: list[Data]) -> dict[str, Any]:
        """The API lists no switch of a node that is not connected."""
        names = [node["name"] for node in nodes if node["connected"]]
        switches = await self._get_all({name: path("nodes", name, "switches") for name in names})
        still = {node["name"] for node in await self._api.get("/nodes") if node["connected"]}
        return {name: rows for name, rows in switches.items() if name in still}

    async def _get_all(self, paths: Mapping[Name, str]) -> dict[Name, Any]:
        answers = await asyncio.gather(*map(self._api.get, paths.values()), return_exceptions=True)
        for answer in answers:
            if isinstance(answer, BaseException):
                raise answer
        return dict(zip(paths, answers, strict=True))

    def _write_changes(self, objects: list[Shown], at: float) -> None:
        """Names that differ only in case, as an old store may have them, cannot be told apart."""
        counts = Counter(key_of(line.kind, line.name) for line in objects)
        now = {key_of(line.kind, line.name): line for line in objects}
        for key, line in now.items():
            if counts[key] > 1:
                now[key] = replace(line, fields={"count": None}, is_busy=True)
        for key, line in self._shown.items():
            if line.kind == "vhd" and line.fields and not (key in now and now[key].fields):
                self._has_deleted_files = True
            if key not in now:
                self._write(Shown(at=at, kind=line.kind, name=line.name))
        for key, line in now.items():
            if self._shown.get(key) != line:
                self._write(replace(line, at=at))
        self._shown = now


def _is_behind(line: Shown) -> bool:
    return any(differing_fields(line, bool((line.applied or {}).get("file exists"))))
