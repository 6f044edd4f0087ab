"""What a call has asked for, parsed from the requests that the call log has as text."""

import enum
import fnmatch
import functools
from dataclasses import dataclass
from urllib.parse import unquote

from protocol.client.calls import Call


class Effect(enum.Enum):
    RESTART_NODE = enum.auto()
    POWER_OFF_NODE = enum.auto()
    STOP_NODE = enum.auto()
    """Of its cluster service."""

    PAUSE_NODE = enum.auto()
    STOP_CLUSTER = enum.auto()
    MOVE = enum.auto()
    REMOVE = enum.auto()
    CHECKPOINT = enum.auto()
    APPLY_CHECKPOINT = enum.auto()
    EXPORT = enum.auto()
    COPY_EXPORT = enum.auto()
    MOVE_STORAGE = enum.auto()
    FILL_DISK = enum.auto()
    """It creates a virtual disk, or makes one larger."""

    OTHER = enum.auto()


@dataclass(frozen=True, slots=True)
class Write:
    """One request, such as `POST /nodes/node2/pause`."""

    effect: Effect
    collection: str
    name: str
    """The object in that collection, or ""."""

    action: str
    """The last part of the path behind the object, or ""."""


def writes_of(call: Call) -> tuple[Write, ...]:
    return tuple(map(_parse, call.writes))


def has_effect(call: Call, *effects: Effect) -> bool:
    return any(write.effect in effects for write in writes_of(call))


def is_move(call: Call) -> bool:
    return any(
        write.action == "migrate" or write.effect is Effect.MOVE for write in writes_of(call)
    )


def failback_nodes(call: Call) -> list[str]:
    """Return the nodes to which a call has asked the drained groups to return."""
    if str(call.arguments.get("Failback")).lower() not in ("immediate", "policy"):
        return []
    return [write.name for write in writes_of(call) if write.action == "resume"]


def targets_of(call: Call, *effects: Effect) -> list[str]:
    """Return the objects on which a call has asked for one of these effects."""
    return list(dict.fromkeys(write.name for write in writes_of(call) if write.effect in effects))


@functools.lru_cache(maxsize=4096)
def _parse(request: str) -> Write:
    method, _, address = request.partition(" ")
    collection, *parts = map(unquote, address.partition("?")[0].strip("/").split("/"))
    name = parts[0] if parts else ""
    action = parts[-1] if len(parts) > 1 else ""
    return Write(_effect(method, [collection, *parts]), collection, name, action)


def _effect(method: str, path: list[str]) -> Effect:
    if method == "DELETE":
        return Effect.REMOVE
    parts = [method, *path]
    for pattern, effect in _EFFECTS:
        if len(pattern) == len(parts) and all(map(fnmatch.fnmatchcase, parts, pattern)):
            return effect
    return Effect.OTHER


_EFFECTS = [
    (request.replace(" /", "/").split("/"), effect)
    for request, effect in {
        "POWER /nodes/*/restart": Effect.RESTART_NODE,
        "POWER /nodes/*/off": Effect.POWER_OFF_NODE,
        "POST /nodes/*/stop": Effect.STOP_NODE,
        "POST /nodes/*/pause": Effect.PAUSE_NODE,
        "POST /cluster/stop": Effect.STOP_CLUSTER,
        "POST /vhds/delete": Effect.REMOVE,
        "POST /*/*/move": Effect.MOVE,
        "POST /vms/*/checkpoints": Effect.CHECKPOINT,
        "POST /vms/*/checkpoints/*/apply": Effect.APPLY_CHECKPOINT,
        "POST /vms/*/export": Effect.EXPORT,
        "POST /vms/*/checkpoints/*/export": Effect.EXPORT,
        "COPY /exports/*": Effect.COPY_EXPORT,
        "POST /vms/*/move-storage": Effect.MOVE_STORAGE,
        "POST /imports": Effect.FILL_DISK,
        "POST /vhds": Effect.FILL_DISK,
        "POST /vhds/convert": Effect.FILL_DISK,
        "POST /vhds/copy": Effect.FILL_DISK,
        "POST /vhds/import": Effect.FILL_DISK,
        "POST /vhds/resize": Effect.FILL_DISK,
    }.items()
]
