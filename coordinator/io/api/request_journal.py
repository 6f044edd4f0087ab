"""The latest write requests as they arrived, before the core has decided anything.

A lab's recorder learns from it what was asked of the cluster, by any client. The journal is a memfd
with a line of JSON for each arrival and each reply, so it stays readable if the process is killed.
"""

import contextlib
import json
import os
from collections.abc import Iterator
from http import HTTPStatus
from typing import Any

from coordinator.io.api.route import Call, Reply, Route
from protocol.io.clock import boottime
from protocol.io.kernel import memfd_create
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.switches import SWITCH_SETTINGS
from protocol.vm_settings.table import SETTINGS

SIZE_BYTES_MAX = 2**20
"""A longer journal is replaced by a new one. A reader keeps the old one open."""

KEPT_FIELDS = {
    *("type", "force", "drain", "start", "dry_run", "ignore_persistent_state", "settings"),
    *("name", "path", "to", "into", "size"),
}

MODELLED_FIELDS = {
    *(*SETTINGS, *HOST_SETTINGS, *ADAPTER_SETTINGS, *SWITCH_SETTINGS),
    *("name", "seed", "cap_add", "remove_cap_add", "on", "dry_run", "failback"),
    *("vm_path", "vhd_path", "weight", "rate", "role", "metric", "auto_metric", "migration_rate"),
    *("type", "enabled", "soft", "startup_setting", "startup_count", "startup_delay", "is_global"),
    *("path", "to", "into", "size", "kind", "parent", "folder", "storage", "disk", "disk_kind"),
    *("controller_type", "controller_number", "controller_location", "adapters"),
    *("disk_image", "container_image", "mac_minimum", "mac_maximum", "node", "mode"),
    *("volume", "iso", "ha"),
}
"""What the checker's model needs. A field that may hold a secret, such as `env`, is never here."""

ALWAYS_NOTED_FIELDS = {
    *("groups", "add_groups", "remove_groups", "providers", "add_providers", "remove_providers"),
    *("disks", "parents", "attach", "disk_paths", "adapter_changes", "sites"),
    *("order", "exclude", "fallback"),
}
"""Likewise, but noted even with their defaults, so that the model can tell an older journal."""

QUERY_FIELDS = {"path", "keep_disks", "delete_file", "subtree"}
PATH_FIELDS = ("adapter", "switch", "checkpoint", "slot", "number")


class RequestJournal:
    def __init__(self) -> None:
        self.fd = memfd_create("requests")
        self._count = 0

    def close(self) -> None:
        os.close(self.fd)
        self.fd = -1  # a handler may still be ending

    async def handle(self, route: Route, call: Call) -> Reply:
        """Pass a call to its route, and note it. Only listed fields of its body are kept."""
        self._count += 1
        body = call.body.model_dump(mode="json", include=KEPT_FIELDS)
        names = [name for key, name in call.path_params.items() if key != "cluster"]
        if route.name == "createVm":
            names.append(body["name"])
        entry: dict[str, Any] = {
            "id": self._count,
            "operation": route.name,
            "subject": names[0] if names else "",
            "options": _option_words(body),
            "cluster": call.path_params.get("cluster"),
            "body": _modelled_values(route, call),
            "began_s": boottime(),
        }
        if route.path.startswith("/vhds"):
            entry["path"] = body.get("path")
            entry["target"] = body.get("to") or body.get("into")
            entry["size_bytes"] = body.get("size")
        self._append(entry)
        try:
            reply = await route.handle(call)
            entry["is_done"] = reply.status < HTTPStatus.BAD_REQUEST
            if entry["is_done"] and isinstance(reply.data, dict):
                entry["body"] |= _chosen_values(route, reply.data)
            if not entry["is_done"]:
                entry["error"] = reply.data["error"]["code"]
            return reply
        finally:
            self._append({**entry, "ended_s": boottime()})

    def _append(self, entry: dict[str, Any]) -> None:
        with contextlib.suppress(OSError):  # no request may fail for the sake of an observer
            if os.fstat(self.fd).st_size > SIZE_BYTES_MAX:
                full = self.fd
                self.fd = memfd_create("requests")
                os.close(full)
            os.write(self.fd, json.dumps(entry).encode() + b"\n")


def _modelled_values(route: Route, call: Call) -> dict[str, Any]:
    """Return what the client gave, as one flat object."""
    if route.name == "setProperties":
        return dict(call.body.root)
    given: dict[str, Any] = call.body.model_dump(
        mode="json", include={*MODELLED_FIELDS, "settings"}, exclude_unset=True, exclude_none=True
    )
    if "settings" in given:
        return dict(given["settings"])
    if getattr(call.query, "dry_run", False):
        given["dry_run"] = True
    given |= call.body.model_dump(mode="json", include=ALWAYS_NOTED_FIELDS)
    if call.query is not None:
        given |= call.query.model_dump(mode="json", include=QUERY_FIELDS)
    if (witness := getattr(call.body, "witness", None)) is not None:
        given["witness.kind"] = witness.model_dump(mode="json")["kind"]
    given |= {name: call.path_params[name] for name in PATH_FIELDS if name in call.path_params}
    if "adapters" in given:
        given["adapters"] = dict(enumerate(given["adapters"], start=1))
    return dict(_flattened(given))


def _flattened(values: dict[Any, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """An object becomes the list of its keys, and a field such as `sites.node1` for each."""
    for name, value in values.items():
        if isinstance(value, dict):
            yield f"{prefix}{name}", list(value)
            yield from _flattened(value, f"{prefix}{name}.")
        elif value is not None:
            yield f"{prefix}{name}", value


def _chosen_values(route: Route, data: dict[str, Any]) -> dict[str, Any]:
    """Return the numbers, names and places that the cluster has chosen for what is new."""
    chosen = {
        name: data[name] for name in ("job", "move", "transfer") if type(data.get(name)) is int
    }
    if route.name in ("addDisk", "addVolume"):
        chosen |= {name: data[name] for name in ("id", "name") if name in data}
    if route.name in ("createVm", "addVmDisk", "addDvdDrive") and "drives" in data:
        chosen["disks"] = [f"{disk['volume']}/{disk['path']}" for disk in data["disks"]]
        for kind in ("disk", "dvd"):
            drives = (drive for drive in data["drives"] if drive["kind"] == kind)
            chosen[f"{kind}_slots"] = [drive["slot"] for drive in drives]
    return {f"reply.{name}": value for name, value in chosen.items()}


def _option_words(body: dict[str, Any]) -> list[str]:
    """Return the flags that are set, the type of a move, and the changed settings.

    A setting with a number appears twice, as `Priority` and as `Priority=0`.
    """
    words = [name for name, value in body.items() if value is True]
    if isinstance(body.get("type"), str):
        words.append(body["type"])
    if isinstance(body.get("settings"), dict):
        words += body["settings"]
        words += [
            f"{name}={value}" for name, value in body["settings"].items() if type(value) is int
        ]
    return words
