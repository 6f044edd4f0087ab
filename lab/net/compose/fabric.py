"""Checks that a topology can run in containers, and removes what temporary labs leave behind."""

import contextlib
import shutil
from dataclasses import dataclass

from lab.common.errors import LabError, LabRunning
from lab.net.compose import engine
from lab.net.compose.addressing import build_layout
from lab.net.compose.docker import LAB_LABEL, list_labelled, remove
from lab.net.fabric.layout import COMPOSE, Layout
from lab.process.home import Home
from lab.process.procfs import machine_memory_bytes
from lab.topology.checks import check_machine
from lab.topology.topology import Topology
from lab.topology.unemulated import require_emulated
from protocol.units import plural


@dataclass(frozen=True, slots=True)
class ComposeFabric:
    """Temporary labs as a fabric. Only `lab.containers.remote` can start them."""

    name: str = COMPOSE

    def allocate(self, topology: Topology, home: Home) -> Layout:
        """Check the preconditions and return the layout. Compose creates the networks later."""
        require_emulated(topology, COMPOSE)
        if refusal := check_machine(topology, machine_memory_bytes()):
            raise LabError(refusal)
        return build_layout(topology)

    def release(self, home: Home, lab: str) -> None:
        if shutil.which("docker") is not None:
            with contextlib.suppress(LabError):  # if the engine is gone, so is the lab
                remove(f"{LAB_LABEL}={home.folder(lab)}")

    def clear(self, home: Home) -> tuple[str, ...]:
        """Remove the labs and private engines of commands that were killed."""
        lines = []
        for lab in _labelled_labs(home):
            with contextlib.suppress(LabRunning), home.reserved(lab) as folder:
                count = remove(f"{LAB_LABEL}={folder}")
                lines.append(
                    f"{lab}: removed leftover containers, networks and volumes ({count} in total)"
                )
                if not home.has_data(lab):
                    home.remove(lab)
        if count := engine.clear():
            lines.append(f"removed the state of {plural(count, 'orphaned container engine')}")
        return tuple(lines)


def _labelled_labs(home: Home) -> tuple[str, ...]:
    """Return this home's labs, running or not, that have containers, networks or volumes."""
    if shutil.which("docker") is None:
        return ()
    folder, named = home.folder("x").parent, set[str]()
    with contextlib.suppress(LabError):  # no engine, no containers
        for kind in ("container", "network", "volume"):
            named.update(list_labelled(kind, LAB_LABEL, form=f'{{{{.Label "{LAB_LABEL}"}}}}'))
    return tuple(
        sorted(path[len(f"{folder}/") :] for path in named if path.startswith(f"{folder}/"))
    )
