"""The description of one VM setting."""

import enum
from typing import NamedTuple

from protocol.names import PAGE_BYTES

Value = bool | int | str


class Kind(enum.Enum):
    """A setting's type. `MEMORY` is a number of bytes, which users may write as 1GiB."""

    FLAG = enum.auto()
    NUMBER = enum.auto()
    MEMORY = enum.auto()
    TEXT = enum.auto()


class When(enum.IntEnum):
    """The states of a VM in which a setting may change, from the fewest to the most."""

    OFF = enum.auto()
    OFF_OR_SAVED = enum.auto()
    ALWAYS = enum.auto()


class VmSetting(NamedTuple):
    """One entry of the table.

    - `name`: the field in request bodies and topologies, and with hyphens the command line option.
    - `key`: the field in responses, and in the dataclass that holds the value.
    - `default`: None if a new VM must be given a value.
    - `minimum`, `maximum`: the range of a number, or the length of a text.
    - `page`: its tab in the console's Settings dialog.
    """

    name: str
    key: str
    kind: Kind
    default: Value | None
    label: str
    help: str
    changes: When
    page: str
    minimum: int = 0
    maximum: int = 0
    is_exported: bool = True

    @property
    def option(self) -> str:
        return "--" + self.name.replace("_", "-")

    @property
    def expected(self) -> str:
        """The valid values, as a phrase that can follow "expected"."""
        match self.kind:
            case Kind.FLAG:
                return "true or false"
            case Kind.NUMBER:
                return f"{self.minimum} to {self.maximum}"
            case Kind.MEMORY:
                return (
                    f"a multiple of {PAGE_BYTES} bytes, such as 1GiB, 512MiB or a number of bytes"
                )
            case Kind.TEXT:
                return f"text of at most {self.maximum} characters"
