"""The fabric `compose`: an engine's own networks, between containers, for scenarios."""

import contextlib
import json
import shutil
from dataclasses import dataclass
from ipaddress import IPv4Network

from lab.containers.addressing import lay_out, own_subnets, refusal
from lab.containers.docker import check_engine, labelled, remove, said
from lab.containers.document import LAB
from lab.errors import LabError, TopologyError
from lab.fabric.layout import COMPOSE, Layout
from lab.home import Home
from lab.netns.entering import missing_rights
from lab.topology.topology import Topology


@dataclass(frozen=True, slots=True)
class Compose:
    """Lets docker give every program of a lab the addresses of the topology's subnets."""

    name: str = COMPOSE

    def remarks(self, topology: Topology) -> tuple[str, ...]:
        return ()

    def take(self, topology: Topology, home: Home) -> Layout:
        """Says who will be where, if nothing is in the way; compose makes the networks later."""
        if refused := refusal(topology):
            raise TopologyError(f"{topology.name} cannot be made of containers: {refused}")
        check_rights()
        check_engine()
        _check_free(topology)
        return lay_out(topology)

    def give_back(self, home: Home, lab: str) -> None:
        if shutil.which("docker") is not None:
            with contextlib.suppress(LabError):  # with its engine a lab is gone, too
                remove(f"{LAB}={home.folder(lab)}")

    def clear(self, home: Home) -> tuple[str, ...]:
        """Containers of this home whose lab has no folder, and engines whose makers are dead."""
        from lab.containers import engine  # loads all that starts labs

        lines = [
            f"{lab}: removed {remove(f'{LAB}={home.folder(lab)}')} containers, networks and volumes"
            " that were left"
            for lab in _labs_of(home)
            if not home.folder(lab).exists()
        ]
        if count := engine.clear():
            lines.append(f"container engines whose labs were killed: removed what {count} left")
        return tuple(lines)


def check_rights() -> None:
    """LabError if we may neither look into containers nor cut what is between them."""
    if missing := missing_rights():
        raise LabError(
            f"the fabric {COMPOSE} needs {' and '.join(missing)}, which root has: "
            "start it as root, or use --fabric loopback, which needs none"
        )


def _check_free(topology: Topology) -> None:
    """The engine would say the same, but not whose the addresses are."""
    wanted = [*(network.subnet for network in topology.networks.values()), *own_subnets(topology)]
    ids = said(["docker", "network", "ls", "--quiet"]).split()
    for network in json.loads(said(["docker", "network", "inspect", *ids])) if ids else ():
        for pool in network["IPAM"]["Config"] or ():
            taken = IPv4Network(pool["Subnet"]) if ":" not in pool["Subnet"] else None
            if taken is not None and any(taken.overlaps(subnet) for subnet in wanted):
                raise LabError(
                    f"docker's network {network['Name']} has {taken}, which {topology.name} needs: "
                    "end the lab that it belongs to, as with make compose-down"
                )


def _labs_of(home: Home) -> tuple[str, ...]:
    """The labs of this home that containers, networks or volumes name, whether they run or not."""
    if shutil.which("docker") is None:
        return ()
    folder, named = home.folder("x").parent, set[str]()
    with contextlib.suppress(LabError):  # no engine, no containers
        for kind in ("container", "network", "volume"):
            named.update(labelled(kind, LAB, form=f'{{{{.Label "{LAB}"}}}}'))
    return tuple(
        sorted(path[len(f"{folder}/") :] for path in named if path.startswith(f"{folder}/"))
    )
