"""Keep a start from taking a missing LUN, store, witness or node record for a new one.

Programs create what they do not find. So each part that has existed gets an empty marker in
`in-use/`, outside the programs' state folders. Deleting a marker lets that part begin again.
"""

import contextlib
import itertools
import math
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from lab.common.errors import StartFailed
from lab.common.polling import Poll
from lab.process.home import PROVISIONING, witness_path

if TYPE_CHECKING:
    from lab.topology.topology import Topology

MARKERS = "in-use"
STORE = "coordinator.sqlite"
NODE_RECORD = "node.msgpack"
WITNESS = "witness"
POLL_INTERVAL_S = 1.0

Parts = Mapping[str, Path]
"""The file or folder of each part, by the name of its marker."""


def parts_of_program(argv: Sequence[str]) -> Parts:
    """Return the parts of a SAN, an agent or a coordinator with this command line."""
    options = dict(itertools.pairwise(argv))
    if "--state-dir" not in options or "--etcd" in options:
        return {}
    state_dir = Path(options["--state-dir"])
    if "--node" in options:
        return {f"node-{options['--node']}": state_dir / NODE_RECORD}
    luns = [value.split("=")[0] for option, value in itertools.pairwise(argv) if option == "--lun"]
    return _lun_parts(state_dir, luns) or {"store": state_dir / STORE}


def _lun_parts(state_dir: Path, names: Sequence[str]) -> dict[str, Path]:
    return {f"lun-{name}": state_dir / "luns" / f"{name}.img" for name in names}


def parts_of_lab(folder: Path, topology: "Topology") -> dict[str, Path]:
    """Return the parts that a lab of processes has once its cluster is formed."""
    # Deferred: the topology's models are slow to import, and a restart does without them.
    from lab.topology.checks import ETCD_MEMBERS
    from lab.topology.san import SAN, witness_lun

    luns = [lun.name for lun in topology.san.luns] if topology.san else []
    parts = _lun_parts(folder / SAN, luns)
    if topology.store == "etcd":
        parts |= {f"store-{name}": folder / "etcd" / name / "member" for name in ETCD_MEMBERS}
    else:
        parts["store"] = folder / next(iter(topology.all_coordinators)) / STORE
    if topology.quorum.witness is not None and witness_lun(topology) is None:
        parts[WITNESS] = witness_path(folder, topology.quorum.witness.name)
    for node in topology.nodes:
        record = folder / "nodes" / node / NODE_RECORD
        if node in topology.members or record.exists() or _is_marked(folder, f"node-{node}"):
            parts[f"node-{node}"] = record
    return parts


def mark_earlier_lab(folder: Path, parts: Parts) -> None:
    """Mark all parts of a lab of processes that a release without markers has formed."""
    if not (folder / MARKERS).exists() and not (folder / PROVISIONING).exists():
        _mark(folder, list(parts))


def require_parts(folder: Path, parts: Parts, remove_command: str = "rm") -> None:
    """Raise StartFailed if a part that has been in use is missing."""
    missing = [name for name in parts if _is_marked(folder, name) and not parts[name].exists()]
    if missing:
        files = ", ".join(str(parts[name]) for name in missing)
        markers = shlex.join(str(folder / MARKERS / name) for name in missing)
        raise StartFailed(
            f"data that has been in use is missing: {files}. Mount it or put it back, and start "
            f"again. To give it up and begin with it empty, first run: {remove_command} {markers}"
        )


def mark_existing(folder: Path, parts: Parts) -> bool:
    """Mark the parts that exist, and return whether all do."""
    existing = [name for name, path in parts.items() if path.exists()]
    _mark(folder, existing)
    return len(existing) == len(parts)


async def mark_eventually(folder: Path, parts: Parts) -> None:
    """Mark each part once it exists. A node may have no record until it is in a cluster."""
    async for _ in Poll(math.inf, POLL_INTERVAL_S):
        with contextlib.suppress(OSError):  # a full disk must not end the supervisor
            if mark_existing(folder, parts):
                return


def give_up(folder: Path, parts: Parts) -> None:
    """Let the next start create these parts if they are missing."""
    for name in parts:
        (folder / MARKERS / name).unlink(missing_ok=True)


def _is_marked(folder: Path, name: str) -> bool:
    return (folder / MARKERS / name).exists()


def _mark(folder: Path, names: Sequence[str]) -> None:
    (folder / MARKERS).mkdir(mode=0o700, exist_ok=True)
    for name in names:
        (folder / MARKERS / name).touch()
