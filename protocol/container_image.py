"""A container image that has been converted to a disk, and the program that a VM runs from it."""

import json
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from protocol.errors import Refused
from protocol.schema import STRING_CHARS_MAX

DISK_FILE = "disk.raw"
DESCRIPTION_FILE = "image.json"
"""A converted image is a folder with these two files. The second holds a `ContainerImage`."""

PROGRAM_BYTES_MAX = 16 * 1024
"""For a program's arguments and environment together, which travel in the VM's specification."""


@dataclass(frozen=True, slots=True)
class Program:
    """What a Linux guest starts at each boot, with its first disk as the root file system.

    `image` names the container image for people. `environment` has NAME=VALUE entries.
    `cap_add` has the capabilities that it gets beside the default ones. It is left out of the
    `repr`, of which the nodes store a digest with the ports that have listened.
    """

    image: str
    arguments: tuple[str, ...]
    environment: tuple[str, ...]
    folder: str
    uid: int
    gid: int
    groups: tuple[int, ...]
    stop_signal: int
    cap_add: tuple[str, ...] = field(default=(), repr=False, metadata={"optional": True})


@dataclass(frozen=True, slots=True)
class ContainerImage:
    """An image's defaults. The arguments of `program` are its entry point, without `command`."""

    program: Program
    command: tuple[str, ...]
    ports: tuple[int, ...]

    def program_with(self, environment: Mapping[str, str], command: Sequence[str]) -> Program:
        """Apply a VM's settings as `docker run` does. Raises `Refused`."""
        arguments = (*self.program.arguments, *(command or self.command))
        if not arguments or not arguments[0]:
            raise Refused(
                f"The image {self.program.image} has no entry point and no command: give the VM a "
                "command, or add CMD to the image."
            )
        entries = {entry.partition("=")[0]: entry for entry in self.program.environment}
        entries |= {name: f"{name}={value}" for name, value in environment.items()}
        texts = (*arguments, *entries.values())
        if any(char == "\0" or "\ud800" <= char <= "\udfff" for char in "".join(texts)):
            raise Refused("The command and the environment must be UTF-8 text without NUL.")
        if len(json.dumps(texts, ensure_ascii=False).encode()) > PROGRAM_BYTES_MAX:
            raise Refused(
                f"The command and the environment have more than {PROGRAM_BYTES_MAX // 1024} KiB: "
                "put long values into a file of the image."
            )
        if max(map(len, texts)) > STRING_CHARS_MAX:
            raise Refused(
                f"An argument or a variable has more than {STRING_CHARS_MAX} characters: put it "
                "into one of the VM's files."
            )
        return replace(self.program, arguments=arguments, environment=tuple(entries.values()))


def parse_command(value: object) -> tuple[str, ...]:
    """Read a list of arguments, or a line that is split as by a shell. Raises ValueError."""
    if isinstance(value, list | tuple):
        return tuple(_text(word, "an argument") for word in value)
    try:
        return tuple(shlex.split(_text(value, "the command")))
    except ValueError as error:
        raise ValueError(f"invalid command {value!r}: {str(error).lower()}") from None


def parse_environment(value: object) -> dict[str, str]:
    """Read a mapping, or a list of NAME=VALUE. Raises ValueError."""
    if isinstance(value, list | tuple):
        for entry in value:
            if not isinstance(entry, str) or "=" not in entry:
                raise ValueError(f"invalid variable {entry!r}: expected NAME=VALUE")
        value = dict(entry.split("=", maxsplit=1) for entry in value)
    if not isinstance(value, Mapping):
        raise ValueError("expected a mapping of names to values, or a list of NAME=VALUE")
    for name in value:
        if not isinstance(name, str) or not name or "=" in name:
            raise ValueError(f"invalid variable name {name!r}: expected text without =")
    return {name: _text(text, f"the value of {name}") for name, text in value.items()}


def _text(value: object, subject: str) -> str:
    """Refuse what YAML has converted: 010, 1.10 and off would not arrive as they were written."""
    if not isinstance(value, str):
        raise ValueError(f"{subject} is {value!r}, which is not text: put it in quotes")
    return value
