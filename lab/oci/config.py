"""An image's configuration, as the OCI image specification's config.md defines it."""

import re
import signal

from pydantic import BaseModel, Field

from lab.oci.tree import BadImage
from protocol.container_image import ContainerImage, Program

DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PLATFORM = "linux/amd64"
ID_MAX = 2**32 - 2
_REAL_TIME_SIGNALS = {"RTMIN": 34, "RTMAX": 64}


class Execution(BaseModel):
    user: str | None = Field(default=None, alias="User")
    ports: dict[str, object] | None = Field(default=None, alias="ExposedPorts")
    environment: list[str] | None = Field(default=None, alias="Env")
    entry_point: list[str] | None = Field(default=None, alias="Entrypoint")
    command: list[str] | None = Field(default=None, alias="Cmd")
    volumes: dict[str, object] | None = Field(default=None, alias="Volumes")
    folder: str | None = Field(default=None, alias="WorkingDir")
    stop_signal: str | None = Field(default=None, alias="StopSignal")

    @property
    def tcp_ports(self) -> tuple[int, ...]:
        ports: set[int] = set()
        for text in self.ports or ():
            if match := re.fullmatch(r"(\d{1,5})(?:-(\d{1,5}))?(?:/tcp)?", text.lower()):
                ports.update(range(int(match[1]), int(match[2] or match[1]) + 1))
        return tuple(sorted(ports))


class Layers(BaseModel):
    diff_ids: list[str] | None = None


class ImageConfig(BaseModel):
    architecture: str = "unknown"
    os: str = "unknown"
    variant: str | None = None
    config: Execution | None = None
    rootfs: Layers = Layers()

    @property
    def platform(self) -> str:
        return f"{self.os}/{self.architecture}"

    @property
    def execution(self) -> Execution:
        return self.config or Execution()


def describe(name: str, execution: Execution, *, passwd: str, group: str) -> ContainerImage:
    """Return the image's defaults. `passwd` and `group` are the text of its files in /etc."""
    user_name, _, group_name = (execution.user or "").partition(":")
    accounts = [row for row in _rows(passwd, columns=6) if row[3].isdecimal()]
    groups = _rows(group, columns=4)
    uid, account = _look_up(user_name or "0", accounts, "passwd")
    gid = int(account[3]) if account else 0
    further_groups: list[int] = []
    if group_name:
        gid, _ = _look_up(group_name, groups, "group")
    elif account:
        further_groups = [int(row[2]) for row in groups if account[0] in row[3].split(",")]
    home = account[5] if account else "/"
    program = Program(
        image=name,
        arguments=() if execution.entry_point == [""] else tuple(execution.entry_point or ()),
        environment=(f"PATH={DEFAULT_PATH}", f"HOME={home}", *(execution.environment or ())),
        folder="/" + (execution.folder or "").lstrip("/"),
        uid=uid,
        gid=gid,
        groups=tuple(dict.fromkeys([gid, *further_groups])),
        stop_signal=_signal_number(execution.stop_signal or "TERM"),
    )
    if max(uid, *program.groups) > ID_MAX:
        raise BadImage(f"the user {execution.user!r} has an id above {ID_MAX}")
    return ContainerImage(program, tuple(execution.command or ()), execution.tcp_ports)


def _rows(text: str, columns: int) -> list[list[str]]:
    rows = (line.strip().split(":") for line in text.splitlines())
    return [row for row in rows if len(row) >= columns and row[2].isdecimal()]


def _look_up(name: str, rows: list[list[str]], file: str) -> tuple[int, list[str] | None]:
    """Return the id of a user or a group, and its row. A number needs none."""
    for row in rows:
        if name == row[2 if name.isdecimal() else 0]:
            return int(row[2]), row
    if not name.isdecimal():
        raise BadImage(f"its USER names {name!r}, which is not in its /etc/{file}")
    return int(name), None


def _signal_number(text: str) -> int:
    name = text.upper().removeprefix("SIG")
    if match := re.fullmatch(r"(RTMIN|RTMAX)([+-]\d+)?", name):
        number = _REAL_TIME_SIGNALS[match[1]] + int(match[2] or 0)
    else:
        number = int(name if name.isdecimal() else signal.Signals.__members__.get(f"SIG{name}", 0))
    if not 0 < number <= _REAL_TIME_SIGNALS["RTMAX"]:
        raise BadImage(f"its STOPSIGNAL {text!r} is no signal")
    return number
