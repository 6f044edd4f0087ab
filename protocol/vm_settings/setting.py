"""The description of one VM setting."""

import enum
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from protocol.names import PAGE_BYTES
from protocol.schema import INT_MAX
from protocol.vm_settings.unemulated import Unemulated
from protocol.windows.personalities import Personality

Value = bool | int | str
DESCRIPTIVE = "Descriptive: nothing in a lab depends on it."


class Kind(enum.Enum):
    """A setting's type. `MEMORY` is a number of bytes, which users may write as 1GiB."""

    FLAG = enum.auto()
    NUMBER = enum.auto()
    MEMORY = enum.auto()
    TEXT = enum.auto()
    CHOICE = enum.auto()


class When(enum.IntEnum):
    """The states of a VM in which a setting may change, from the fewest to the most."""

    AT_CREATION = enum.auto()
    OFF = enum.auto()
    OFF_OR_SAVED = enum.auto()
    ALWAYS = enum.auto()


class VmSetting(NamedTuple):
    """One entry of the table.

    - `name`: the field in request bodies and topologies, and with hyphens the command line option.
    - `key`: the field in responses, and in the dataclass that holds the value.
    - `default`: None if a new VM must be given a value.
    - `minimum`, `maximum`: the range of a number or size, or the length of a text.
    - `choices`: the values of a choice, which users may write in any case.
    - `has_effect`: hvlab acts on it.
    - `unemulated`: why hvlab refuses values that would have an effect on Windows. A setting with
      neither is descriptive. `description` tells users which it is.
    - `page`: its page in the console's Settings dialog.
    - `since`, `generation`: the first release that has it, and the only generation of VMs that has
      it, if any. They decide whether that dialog shows it, and not whether it is accepted.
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
    choices: tuple[str, ...] = ()
    has_effect: bool = False
    unemulated: Unemulated | None = None
    since: Personality = Personality.R2008
    generation: int | None = None

    @property
    def caveat(self) -> str:
        """A sentence on what hvlab does not do with the setting, or an empty string."""
        if self.has_effect:
            return ""
        if self.unemulated is None:
            return DESCRIPTIVE
        scope = " for a Linux guest" if self.unemulated.only_linux else ""
        return f"Not emulated{scope}, because {self.unemulated.reason}: {self.unemulated.remedy}."

    @property
    def description(self) -> str:
        return f"{self.help} {self.caveat}".rstrip()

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
            case Kind.CHOICE:
                return f"{', '.join(self.choices[:-1])} or {self.choices[-1]}"

    def accepts(self, value: Value) -> bool:
        """Return whether a value of the right type is within the limits."""
        if self.kind is Kind.CHOICE:
            return value in self.choices
        size = len(value) if isinstance(value, str) else value
        if self.kind is Kind.MEMORY and size % PAGE_BYTES:
            return False
        return self.kind is Kind.FLAG or self.minimum <= size <= (self.maximum or INT_MAX)

    def choice(self, word: object) -> object:
        """Return the choice that `word` spells in any case, or else `word`."""
        return next(
            (option for option in self.choices if option.lower() == str(word).lower()), word
        )


def unemulated_changes(
    table: Mapping[str, VmSetting],
    new: Mapping[str, Value],
    old: Mapping[str, Value] | None = None,
    *,
    is_linux: bool = False,
) -> Iterator[str]:
    """Yield a refusal for each new value that hvlab cannot apply.

    A value that does not change is accepted, so that what an earlier release stored stays usable.
    """
    for name, value in new.items():
        setting = table.get(name)
        if setting is None or setting.unemulated is None:
            continue
        if setting.unemulated.only_linux and not is_linux:
            continue
        if value in (setting.default, (old or {}).get(name)):
            continue
        if message := setting.unemulated.refusal(name, value):
            yield message
