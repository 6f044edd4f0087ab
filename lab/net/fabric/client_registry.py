"""The named clients that run in a lab.

Each has a file in `clients/` of the lab's folder, which its process keeps locked. So a client ends
with that process, however that ends, and also for a reader in another container.
"""

import contextlib
import fcntl
import hashlib
import json
import os
import secrets
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from lab.common.errors import LabError
from lab.net.fabric.cuts import Cut, VmCut
from lab.process.home import locked
from lab.process.namespaces import kill_all_in, namespace_of, namespaces_with_interface
from protocol.advice import advise
from protocol.client.named_clients import ClientEntry
from protocol.io.atomic_file import SHARED_MODE, replace_file
from protocol.naming import same_name

FOLDER = "clients"
IDENTITY_PREFIX = "client:"


@dataclass(frozen=True, slots=True, kw_only=True)
class RunningClient:
    name: str
    address: str
    identity: str
    """Tells it from an earlier client with its name or its address."""

    entry: ClientEntry

    @staticmethod
    def from_dict(row: Mapping[str, Any]) -> "RunningClient":
        return RunningClient(**{**row, "entry": ClientEntry(**row["entry"])})


def running_clients(lab_folder: Path) -> list[RunningClient]:
    clients = []
    for path in sorted((lab_folder / FOLDER).glob("*.json")):
        with contextlib.suppress(FileNotFoundError), path.open(encoding="utf-8") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                clients.append(RunningClient.from_dict(json.load(file)))
    return clients


def find_client(lab_folder: Path, name: str) -> RunningClient | None:
    return next((each for each in running_clients(lab_folder) if same_name(each.name, name)), None)


def namespace_mark(lab_folder: Path) -> str:
    """Return the name of an interface that only the namespaces of this lab's clients have.

    A namespace's number would not do, because the kernel gives it to the next one.
    """
    return "wire-" + hashlib.sha256(os.fsencode(lab_folder.resolve())).hexdigest()[:10]


def kill_orphaned_programs(lab_folder: Path) -> None:
    """Kill the programs that are left in the namespaces of clients without a holder."""
    if not (lab_folder / FOLDER).is_dir():
        return
    # A holder registers before it marks its namespace, so the marks are read first.
    with namespaces_with_interface(namespace_mark(lab_folder)) as marked:
        held = set()
        for client in running_clients(lab_folder):
            if client.entry.pid:
                with contextlib.suppress(OSError):  # it has just ended
                    held.add(namespace_of(client.entry.pid))
        kill_all_in(marked - held)


def cuts_of_ended_clients(lab_folder: Path, cuts: Iterable[Cut]) -> set[Cut]:
    """Return those that name a client which no longer runs. They have ended with it."""
    clients_by_cut: dict[Cut, set[str]] = {
        cut: {each for each in (cut.identity, cut.peer_identity) if is_client(each)}
        for cut in cuts
        if isinstance(cut, VmCut)
    }
    if not any(clients_by_cut.values()):
        return set()
    running = {client.identity for client in running_clients(lab_folder)}
    return {cut for cut, clients in clients_by_cut.items() if not clients <= running}


def is_client(identity: str) -> bool:
    """That of a VM has a slash."""
    return identity.startswith(IDENTITY_PREFIX) and "/" not in identity


@contextlib.contextmanager
def register(
    lab_folder: Path, name: str, pool: Sequence[str], entry: ClientEntry
) -> Iterator[RunningClient]:
    """List a client, with the first free address of `pool`. Raises LabError."""
    folder = lab_folder / FOLDER
    folder.mkdir(mode=0o700, exist_ok=True)
    with contextlib.ExitStack() as registered:
        with locked(folder / "lock"):
            others = running_clients(lab_folder)
            client = RunningClient(
                name=name,
                address=_choose_address(name, pool, others),
                identity=IDENTITY_PREFIX + secrets.token_hex(8),
                entry=entry,
            )
            path = _path(folder, client)
            for ended in set(folder.glob("*.json")) - {_path(folder, other) for other in others}:
                ended.unlink(missing_ok=True)
            replace_file(path, json.dumps(asdict(client)), mode=SHARED_MODE, is_durable=False)
            registered.enter_context(locked(path))
            registered.callback(path.unlink, missing_ok=True)
        yield client


def _path(folder: Path, client: RunningClient) -> Path:
    return folder / f"{client.identity.removeprefix(IDENTITY_PREFIX)}.json"


def _choose_address(name: str, pool: Sequence[str], others: Sequence[RunningClient]) -> str:
    if any(same_name(other.name, name) for other in others):
        raise name_in_use(name)
    taken = {other.address for other in others}
    for address in pool:
        if address not in taken:
            return address
    raise LabError(
        f"the network has addresses for {len(pool)} clients, and all are in use: end a client, or "
        "run several programs as one"
    )


def name_in_use(name: str) -> LabError:
    return LabError(
        f"a client named {name} runs already: choose another name, or run a further program as "
        f"that client with {advise('client', name)} -- PROGRAM"
    )
