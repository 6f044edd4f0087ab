"""Change a running lab's links for one run. Only this module uses the lab's link faults."""

import contextlib
import math
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from functools import partial

from cli.errors import CliError
from lab.bench.experiment.case import Case
from lab.bench.experiment.cluster_settings import ALL_NETWORKS
from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.host_load import require_local_agents
from lab.common.errors import LabError
from lab.faults.active import ActiveFaults
from lab.faults.network import LinkFault
from lab.faults.wires import faults
from lab.faults.wires.probe import select_probes
from lab.faults.wires.probing import Probe
from lab.net.fabric.layout import SUPERVISED
from lab.net.netns import records
from lab.process.home import LabRecord
from lab.process.interrupts import uninterrupted
from lab.topology.marked_yaml import did_you_mean
from protocol.links import NetworkLinks


@contextlib.asynccontextmanager
async def changed_links(
    lab: LabRecord,
    node: str,
    networks: Sequence[str],
    case: Case,
    *,
    spares_others: bool,
    others: Sequence[LinkFault] = (),
) -> AsyncIterator[None]:
    """Give the node's links the case's rate, delay and loss, in both directions.

    With `spares_others`, only migrations feel them, so that no heartbeat or disk of a user's lab
    suffers. Competing traffic needs the rate on the whole link, though. `others` are applied too.
    """
    if not case.changes_links and not others:
        yield
        return
    if not lab.nodes:
        raise Unsupported("changing a link needs a lab on this machine: omit --api")
    # A new fault would replace the user's own, or add to it and falsify the result.
    changed = {*networks, *(fault.network for fault in others)}
    if any(cut.network in changed for cut in records.cuts(lab.state_dir)):
        raise Unsupported(f"lab {lab.name!r} has link faults: end them with hvlab fault heal --all")
    kind = "migration" if spares_others else None
    changes = [fault for name in networks for fault in _faults(lab, node, name, case, kind)]
    active = ActiveFaults(lab)
    fault_id = await active.reserve("experiment", node, {})
    try:
        try:
            await active.apply(fault_id, [*others, *changes])
        except CliError:  # a failure of the API is no limit of this lab
            raise
        except LabError as error:
            raise Unsupported(str(error)) from error
        yield
    finally:
        with uninterrupted():
            await active.release(fault_id)
            await active.heal([fault_id])


def network_faults(
    lab: LabRecord, node: str, case: Case, links: Mapping[str, NetworkLinks]
) -> list[LinkFault]:
    """Return the faults that give a node of a running lab the case's `networks`."""
    for name in case.settings.networks:
        if name not in (ALL_NETWORKS, *links):
            raise Unsupported(f"the lab has no network {name!r}: {did_you_mean(name, links)}")
    changes = []
    for name, network in links.items():
        has = network.of_node(node)
        wanted = case.settings.link_of(name)
        rate = int(wanted.get("rate", has.rate_bytes_per_s))
        added_delay_s = wanted.get("delay", has.delay_s) - has.delay_s
        added_loss = wanted.get("loss", has.loss) - has.loss
        is_faster = (rate or math.inf) > (has.rate_bytes_per_s or math.inf)
        if is_faster or added_delay_s < 0 or added_loss < 0:
            raise Unsupported(
                f"the lab's network {name} ({has.describe()}) cannot be made better: choose a "
                "slower link, or another lab"
            )
        on_link = partial(LinkFault, lab, node, network=name)
        if rate != has.rate_bytes_per_s:
            changes.append(on_link(rate_bytes_per_s=rate))
        if added_delay_s:
            changes.append(on_link(delay_s=added_delay_s))
        if added_loss:
            changes.append(on_link(fraction=added_loss))
    return changes


def _faults(
    lab: LabRecord, node: str, network: str, case: Case, kind: str | None
) -> Iterator[LinkFault]:
    conditions = case.conditions
    on_link = partial(LinkFault, lab, node, network=network)
    if case.link_bytes_per_s:
        limited = None if conditions.competing_traffic else kind
        yield on_link(traffic_class=limited, rate_bytes_per_s=case.link_bytes_per_s)
    if conditions.link_delay:
        yield on_link(traffic_class=kind, delay_s=conditions.link_delay)
    if conditions.link_loss:
        yield on_link(traffic_class=kind, fraction=conditions.link_loss)


def client_path(lab: LabRecord, network: str, source: str, target: str) -> Probe:
    """Return the addresses and the port for traffic of the class `client` between two nodes."""
    require_local_agents(lab, (source, target), "competing traffic")
    kind = None if lab.fabric in (faults.NETNS, SUPERVISED) else "client"
    for path, _, probe in select_probes(lab, network, kind):
        if (path.sender, path.receiver) == (source, target):
            return probe
    raise Unsupported(f"{source} and {target} are not both on {network}: choose another network")
