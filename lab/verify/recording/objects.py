"""Reads the fields that the checker's model compares from a live lab's API."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from cli.errors import CliError
from cli.io.client import Client
from lab.process.clock import steady_time
from lab.process.home import LabRecord
from lab.process.procfs import Process, is_running
from lab.verify.checker.model import Key, key_of
from lab.verify.checker.model_fields import COMPARED, exempt_fields
from lab.verify.checker.model_transitions import RESOURCES
from lab.verify.checker.record import Line, Reading, Shown
from lab.verify.recording.requests import RequestRecorder, as_values
from protocol.event_ids import EventId
from protocol.io import timeouts

Data = Mapping[str, Any]

TIMEOUT_S = 3.0
QUIET_INTERVAL_S = 3.0
"""How often the objects are read while no request arrives."""

TIME_SHARE = 0.25
"""The share of the time that reading may take, which limits its cost in a large cluster."""

PATHS = {"node": "/nodes", "network": "/networks", "volume": "/volumes"}
PATHS_BY_FEATURE = {
    "affinity_rules": ("affinity rule", "/affinity-rules"),
    "group_sets": ("group set", "/group-sets"),
}


@dataclass(frozen=True, slots=True)
class Source:
    """Whose database was read."""

    cluster_id: str
    term: int
    restores: object
    """Changes when the database is replaced by a backup or by the witness's copy."""

    nodes: frozenset[Process]

    def continues(self, before: "Source") -> bool:
        """The journal of a leader in between may have been missed. A restore stops all nodes."""
        is_next = self.term == before.term + 1 and bool(self.nodes & before.nodes)
        is_same = self.cluster_id == before.cluster_id and self.restores == before.restores
        return is_same and (self.term == before.term or is_next)


class ObjectRecorder:
    def __init__(self, api: Client, requests: RequestRecorder, write: Callable[[Line], None]):
        self._api = api
        self._requests = requests
        self._write = write
        self._lock = asyncio.Lock()
        self._shown: dict[Key, Shown] = {}
        self._source: Source | None = None
        self._newest_term = 0
        self._request_count = -1
        self._earliest_s = 0.0
        self._latest_s = 0.0

    async def read_if_due(self, lab: LabRecord) -> None:
        has_news = self._requests.count != self._request_count
        if steady_time() >= (self._earliest_s if has_news else self._latest_s):
            await self.read(lab)

    async def read(self, lab: LabRecord) -> None:
        """Record a reading, unless no leader with quorum gives a whole one."""
        async with self._lock:
            self._requests.sample(lab)
            count = self._requests.count
            began_s = steady_time()
            with contextlib.suppress(CliError, TimeoutError):
                async with timeouts.timeout(TIMEOUT_S):
                    await self._read(lab, began_s)
            self._request_count = count
            rest_s = min(steady_time() - began_s, 1.0) / TIME_SHARE
            self._earliest_s = began_s + rest_s
            self._latest_s = began_s + max(rest_s, QUIET_INTERVAL_S)

    async def _read(self, lab: LabRecord, began_s: float) -> None:
        leadership = await self._leadership()
        if leadership is None:
            return
        objects = await self._read_objects()
        events = await self._api.get("/log", id=int(EventId.DATABASE_RESTORED), limit=1)
        if await self._leadership() != leadership:
            return
        at = steady_time()
        if not self._requests.sample(lab):
            return
        replaced = sorted(lab.state_dir.glob("coordinator*/*.replaced"))
        restores = ([event["index"] for event in events], replaced)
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
        self._write_changes(objects, at)
        self._write(Reading(at=at, began_s=began_s, continues=continues))

    async def _leadership(self) -> tuple[str, int] | None:
        status = await self._api.get("/status/summary")
        if status["leader"] is None or not status["cluster"] or not status["quorum"]["has_quorum"]:
            return None
        return status["cluster_id"], status["term"]

    async def _read_objects(self) -> list[Shown]:
        api = self._api
        vms = await api.vms()
        groups = {group["name"]: group for group in await api.groups()} if vms else {}
        objects = [shown_vm(vm, groups.get(vm["name"])) for vm in vms]
        rows = await api.get("/cluster/properties")
        values = {row["name"]: row["value"] for row in rows if row["writable"]}
        objects.append(Shown(at=0.0, kind="cluster", name="", fields=as_values(values)))
        features = (await api.get("/cluster"))["features"]
        paths = PATHS | dict(pair for name, pair in PATHS_BY_FEATURE.items() if name in features)
        for kind, path in paths.items():
            objects += (shown_object(kind, row) for row in await api.get(path))
        return objects

    def _write_changes(self, objects: list[Shown], at: float) -> None:
        """Names that differ only in case, as an old store may have them, cannot be told apart."""
        counts = Counter(key_of(line.kind, line.name) for line in objects)
        now = {key_of(line.kind, line.name): line for line in objects}
        for key, line in now.items():
            if counts[key] > 1:
                now[key] = replace(line, fields={"count": None}, is_busy=True)
        for key, line in self._shown.items():
            if key not in now:
                self._write(Shown(at=at, kind=line.kind, name=line.name))
        for key, line in now.items():
            if self._shown.get(key) != line:
                self._write(replace(line, at=at))
        self._shown = now


def shown_object(kind: str, row: Data) -> Shown:
    fields = {name: row[name] for name in COMPARED[kind] if name in row}
    if row.get("auto_metric"):  # it then follows the roles and the metrics of all networks
        del fields["metric"]
    return Shown(at=0.0, kind=kind, name=row["name"], fields=as_values(fields))


def shown_vm(vm: Data, group: Data | None) -> Shown:
    """Return a VM with the fields of its adapters, its group and its two resources."""
    fields = {name: vm[name] for name in COMPARED["vm"] if name in vm}
    adapters = fields.pop("adapters", ())
    fields["adapter.numbers"] = [adapter["number"] for adapter in adapters]
    for adapter in adapters:
        prefix = f"adapter.{adapter['number']}"
        fields |= {f"{prefix}.{name}": adapter.get(name) for name in COMPARED["adapter"]}
    line = Shown(at=0.0, kind="vm", name=vm["name"], is_busy=_is_busy(vm))
    if group is not None:
        fields.update(_group_fields(group))
        is_busy = line.is_busy or group["move_pending"] or group["moving_to"] is not None
        is_online = group["state"] == "Online"
        line = replace(line, is_busy=is_busy, owner=group["owner"], is_online=is_online)
    return replace(line, fields=as_values(fields))


def _group_fields(group: Data) -> Iterator[tuple[str, Any]]:
    exempt = exempt_fields("group")
    for name, value in group["settings"].items():
        if name not in exempt:
            yield f"group.{name}", value
    for part, resource_type in RESOURCES.items():
        for resource in group["resources"]:
            if resource["type"] == resource_type:
                yield f"{part}.name", resource["name"]
                yield from ((f"{part}.{key}", value) for key, value in resource["settings"].items())


def _is_busy(vm: Data) -> bool:
    """An import that has failed is busy until its VM has been removed."""
    transfer = vm["transfer"]
    is_importing = transfer is not None and transfer["kind"] == "import"
    has_job = vm["checkpoint_job"] is not None or vm["attempt"] is not None
    return has_job or (is_importing and transfer["outcome"] != "completed")
