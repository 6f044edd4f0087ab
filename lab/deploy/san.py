"""Command-line options for a lab's SAN and for the agents that use it."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from lab.common.errors import StartFailed
from lab.net.fabric.layout import Layout
from lab.process.home import SanRecord
from lab.topology.san import SAN
from lab.topology.topology import Topology

IQN_PREFIX = "iqn.2026-01.hvlab"
"""The IQN prefix of all targets and initiators: a month and the reversed domain name."""


def target_name(topology: Topology) -> str:
    return f"{IQN_PREFIX}:{topology.name.lower()}.{SAN}"


def initiator_name(topology: Topology, node: str) -> str:
    return f"{IQN_PREFIX}:{topology.name.lower()}.{node}"


def named_as(topology: Topology, san: SanRecord) -> Topology:
    """Return the topology under the name that it had when this SAN first ran.

    The ids of the LUNs derive from that name, so a lab's copy under another name must keep it.
    """
    name = san.target.removeprefix(f"{IQN_PREFIX}:").removesuffix(f".{SAN}")
    return topology.model_copy(update={"name": name})


def lun_ids(topology: Topology) -> dict[str, str]:
    """Return the ids that the SAN assigns to its LUNs, by name.

    They derive from the names alone.
    """
    from san.io.program import unit_id  # slow import that most starts do not need

    luns = topology.san.luns if topology.san is not None else ()
    return {lun.name: unit_id(target_name(topology), lun.name) for lun in luns}


def write_chap(topology: Topology, path: Path) -> tuple[str, ...]:
    """Write the CHAP credentials to `path` and return the option that names it; empty without
    CHAP.
    """
    if topology.san is None or topology.san.chap is None:
        return ()
    chap = topology.san.chap
    path.touch(mode=0o600)  # restrict access before writing the secret
    path.write_text(json.dumps({"name": chap.name, "secret": chap.secret}), encoding="utf-8")
    return ("--chap-file", str(path))


def san_options(
    topology: Topology, state_dir: Path, portals: Sequence[str], chap: Sequence[str]
) -> tuple[str, ...]:
    assert topology.san is not None
    return (
        *("--name", SAN, "--state-dir", str(state_dir), "--target", target_name(topology)),
        *(arg for portal in portals for arg in ("--portal", portal)),
        *(arg for lun in topology.san.luns for arg in ("--lun", f"{lun.name}={lun.size}")),
        *chap,
    )


def requested_portals(layout: Layout) -> tuple[str, ...]:
    addresses = map(layout.bind_address, layout.san.values())
    return tuple(f"{address}:{layout.ports.iscsi}" for address in addresses)


def check_portals(ready_line: dict[str, Any], wanted: Sequence[str]) -> tuple[str, ...]:
    """Return the portals in the SAN's ready line.

    Raise StartFailed if their addresses are wrong.
    """
    try:
        portals = tuple(map(str, ready_line["portals"]))
    except (KeyError, TypeError) as exc:
        raise StartFailed(f"the SAN's ready line lacks {exc}") from exc
    if [at.rpartition(":")[0] for at in portals] != [at.rpartition(":")[0] for at in wanted]:
        raise StartFailed(f"the SAN listens on {list(portals)}, not on {list(wanted)}")
    return portals


def agent_options(
    topology: Topology, layout: Layout, node: str, san: SanRecord | None, chap: Sequence[str]
) -> tuple[str, ...]:
    """Return the agent's options for the running SAN; empty if there is none."""
    if san is None:
        return ()
    return initiator_options(named_as(topology, san), layout, node, san.portals, chap)


def initiator_options(
    topology: Topology, layout: Layout, node: str, portals: Sequence[str], chap: Sequence[str]
) -> tuple[str, ...]:
    """Return the iSCSI options of `node`, with every portal on a network that it is attached to."""
    if topology.san is None:
        return ()
    ports = dict(at.rsplit(":", 1) for at in portals)
    paths = {}
    for net, address in layout.san.items():
        if net in layout.nodes[node]:
            bound = layout.bind_address(address)
            # SAS and Fibre Channel bypass the relay, and with it the network's limits and faults.
            paths[net] = f"{address if topology.san.needs_network else bound}:{ports[bound]}"
    return (
        *(arg for net, at in paths.items() for arg in ("--portal", f"{net}={at}")),
        *("--target", target_name(topology), "--initiator", initiator_name(topology, node)),
        *("--csv-port", str(layout.ports.csv)),
        *chap,
    )
