"""Which of a node's network adapters have no link.

A lab's cuts drop packets and leave the machine's interfaces up. So the lab also lists the networks
whose cable it has pulled, in a file in the node's state folder.
"""

from collections.abc import Collection
from pathlib import Path

from protocol.io.atomic_file import SHARED_MODE, replace_file
from protocol.names import NetworkName

FILE_NAME = "no-carrier"


def read_no_carrier(state_folder: Path) -> tuple[NetworkName, ...]:
    try:
        text = (state_folder / FILE_NAME).read_text(encoding="utf-8", errors="replace")
    except OSError:
        return ()
    return tuple(NetworkName(line) for line in text.splitlines())


def write_no_carrier(state_folder: Path, networks: Collection[str]) -> None:
    path = state_folder / FILE_NAME
    if not networks:
        path.unlink(missing_ok=True)
        return
    replace_file(path, "\n".join(sorted(networks)), mode=SHARED_MODE, is_durable=False)
