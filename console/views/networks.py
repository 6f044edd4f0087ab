"""The list of networks, and one network with its connections."""

from collections.abc import Sequence

from cli.render import links
from console.live.faults import LinkChange
from console.model.cells import ICONS, MUTED, WARN, Cell, Value, link, named, state_cell
from console.model.panes import Facts, Note, Pane, Row, Section, Table
from console.model.state import ClusterState, Data
from console.model.targets import Target
from console.views.common import PENDING, by_name, empty_text, gone
from protocol.links import NO_LOCAL_LAB, Traffic
from protocol.units import exact_bit_rate

NETWORKS, MIGRATION_NETWORKS = "/networks", "/migration-networks"
NEEDS = (NETWORKS, MIGRATION_NETWORKS)
CLUSTER_USE = {0: "Disabled", 1: "Internal", 3: "Enabled"}


def _preference(state: ClusterState, name: str) -> Cell:
    if MIGRATION_NETWORKS not in state.details:
        return PENDING
    order = state.details[MIGRATION_NETWORKS]["effective"]
    if name not in order:
        return Cell("Not used", MUTED, order=len(order))
    place = order.index(name)
    return Cell(f"Fallback {place}" if place else "Preferred", order=place)


def _status(network: Data) -> Cell:
    """Point out a failed interface, with which the network itself stays Up."""
    failed = network.get("failed_interfaces")
    if failed and network["state"] == "Up":
        return Cell(f"Up, but failed on {', '.join(failed)}", WARN, icon=ICONS[WARN])
    return state_cell(network["state"])


def describe_address(address: str, subnet: str) -> str:
    """Explain an address outside of its subnet: the loopback fabric emulates that on 127/8."""
    if address.startswith("127.") and subnet and not subnet.startswith("127."):
        return f"{address} (loopback, emulating {subnet})"
    return address


def networks(state: ClusterState, target: Target) -> Pane:
    details = by_name(state, NETWORKS)

    def row(network: Data) -> Row:
        name = network["name"]
        carries_csv = details.get(name, {}).get("csv")
        cells = (
            named("network", name),
            _status(network),
            CLUSTER_USE[network["role"]] + (", CSV" if carries_csv else ""),
            network["subnet"],
            str(network["metric"]),
            _preference(state, name),
            links.describe_link(details[name]) if name in details else PENDING,
        )
        return Row(name, cells, Target("network", name))

    columns = ("Name", "Status", "Cluster Use", "Subnet", "Metric", "Live Migration", "Link")
    sections: list[Section] = [Table("Networks", columns, list(state.networks.values()), row)]
    if warning := state.details.get(MIGRATION_NETWORKS, {}).get("warning"):
        sections.append(Note(WARN, warning))
    return Pane("Networks", "The subnets that connect the nodes.", sections, NEEDS)


def _traffic_classes(details: Data, traffic: Traffic) -> list[Section]:
    def row(cells: dict[str, str]) -> Row:
        return Row(cells["class"], list(cells.values()))

    sections: list[Section] = []
    if rows := links.class_rows(details, traffic):
        sections.append(Table("Traffic classes", [key.title() for key in rows[0]], rows, row))
    sections += [Note(MUTED, f"Link fault: {fault}.") for fault in traffic.get("faults", ())]
    if traffic["reason"]:
        sections.append(Note(MUTED, links.describe_missing_counters(traffic)))
    return sections


def _link_in_force(details: Data, node: str, changes: Sequence[LinkChange]) -> Value:
    """Put the injected faults first. Of several limits of the whole link, the newest applies."""
    stated = links.describe_link(details, node)
    own = [each for each in changes if each.host == node and each.network == details["name"]]
    if not own:
        return stated
    effects = [change.effect for change in own if not change.rate_bytes_per_s]
    if limits := [change.rate_bytes_per_s for change in own if change.rate_bytes_per_s]:
        rate = min(limits[-1], links.stated_rate(details, node) or limits[-1])
        effects.insert(0, exact_bit_rate(rate))
    return Cell(f"{'; '.join(effects)} (without faults: {stated})", WARN, icon="bolt")


def network(
    state: ClusterState,
    target: Target,
    traffic: Traffic = NO_LOCAL_LAB,
    changes: Sequence[LinkChange] = (),
) -> Pane:
    name, row = target.name, state.networks.get(target.name)
    if row is None:
        return gone(state, target)
    details = by_name(state, NETWORKS).get(name)
    facts: list[tuple[str, Value]] = [
        ("Status", _status(row)),
        ("Cluster Use", CLUSTER_USE[row["role"]]),
        ("Subnet", row["subnet"]),
        ("Metric", str(row["metric"])),
        ("Live Migration", _preference(state, name)),
    ]
    if details:
        facts.append(("Carries CSV Traffic", "Yes" if details["csv"] else "No"))
        facts.append(("Link", links.describe_link(details)))
        facts += links.describe_wans(details)
        facts.append(("Traffic Classes", links.describe_classes(details)))

    def connection(interface: Data) -> Row:
        address = describe_address(interface["address"], row["subnet"])
        cells = (link("node", interface["node"]), state_cell(interface["state"]), address)
        settings = _link_in_force(details or {}, interface["node"], changes)
        return Row(interface["node"], (*cells, settings))

    connections = Table(
        "Network connections",
        ("Node", "Status", "Address", "Link"),
        details["interfaces"] if details else (),
        connection,
        empty_text(state, NETWORKS, "None."),
    )
    sections: list[Section] = [Facts(f"Summary of {name}", facts), connections]
    if details:
        sections += _traffic_classes(details, traffic)
    return Pane(name, "Cluster network", sections, NEEDS)
