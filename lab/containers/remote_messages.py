"""The messages between `remote` on the host and `remote_worker` in a container.

Each is a pickle on a line of its own. The host accepts only plain results, so that a container
cannot make it run code.
"""

import base64
import enum
import io
import pickle
from collections.abc import Iterator, KeysView, Mapping
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import Any

from lab.common.errors import LabError

RESULT_CLASSES = {
    "lab.verify.checker.evidence": ("Evidence",),
    "collections": ("Counter",),
    "lab.verify.checker.disruptions": ("Disruption",),
    "lab.verify.scenarios.judged.result": ("ChaosResult", "RunStats"),
    "tests.rigs.storage_chaos.rounds": ("Outcome",),
    "lab.containers.remote_messages": ("PartialResult", "Reply", "_rebuild_error"),
    "lab.verify.scenarios.expectations": ("Verdict",),
    "lab.verify.scenarios.history": ("ExecutedCommand", "History", "Span"),
    "lab.verify.scenarios.lab_state": ("LabState", "StoredState"),
}


class Reply(enum.Enum):
    NOTE = enum.auto()
    RESULT = enum.auto()
    ERROR = enum.auto()


@dataclass(frozen=True, slots=True)
class PartialResult:
    """A note for the host's program instead of its user, such as one run of an experiment."""

    json: str


def encode(message: object) -> bytes:
    content = io.BytesIO()
    _Pickler(content, protocol=5).dump(message)
    return base64.b64encode(content.getvalue()) + b"\n"


def decode_request(line: bytes) -> Any:
    return pickle.loads(base64.b64decode(line))


def decode_reply(line: bytes) -> tuple[Reply, Any]:
    kind, value = _ReplyUnpickler(io.BytesIO(base64.b64decode(line))).load()
    return kind, value


class _Pickler(pickle.Pickler):
    def reducer_override(self, value: object) -> Any:
        match value:
            case Path():  # its module depends on the version of Python
                return _rebuild_path, (str(value),)
            case MappingProxyType():
                return dict, (dict(value),)
            case KeysView():
                return dict.keys, (dict.fromkeys(value),)
            case enum.Enum():  # some versions of Python would call getattr
                return type(value), (value.value,)
            case LabError():
                names = [kind.__name__ for kind in type(value).__mro__]
                return _rebuild_error, (names, str(value), vars(value))
        return NotImplemented


class _ReplyUnpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        if name not in RESULT_CLASSES.get(module, ()):
            raise LabError(f"the lab's container replied with {module}.{name}, which is no result")
        return super().find_class(module, name)


def _rebuild_path(text: str) -> Path:
    return Path(text)


def _rebuild_error(names: list[str], message: str, fields: Mapping[str, object]) -> Exception:
    """Return an error of the first class in `names` that this process knows."""
    known = {kind.__name__: kind for kind in _family(LabError)}
    kind = next(known[name] for name in names if name in known)
    error = kind.__new__(kind, message)  # the constructors differ
    vars(error).update(fields)
    return error


def _family(base: type[Exception]) -> Iterator[type[Exception]]:
    yield base
    for kind in base.__subclasses__():
        yield from _family(kind)
