"""Conversion of the status snapshot to the API's response bodies."""

from collections.abc import Mapping
from itertools import islice
from typing import Any

from coordinator.status import vm_table
from coordinator.status.nodes import release_data
from coordinator.status.snapshot import StatusSnapshot
from coordinator.status.summary import PROBLEMS_MAX
from coordinator.status.vms import vm_activity
from coordinator.store.interface import Row
from protocol.api.attempts import Attempt, MigrationInStatus
from protocol.windows.personalities import Personality

Data = dict[str, Any]

STALLED = "its disk is not responding"


def status(snapshot: StatusSnapshot) -> Data:
    return {
        **snapshot.status,
        **_activity(snapshot),
        "saved": list(snapshot.saved),
        "not_highly_available": list(snapshot.table.names(vm_table.LOCAL)),
        "without_storage": _without_storage(snapshot),
        "powered_off": list(snapshot.table.names(vm_table.POWERED_OFF)),
        "paused": list(snapshot.table.names(vm_table.PAUSED)),
        "paused_critical": list(snapshot.table.names(vm_table.PAUSED_CRITICAL)),
    }


def summary(snapshot: StatusSnapshot) -> Data:
    return {**snapshot.summary, **_activity(snapshot)}


def _without_storage(snapshot: StatusSnapshot) -> list[str]:
    cache = snapshot.state.cache
    users = cache.vm_index.live_by_volume
    lost = (row.volume for row in cache.disks.values() if row.volume and not row.is_served)
    return sorted({vm.name for volume in lost if volume in users for vm in users[volume]})


def _critical_pauses(snapshot: StatusSnapshot) -> list[Data]:
    state = snapshot.state
    names = islice(snapshot.table.names(vm_table.PAUSED_CRITICAL), PROBLEMS_MAX)
    rows = [state.cache.vms[name] for name in names]
    return [
        {"group": row.name, "reason": vm_activity(state, row).pause_reason or STALLED}
        for row in rows
    ]


def _activity(snapshot: StatusSnapshot) -> Data:
    return {
        "critical_pauses": _critical_pauses(snapshot),
        "available": [node["name"] for node in snapshot.available],
        "waiting": snapshot.waiting,
        "view": snapshot.view,
        "migrations": [
            _migration_line(data)
            for data in snapshot.open_attempts
            if data["outcome"] is None or data["live"] is not None
        ],
    }


def _migration_line(attempt: Attempt) -> MigrationInStatus:
    return {
        "attempt": attempt["attempt"],
        "vm": attempt["vm"],
        "source": attempt["source"],
        "target": attempt["target"],
        "state": attempt["state"],
    }


def cluster(snapshot: StatusSnapshot) -> Data | None:
    """Return the cluster with each node's validation result, or None if no cluster is formed."""
    status = snapshot.overview
    if status["cluster"] is None:
        return None
    personality = Personality(snapshot.quorum["personality"])
    return {
        "name": status["cluster"],
        "id": status["cluster_id"],
        **snapshot.identity,
        "state": status["state"],
        "personality": personality.value,
        "release": release_data(personality),
        "features": personality.features(strict=snapshot.identity["strict"]),
        "has_quorum": status["quorum"]["has_quorum"] if status["quorum"]["known"] else None,
        "nodes": [
            {"name": node["name"], "state": node["state"], "validation": node["validation"]}
            for node in snapshot.node_facts
        ],
    }


def find(rows: tuple[Data, ...], key: str, value: object) -> Data | None:
    return next((row for row in rows if row[key] == value), None)


def find_by_name(rows: tuple[Data, ...], query: str, name: str, *exact: str) -> Data | None:
    """Find the row whose field `name` equals `query` ignoring case, or whose `exact` field equals
    it.

    The core looks up disks and volumes the same way (`storage.disks.queries`).
    """
    for row in rows:
        if row[name].lower() == query.lower() or query in [row[key] for key in exact]:
            return row
    return None


def event(row: Row) -> Data:
    """Return an event log entry with its index, which clients use as a cursor."""
    value: Mapping[str, Any] = {} if row.value is None else row.value
    return {"index": event_index(row.key), **value}


def event_index(key: str) -> int:
    return int(key.rpartition("/")[2])
