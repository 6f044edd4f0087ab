"""Finds the field of a dialog that a refusal is about, and words the refusal with its label."""

import re
from collections.abc import Iterator, Mapping

from cli.errors import RequestRefused
from console.model.scripts.lines import Request
from console.model.state import Data
from protocol.error_codes import ErrorCode

FIELDS_BY_CODE: Mapping[str, tuple[str, ...]] = {
    ErrorCode.ALREADY_CLUSTERED: ("vms",),
    ErrorCode.BAD_CLUSTER: ("name", "Name"),
    ErrorCode.BAD_DISK_IMAGE: ("disk_image",),
    ErrorCode.BAD_DISK_SIZE: ("size", "disks"),
    ErrorCode.BAD_MAC: ("static_mac",),
    ErrorCode.BAD_MEMORY: ("memory", "memory_minimum", "memory_maximum"),
    ErrorCode.BAD_NAME: ("name",),
    ErrorCode.BAD_PARENT: ("parents",),
    ErrorCode.BAD_PATH: ("path", "folder", "storage", "to"),
    ErrorCode.CLUSTER_EXISTS: ("name", "Name"),
    ErrorCode.DISK_BUSY: ("disk",),
    ErrorCode.DISK_NOT_BLANK: ("disk", "path"),
    ErrorCode.DISK_NOT_SHARED: ("disk", "path"),
    ErrorCode.DISK_TOO_SMALL: ("disk", "path"),
    ErrorCode.FEATURE_MISSING: ("node", "nodes"),
    ErrorCode.LAST_CLUSTER_NETWORK: ("role",),
    ErrorCode.LOCAL_STORAGE: ("vms",),
    ErrorCode.NAME_EXISTS: ("name",),
    ErrorCode.NO_ISO: ("path",),
    ErrorCode.NO_SPACE: ("size", "disks"),
    ErrorCode.NO_SUCH_FEATURE: ("nodes",),
    ErrorCode.NO_SWITCH: ("switch",),
    ErrorCode.NODE_TAKEN: ("node", "nodes"),
    ErrorCode.NODE_UNREACHABLE: ("node", "nodes"),
    ErrorCode.SWITCH_EXISTS: ("name",),
    ErrorCode.TOO_LARGE: ("memory",),
    ErrorCode.TOO_MANY_PROCESSORS: ("processor_count",),
    ErrorCode.UNKNOWN_DISK: ("disk", "path"),
    ErrorCode.UNKNOWN_VHD: ("parents",),
    ErrorCode.UNKNOWN_VM: ("vms",),
    ErrorCode.VM_EXISTS: ("name",),
    ErrorCode.VOLUME_EXISTS: ("name",),
    ErrorCode.WRONG_GENERATION: ("generation",),
}
"""The fields that a refusal can be about if its message names none, the likeliest first."""

QUOTED_FIELD = re.compile(r"\bfield '(?:\w+\.)*(\w+)'")
BARE_FIELD = re.compile(r"(?<![\w'/\\.-])([a-z]+(?:_[a-z]+)+|(?:[A-Z][a-z]+){2,})(?![\w'/\\-])")
"""A name such as vlan_id or FailoverPeriod. In quotes or in a path, it is the user's own text."""


class ChangeRefused(RequestRefused):
    """A refusal that knows its request."""

    def __init__(self, refusal: RequestRefused, request: Request) -> None:
        super().__init__(refusal.status, refusal.code, refusal.message, refusal.body)
        self.request = request


def _field_names(body: Data) -> Iterator[str]:
    for name, value in body.items():
        if isinstance(value, dict):
            yield from _field_names(value)
        elif value not in (None, []):
            yield name


def label_at_fault(refusal: ChangeRefused, labels: Mapping[str, str]) -> str:
    """Return the label of the field that is refused, or an empty string.

    `labels` has a dialog's labels by the API's names. A collection such as `vms` stands for the
    item of it that the request's path names.
    """
    message = refusal.message
    sent = {refusal.request.segments[0], *_field_names(refusal.request.body)} & labels.keys()
    suspects = [*QUOTED_FIELD.findall(message), *BARE_FIELD.findall(message)]
    suspects += [name for name in FIELDS_BY_CODE.get(refusal.code, ()) if name in sent]
    if refusal.status == ErrorCode.BAD_REQUEST.status and len(sent) == 1:
        suspects += sent
    return next((labels[name] for name in suspects if name in labels), "")


def with_labels(message: str, label: str, labels: Mapping[str, str]) -> str:
    """Start a message with `label`, and replace the API's names in it."""
    text = QUOTED_FIELD.sub("value", message)
    text = BARE_FIELD.sub(lambda name: labels.get(name[1], name[1]), text)
    return text if text.startswith(f"{label} ") else f"{label}: {text}"
