"""`host.json`, which lists a host's programs, and the names of the other files in its folder."""

import itertools
import json
from dataclasses import asdict, dataclass
from pathlib import Path

from lab.common.errors import LabError
from protocol.io.text_file import read_text_file
from protocol.json_text import parse_json
from protocol.units import MIB

VERSION = 1
MANIFEST = "host.json"

FOLDER = Path("$FOLDER")
"""Stands for the host's folder in a command line, because it is not known until the start."""

CA, CERTIFICATE, KEY = "ca.pem", "cert.pem", "key.pem"
SECRET, CHAP = "cluster-secret", "chap.json"
TOKEN, READ_ONLY_TOKEN = "api-token", "api-token-read-only"
NODE_TOKEN = "node-token"
STATE, LOGS = "state", "logs"

ETCD_CLIENT_PORT = 2379
ETCD_PEER_PORT = 2380


@dataclass(frozen=True, slots=True)
class Program:
    name: str
    kind: str
    """agent, coordinator, san or etcd."""

    options: tuple[str, ...]
    listens: tuple[str, ...]
    """The TCP endpoints, as ADDR:PORT, on which the program listens once it has started."""

    @property
    def addresses(self) -> list[str]:
        endpoints = (*self.listens, *self.values("--listen", FOLDER))
        return list(dict.fromkeys(endpoint.rpartition(":")[0] for endpoint in endpoints))

    def options_in(self, folder: Path) -> list[str]:
        prefix = f"{FOLDER}/"
        return [
            str(folder / option.removeprefix(prefix)) if option.startswith(prefix) else option
            for option in self.options
        ]

    def values(self, option: str, folder: Path) -> list[str]:
        """Return each value that the command line gives for `option`."""
        words = self.options_in(folder)
        separate = [value for word, value in itertools.pairwise(words) if word == option]
        joined = [word.partition("=")[2] for word in words if word.startswith(f"{option}=")]
        return separate + joined

    def value(self, option: str, folder: Path) -> str:
        """Return the value of an option that every program of this kind has. Raises LabError."""
        if not (values := self.values(option, folder)):
            raise LabError(
                f"{folder / MANIFEST} has no {option} for {self.name}: copy the folder again"
            )
        return values[-1]

    def state_dir(self, folder: Path) -> Path:
        return Path(self.value("--data-dir" if self.kind == "etcd" else "--state-dir", folder))


@dataclass(frozen=True, slots=True)
class Manifest:
    cluster: str
    host: str
    programs: tuple[Program, ...]
    """In starting order."""

    api: tuple[str, ...] = ()
    """The coordinators' URLs. A folder from before 0.6.0 knows only that of its own coordinator."""

    def program(self, kind: str) -> Program | None:
        """A host runs at most one program of each kind."""
        return next((program for program in self.programs if program.kind == kind), None)

    def with_only_etcd(self) -> "Manifest":
        """Return the manifest of a host during a restore, when no coordinator runs."""
        member = self.program("etcd")
        if member is None:
            raise LabError(f"host {self.host} has no etcd member: leave it stopped")
        return Manifest(self.cluster, self.host, (member,))

    def to_json(self) -> str:
        return json.dumps({"version": VERSION, **asdict(self)}, indent=1) + "\n"


def read_manifest(folder: Path) -> Manifest:
    """Read the manifest of a host's folder. Raises LabError."""
    path, remedy = folder / MANIFEST, "copy this host's folder from those of hvlab hosts init"
    try:
        data = parse_json(read_text_file(path, MIB))
        if data["version"] != VERSION:
            raise LabError(
                f"{path} has version {data['version']!r}, but this hvlab reads version {VERSION}: "
                "install the same hvlab on every host"
            )
        programs = tuple(
            Program(
                str(program["name"]),
                str(program["kind"]),
                tuple(map(str, program["options"])),
                tuple(map(str, program["listens"])),
            )
            for program in data["programs"]
        )
        own_api = [
            f"https://{endpoint}"
            for program in programs
            if program.kind == "coordinator"
            for endpoint in program.listens
        ]
        api = tuple(map(str, data.get("api", own_api)))
        return Manifest(str(data["cluster"]), str(data["host"]), programs, api)
    except OSError as exc:
        raise LabError(f"cannot read {path} ({exc.strerror}): {remedy}") from exc
    except (ValueError, KeyError, TypeError) as exc:
        raise LabError(f"{path} is damaged: {remedy}") from exc
