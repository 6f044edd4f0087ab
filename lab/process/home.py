"""The labs' state on disk: one private folder for each, with what is needed to find and stop it.

```text
HOME/labs/NAME/lab.json        its processes, with the pid and start time of each
               topology.yaml   the topology that its programs run with
               applied.json    what its cluster has, while that lacks changes of the topology
               held-back       the changes that the last `up` has refused, if any
               resume.json     the VMs that were saved when it stopped, and resume with it
               logs/NAME.log   each process's output
               coordinator/    (or c1/, c2/, ...) and nodes/NODE/: the processes' state folders
               clocks/, witness/   clock rates and the quorum witness, if any
               etcd/NAME/      etcd data, if any
               san/            the SAN's LUNs and write log, if any
               relay.json      the relay's addresses, if any; relay.sock is its control socket
               vm-switch.json  the networks of Linux guests; vm-switch.sock has their consoles
               ssh-key         the key that Linux guests accept, once one has asked for it
               faults.json     the active faults; cuts.json has the rules in force on the links
               guest-requests.json   what faults and resets ask of Linux guests
               chap.json       the initiators' CHAP credentials, if any
               winrm-password  the password of the WinRM endpoints, if any; winrm/ has their files
               in-use/         a marker for each LUN, store, witness and node record that must exist
               provisioning    exists until the topology's cluster, disks and VMs have been created
HOME/netns/TAG.json            what the netns fabric has created and not yet removed
HOME/failed/NAME/              the logs of the last failed start
```
"""

import contextlib
import dataclasses
import errno
import fcntl
import json
import os
import shutil
import socket
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from lab.common.errors import (
    LabError,
    LabExists,
    LabOfOtherRelease,
    LabRunning,
    NoSuchLab,
    UnknownNode,
)
from lab.process.procfs import Process, boot_id, is_running
from protocol.advice import advise
from protocol.io.atomic_file import replace_file
from protocol.io.os_errors import in_words
from protocol.json_text import parse_json
from protocol.naming import resolve
from protocol.version import UNSTATED_RELEASE, VERSION

FORMAT = 1
RELAY_SOCKET = "relay.sock"
PROVISIONING = "provisioning"
FAULT_LIST = "faults.json"
RESUME_LIST = "resume.json"
TEMPORARY_COPY = "temporary-copy"
"""Marks a copy of a kept lab, which ends with the test run that has made it."""

WINRM_HOST, WINRM_USER = "127.0.0.1", "Administrator"
NEVER_STARTED = 2**62
"""A start time that no process has, and after which none has started."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProgramRecord:
    """A started process and the information needed to restart it."""

    name: str
    pid: int
    start_time: int
    addresses: dict[str, str]
    """The program's address on each network."""

    argv: tuple[str, ...]
    ready: dict[str, Any]
    """The contents of the program's ready line: ports and, for an agent, its dirty-page tracker."""

    namespace: str = ""
    """The program's network namespace; empty if the program shares its parent's namespace."""

    @property
    def process(self) -> Process:
        return Process(self.pid, self.start_time)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeRecord(ProgramRecord):
    """An agent."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CoordinatorRecord(ProgramRecord):
    """A coordinator. It restarts on the same ports."""

    control: tuple[str, ...]
    """The ADDR:PORT endpoints on which the coordinator accepts control links."""

    @property
    def api(self) -> str:
        """The URL of its HTTP API. Unlike the ready line, this is known during a restart too."""
        if not self.argv:  # it runs in a container
            return str(self.ready["api"])
        return f"http://{self.argv[self.argv.index('--api') + 1]}"


@dataclass(frozen=True, slots=True, kw_only=True)
class StoreRecord(ProgramRecord):
    """A member of the lab's etcd."""

    @property
    def url(self) -> str:
        return str(self.ready["url"])


@dataclass(frozen=True, slots=True, kw_only=True)
class SanRecord(ProgramRecord):
    """The lab's SAN. It restarts on the same ports."""

    portals: tuple[str, ...]
    """The ADDR:PORT of each iSCSI portal."""

    target: str
    """The iSCSI target name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RelayRecord(ProgramRecord):
    """The relay, which carries shaped or faultable networks and proxies the VMs' clients."""

    networks: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class EndpointRecord(ProgramRecord):
    """A node's WinRM endpoint. It is killed, paused and restarted with the node."""

    node: str
    port: int

    @property
    def url(self) -> str:
        return f"http://{WINRM_HOST}:{self.port}/wsman"

    @property
    def https_url(self) -> str:
        return f"https://{WINRM_HOST}:{self.port}/wsman"


Program = TypeVar("Program", NodeRecord, CoordinatorRecord, StoreRecord, SanRecord, RelayRecord)


@dataclass(frozen=True, slots=True, kw_only=True)
class LabRecord:
    """A started lab. Stored in lab.json, where later commands find it."""

    name: str
    fabric: str
    api: str
    """The URL of the HTTP API; empty while the lab is starting."""

    state_dir: Path
    boot_id: str
    nodes: tuple[NodeRecord, ...]
    coordinators: tuple[CoordinatorRecord, ...]
    stores: tuple[StoreRecord, ...] = ()
    """The etcd members, if the coordinators share an etcd."""

    sans: tuple[SanRecord, ...] = ()
    """The SAN, if any."""

    relays: tuple[RelayRecord, ...] = ()
    """The relay, if any."""

    endpoints: tuple[EndpointRecord, ...] = ()
    """The nodes' WinRM endpoints, if any."""

    release: str | None = VERSION
    """The release that has started the lab. Those up to 0.9.0 recorded none."""

    @property
    def topology_path(self) -> Path:
        return self.state_dir / "topology.yaml"

    @property
    def programs(self) -> tuple[ProgramRecord, ...]:
        # In shutdown order. The SAN comes late, or exiting processes would wait for missing disks.
        # The relay comes last, because any traffic may pass through it.
        machines = (*self.nodes, *self.endpoints)
        return (*machines, *self.coordinators, *self.stores, *self.sans, *self.relays)

    @property
    def processes(self) -> tuple[Process, ...]:
        return tuple(program.process for program in self.programs)

    def exited(self) -> tuple[ProgramRecord, ...]:
        """Return the programs that are not running."""
        if self.boot_id != boot_id():
            return self.programs
        return tuple(program for program in self.programs if not is_running(program.process))

    def without_processes(self) -> "LabRecord":
        """Return a copy whose pids match no process. After a reboot, others have those pids."""

        def void(programs: Sequence[Any]) -> tuple[Any, ...]:
            return tuple(
                dataclasses.replace(program, start_time=NEVER_STARTED) for program in programs
            )

        return dataclasses.replace(
            self,
            nodes=void(self.nodes),
            coordinators=void(self.coordinators),
            stores=void(self.stores),
            sans=void(self.sans),
            relays=void(self.relays),
            endpoints=void(self.endpoints),
        )

    def with_process(self, name: str, process: Process) -> "LabRecord":
        """Return a copy in which a program of a container has this process."""

        def updated(programs: Sequence[Any]) -> tuple[Any, ...]:
            return tuple(
                dataclasses.replace(program, pid=process.pid, start_time=process.start_time)
                if program.name == name
                else program
                for program in programs
            )

        return dataclasses.replace(
            self,
            nodes=updated(self.nodes),
            coordinators=updated(self.coordinators),
            stores=updated(self.stores),
            sans=updated(self.sans),
        )

    def witness_path(self, name: str) -> Path:
        """Return the folder that serves as witness `name`, outside the nodes' folders."""
        return witness_path(self.state_dir, name)

    def node(self, name: str) -> NodeRecord:
        return self._find(name, "node", self.nodes)

    def endpoints_of(self, node: str) -> tuple[EndpointRecord, ...]:
        """Return the node's WinRM endpoint, or none."""
        return tuple(endpoint for endpoint in self.endpoints if endpoint.node == node)

    @property
    def winrm_password_path(self) -> Path:
        return self.state_dir / "winrm-password"

    @property
    def winrm_ca_path(self) -> Path:
        return self.state_dir / "winrm" / "ca.pem"

    def power_busy_path(self, node: str) -> Path:
        """Locked while `hvlab power` works on a node. Probing it makes no operation fail."""
        return self.state_dir / f"power-{node}.busy"

    def pending_replies_path(self, node: str) -> Path:
        """Return the folder with a file for each WinRM command that the node has yet to answer."""
        return self.state_dir / "winrm" / f"{node}.pending"

    def coordinator(self, name: str) -> CoordinatorRecord:
        return self._find(name, "coordinator", self.coordinators)

    def store(self, name: str) -> StoreRecord:
        return self._find(name, "etcd member", self.stores)

    @property
    def san(self) -> SanRecord:
        if not self.sans:
            raise UnknownNode(f"lab {self.name!r} has no SAN: its topology does not define one")
        return self.sans[0]

    @property
    def relay_socket(self) -> Path:
        """The relay's control socket, for queries and link faults."""
        return self.state_dir / RELAY_SOCKET

    @property
    def write_log_dir(self) -> Path:
        return self.san_dir / "evidence"

    @property
    def san_dir(self) -> Path:
        """The SAN's state folder."""
        return self.state_dir / "san"

    def _find(self, name: str, kind: str, programs: Sequence[Program]) -> Program:
        for program in programs:
            if program.name == name:
                return program
        known = ", ".join(program.name for program in programs)
        raise UnknownNode(f"lab {self.name!r} has no {kind} {name!r}: it has {known}")

    def log_path(self, name: str) -> Path:
        """Return the log file of process `name`."""
        return self.state_dir / "logs" / f"{name}.log"

    def is_running(self) -> bool:
        """Return whether any of the lab's processes is still running.

        If not, the lab is stopped.
        """
        return self.boot_id == boot_id() and any(is_running(process) for process in self.processes)

    def check_release(self) -> None:
        """Raise `LabOfOtherRelease` if the lab runs, and another release has started it."""
        if self.release != VERSION and self.is_running():
            raise LabOfOtherRelease(
                f"lab {self.name!r} runs hvlab {self.release or UNSTATED_RELEASE}, but this is "
                f"hvlab {VERSION}: stop it with {advise('down --keep --name', self.name)}, and "
                f"start it with {advise('up --name', self.name)}"
            )

    def public(self) -> dict[str, Any]:
        """Return the output of `hvlab up --json`."""
        return {
            "lab": self.name,
            "fabric": self.fabric,
            "api": self.api,
            "console": None,
            "state_dir": str(self.state_dir),
            "nodes": [
                {"name": node.name, "pid": node.pid, "addresses": node.addresses}
                for node in self.nodes
            ],
            "coordinators": [
                {
                    "name": coordinator.name,
                    "pid": coordinator.pid,
                    "api": coordinator.ready.get("api"),
                }
                for coordinator in self.coordinators
            ],
            **(
                {"stores": [{"name": s.name, "pid": s.pid, "url": s.url} for s in self.stores]}
                if self.stores
                else {}
            ),
            **({"san": _public_san(self.san)} if self.sans else {}),
            **({"relay": _public_relay(self.relays[0])} if self.relays else {}),
            **({"winrm": _public_winrm(self)} if self.endpoints else {}),
        }


def _public_san(san: SanRecord) -> dict[str, Any]:
    return {
        "name": san.name,
        "pid": san.pid,
        "addresses": san.addresses,
        "portals": list(san.portals),
        "target": san.target,
    }


def _public_relay(relay: RelayRecord) -> dict[str, Any]:
    return {"name": relay.name, "pid": relay.pid, "networks": list(relay.networks)}


def _public_winrm(lab: LabRecord) -> dict[str, Any]:
    return {
        "user": WINRM_USER,
        "password_file": str(lab.winrm_password_path),
        "ca_file": str(lab.winrm_ca_path),
        "endpoints": [
            {
                "node": endpoint.node,
                "pid": endpoint.pid,
                "host": WINRM_HOST,
                "port": endpoint.port,
                "url": endpoint.url,
                "https_url": endpoint.https_url,
            }
            for endpoint in lab.endpoints
        ],
    }


def witness_path(state_dir: Path, name: str) -> Path:
    return state_dir / "witness" / name


def unused_name(path: Path) -> Path:
    """Return NAME.replaced, with the suffix repeated if that is taken."""
    while path.exists():
        path = path.with_name(f"{path.name}.replaced")
    return path


def write_record(record: LabRecord) -> None:
    """Replace lab.json atomically."""
    data = {"format": FORMAT, **dataclasses.asdict(record), "state_dir": str(record.state_dir)}
    replace_file(record.state_dir / "lab.json", json.dumps(data, indent=1))


def update_record(record: LabRecord, change: Callable[[LabRecord], LabRecord]) -> LabRecord:
    """Apply `change` to the current lab.json under a lock, and return the result."""
    with locked(record.state_dir / "lab.lock"):
        changed = change(find_record(record.state_dir) or record)
        write_record(changed)
        return changed


def read_record(folder: Path) -> LabRecord | None:
    """Read a lab's record. Return None if there is none; raise LabError if it is unreadable."""
    path = folder / "lab.json"
    try:
        data = parse_json(path.read_text(encoding="utf-8"))
        if data.pop("format") != FORMAT:
            raise ValueError("unsupported format version")
        nodes = tuple(NodeRecord(**_tuples(node)) for node in data.pop("nodes"))
        coordinators = tuple(CoordinatorRecord(**_tuples(c)) for c in data.pop("coordinators"))
        stores = tuple(StoreRecord(**_tuples(store)) for store in data.pop("stores", ()))
        sans = tuple(SanRecord(**_tuples(san)) for san in data.pop("sans", ()))
        relays = tuple(RelayRecord(**_tuples(relay)) for relay in data.pop("relays", ()))
        endpoints = tuple(EndpointRecord(**_tuples(fields)) for fields in data.pop("endpoints", ()))
        state_dir = Path(data.pop("state_dir"))
        return LabRecord(
            state_dir=state_dir,
            nodes=nodes,
            coordinators=coordinators,
            stores=stores,
            sans=sans,
            relays=relays,
            endpoints=endpoints,
            release=data.pop("release", None),
            **data,
        )
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as exc:
        raise LabError(
            f"cannot read {path} ({in_words(exc)}): stop the lab's processes manually, then "
            f"remove that file and run {advise('up --name', folder.name)}, which keeps its VMs "
            "and disks"
        ) from exc


def find_record(folder: Path) -> LabRecord | None:
    """Like `read_record`, but also correct for a folder that was moved or copied.

    A command on a copy must reach neither the original's folder nor its processes.
    """
    record = read_record(folder)
    if record is None:
        return None
    with contextlib.suppress(OSError):
        if record.state_dir.samefile(folder):
            return record
        record = record.without_processes()  # the original still exists, and owns them
    return dataclasses.replace(record, name=folder.name, state_dir=folder)


def _tuples(data: dict[str, Any]) -> dict[str, Any]:
    return {key: tuple(value) if isinstance(value, list) else value for key, value in data.items()}


@contextlib.contextmanager
def locked(path: Path, *, wait: bool = True) -> Iterator[bool]:
    """Hold the lock file `path`. With `wait=False`, yields False if another process holds it."""
    with path.open("a", encoding="utf-8") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
        except BlockingIOError:
            yield False
            return
        yield True


def already_running(name: str) -> LabRunning:
    return LabRunning(
        f"lab {name!r} is already running: stop it with {advise('down --keep --name', name)}, "
        "which keeps its VMs and disks, or choose another --name"
    )


class Home:
    """The folder that holds all of one user's labs."""

    def __init__(self, root: Path, *, logs_in: "Home | None" = None) -> None:
        """`logs_in` is another home, which keeps the logs of this one's failed starts."""
        self.root = root.absolute()
        self._failed: Path = (logs_in or self).root / "failed"
        self._while_starting: dict[str, contextlib.ExitStack] = {}

    @classmethod
    def from_env(cls, env: Mapping[str, str]) -> "Home":
        """Use $HVLAB_HOME, or else `hvlab` in the user's XDG state folder."""
        if given := env.get("HVLAB_HOME"):
            return cls(Path(given).expanduser())
        # The XDG specification says to ignore a relative path.
        state = Path(env.get("XDG_STATE_HOME", ""))
        return cls((state if state.is_absolute() else Path.home() / ".local/state") / "hvlab")

    @classmethod
    def temporary(cls, root: Path) -> "Home":
        """Return a home that will be deleted, and so leaves its failed logs in the user's."""
        try:
            return cls(root, logs_in=cls.from_env(os.environ))
        except RuntimeError:  # the user has no home folder
            return cls(root)

    @classmethod
    def containing(cls, record: LabRecord) -> "Home":
        """Return the home that contains this lab."""
        return cls(record.state_dir.parent.parent)

    def folder(self, name: str) -> Path:
        """Return the folder of the lab, whichever way its name is capitalised."""
        labs = self.root / "labs"
        existing = [child.name for child in labs.iterdir()] if labs.is_dir() else []
        return labs / resolve(name, existing)

    def labs(self) -> tuple[LabRecord, ...]:
        """Return every lab with a readable record, running or stopped, sorted by name."""
        records = []
        folder = self.root / "labs"
        for child in sorted(folder.iterdir()) if folder.is_dir() else ():
            with contextlib.suppress(LabError):
                if record := find_record(child):
                    records.append(record)
        return tuple(records)

    def running(self) -> tuple[LabRecord, ...]:
        return tuple(record for record in self.labs() if record.is_running())

    def lab(self, name: str | None = None, *, may_be_stopped: bool = False) -> LabRecord:
        """Return the named lab, or the only running one. Raises NoSuchLab otherwise.

        With `may_be_stopped`, the default while no lab runs is the only stopped one.
        """
        running = self.running()
        if name is not None:
            record = find_record(self.folder(name)) if "/" not in name else None
            if record is not None:
                return record
        elif len(running) == 1:
            return running[0]
        elif may_be_stopped and not running and (labs := self.labs()):
            if len(labs) == 1:
                return labs[0]
            names = ", ".join(record.name for record in labs)
            raise NoSuchLab(f"several labs are stopped; choose one with --name: {names}")
        known = ", ".join(record.name for record in running)
        if name is None and known:
            raise NoSuchLab(f"several labs are running; choose one with --name: {known}")
        if not known and (stopped := ", ".join(record.name for record in self.labs())):
            problem = f"there is no lab {name!r}" if name is not None else "no lab is running"
            raise NoSuchLab(
                f"{problem}: resume one with hvlab up --name LAB, or delete its VMs and disks "
                f"with hvlab down --name LAB (stopped: {stopped})"
            )
        problem = f"there is no lab {name!r}" if name is not None else "no lab is running"
        remedy = f"running: {known}" if known else "start one with hvlab up sample"
        raise NoSuchLab(f"{problem}: {remedy}")

    def has_data(self, name: str) -> bool:
        """Return whether the lab's folder holds more than a start leaves before it has begun."""
        return any(path.name not in ("logs", PROVISIONING) for path in self.folder(name).glob("*"))

    @contextlib.contextmanager
    def reserved(self, name: str) -> Iterator[Path]:
        """Keep other commands from starting lab `name`, and yield the path of its folder."""
        folder = self.folder(name)
        for directory in (self.root, folder.parent, self.root / "locks"):
            self.make_private_dir(directory)
        with contextlib.ExitStack() as stack:
            with self.lock():
                if not stack.enter_context(locked(self.start_lock(name), wait=False)):
                    raise LabRunning(
                        f"lab {name!r} is being started by another command: wait for it to finish"
                    )
            self._while_starting[name] = stack
            stack.callback(self._while_starting.pop, name)
            yield folder

    def claim_on_machine(self, name: str, resource: str) -> bool:
        """Keep the labs of all homes from `resource` while lab `name` is `reserved`.

        Return False if another has claimed it. A claim is an abstract socket, so it ends with the
        process.
        """
        with contextlib.ExitStack() as attempt:
            claim = attempt.enter_context(socket.socket(socket.AF_UNIX))
            try:
                claim.bind(f"\0hvlab/{resource}")
            except OSError as error:
                return error.errno != errno.EADDRINUSE
            if name in self._while_starting:
                self._while_starting[name].push(attempt.pop_all())
        return True

    @contextlib.contextmanager
    def starting(self, name: str) -> Iterator[Path]:
        """Reserve `name` and yield an empty folder for a new lab. Refuses if the lab exists.

        A failed start leaves only its logs.
        """
        with self.reserved(name) as folder:
            record = find_record(folder)
            if record is not None and record.is_running():
                raise already_running(name)
            if self.has_data(name):
                raise LabExists(
                    f"a stopped lab {name!r} exists: resume it with {advise('up --name', name)}, "
                    f"or delete its VMs and disks with {advise('down --name', name)}"
                )
            self.remove(name)
            self.make_private_dir(folder)
            self.make_private_dir(folder / "logs")
            try:
                yield folder
            except BaseException:
                self.save_logs(name, folder / "logs")
                self.remove(name)
                raise

    @contextlib.contextmanager
    def lock(self) -> Iterator[None]:
        """Hold the lock that serialises the allocation of lab names and addresses."""
        with locked(self.root / "home.lock"):
            yield

    def is_starting(self, name: str) -> bool:
        """Return whether a command is starting this lab. Call it while holding `lock`."""
        with locked(self.start_lock(name), wait=False) as free:
            return not free

    def start_lock(self, name: str) -> Path:
        return self.root / "locks" / f"{name.lower()}.lock"

    def remove(self, name: str) -> None:
        """Remove a lab's folder. Its processes must have exited."""
        shutil.rmtree(self.folder(name), ignore_errors=True)

    def failed_logs(self, name: str) -> Path:
        return self._failed / name

    def save_logs(self, name: str, logs: Path) -> None:
        """Move a folder to `failed_logs`. An error here must not hide that of the lab."""
        if not logs.is_dir():
            return
        saved = self.failed_logs(name)
        shutil.rmtree(saved, ignore_errors=True)
        with contextlib.suppress(OSError, LabError):
            self.make_private_dir(self._failed.parent)
            self.make_private_dir(self._failed)
            shutil.move(logs, saved)

    def make_private_dir(self, folder: Path) -> None:
        """Create a folder that only this user can read. Raises LabError on failure."""
        try:
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as exc:
            raise LabError(
                f"cannot create {folder} ({exc.strerror}): set HVLAB_HOME to a writable folder"
            ) from exc
