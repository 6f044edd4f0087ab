"""The base classes and field types that the models of all subjects share.

Model names, field names and descriptions appear in the OpenAPI document, and the names are public.
Responses are plain data built from the status snapshot; the response models only describe them.

A field's description is also used in error messages, after "expected" or "the field takes".
"""

from typing import Annotated, Any, Literal

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, WithJsonSchema

from coordinator.io.api.fail_fast import FailFastModel
from coordinator.io.api.setting_fields import checked_type, request_description
from protocol.names import PAGE_BYTES
from protocol.naming import VM_NAME_CHARS_MAX
from protocol.units import SECTOR_BYTES, parse_rate, parse_seconds, parse_size
from protocol.vm_settings.setting import VmSetting

NAME_CHARS_MAX = 64

TEXT_CHARS_MAX = 100
PATH_CHARS_MAX = 1024
NODES_MAX = 64
PAGE_MAX = 1000


def _parse_size(value: object) -> object:
    return parse_size(check_length(value)) if isinstance(value, str) else value


def _parse_memory(value: object) -> object:
    return parse_size(check_length(value), PAGE_BYTES) if isinstance(value, str) else value


def _parse_disk_size(value: object) -> object:
    return parse_size(check_length(value), SECTOR_BYTES) if isinstance(value, str) else value


def _parse_rate(value: object) -> object:
    return parse_rate(check_length(value)) if isinstance(value, str) else value


def _parse_seconds(value: object) -> object:
    return parse_seconds(check_length(value)) if isinstance(value, str) else value


def check_length(text: str) -> str:
    """Limit the length of a value, because error messages quote it."""
    if len(text) > TEXT_CHARS_MAX:
        raise ValueError(f"longer than {TEXT_CHARS_MAX} characters")
    return text


Name = Annotated[str, Field(min_length=1, max_length=NAME_CHARS_MAX)]
LongName = Annotated[str, Field(min_length=1, max_length=VM_NAME_CHARS_MAX)]
"""The name of a VM, of its group, or of a rule on groups."""

_SIZE_SCHEMA = WithJsonSchema(
    {"anyOf": [{"type": "string"}, {"type": "integer", "minimum": 1}], "examples": ["1GiB"]}
)
MemorySize = Annotated[int, BeforeValidator(_parse_memory), _SIZE_SCHEMA]
DiskSize = Annotated[int, BeforeValidator(_parse_disk_size), _SIZE_SCHEMA]
Bytes = Annotated[
    int,
    BeforeValidator(_parse_size),
    Field(ge=0, lt=2**63),
    WithJsonSchema(
        {"anyOf": [{"type": "string"}, {"type": "integer", "minimum": 0}], "examples": ["64MiB"]}
    ),
]
Rate = Annotated[
    int,
    BeforeValidator(_parse_rate),
    Field(ge=0, lt=2**63),
    WithJsonSchema(
        {"anyOf": [{"type": "string"}, {"type": "integer", "minimum": 0}], "examples": ["118MB/s"]}
    ),
]
Seconds = Annotated[
    float,
    BeforeValidator(_parse_seconds),
    Field(ge=0),
    WithJsonSchema(
        {"anyOf": [{"type": "string"}, {"type": "number", "minimum": 0}], "examples": ["20ms"]}
    ),
]
Count = Annotated[int, Field(ge=0, lt=2**31)]
Limit = Annotated[int, Field(ge=1, le=PAGE_MAX, description=f"1 to {PAGE_MAX}")]


class Body(FailFastModel):
    """A JSON object. Unknown fields and values of the wrong type are errors."""

    model_config = ConfigDict(
        extra="forbid", strict=True, allow_inf_nan=False, frozen=True, defer_build=True
    )


class Query(BaseModel):
    """Query parameters, which arrive as strings."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)


class StartBody(Body):
    ignore_persistent_state: bool = Field(
        False, description="true or false; true leaves the groups offline when the cluster starts"
    )


class DryRunQuery(Query):
    dry_run: bool = Field(
        False, description="true or false; true only checks that it is possible, and returns {}"
    )


class AllQuery(Query):
    all: bool = Field(False, description="true or false; true includes what is left out by default")


NewKind = Literal["fixed", "dynamic"]
KIND_DESCRIPTION = "fixed, or dynamic for a disk that takes space only as it is written"
VhdPath = Annotated[str, Field(min_length=1, max_length=PATH_CHARS_MAX)]


SETTINGS_MAX = 64

Setting = (
    Annotated[int, Field(ge=-(2**63), lt=2**63)] | Annotated[str, Field(max_length=PATH_CHARS_MAX)]
)


def optional_field(setting: VmSetting) -> tuple[Any, Any]:
    kind: Any = MemorySize if setting.name == "memory" else checked_type(setting)
    return kind | None, Field(None, description=request_description(setting))


class NewNameBody(Body):
    name: Name = Field(description="the new name")


class Answered(BaseModel):
    """A JSON response object. Its schema is built on first use, to keep startup fast."""

    model_config = ConfigDict(defer_build=True)
