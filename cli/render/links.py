"""A network's links and traffic classes as text, for `hvlab network` and the console."""

from collections.abc import Mapping
from typing import Any

from protocol.links import ClassSettings, NetworkLinks, Traffic
from protocol.records import from_plain
from protocol.units import exact_bit_rate, format_count, format_size

Row = Mapping[str, Any]


def _links(network: Row) -> NetworkLinks:
    links: NetworkLinks = from_plain(NetworkLinks, network["links"] or {})
    return links


def describe_link(network: Row, node: str = "") -> str:
    """Describe the link of a node, or the network's default."""
    if network["links"] is None:
        return "not shaped"
    links = _links(network)
    return links.of_node(node).describe() + (", half duplex" if links.half_duplex else "")


def stated_rate(network: Row, node: str) -> int:
    """Return the rate of a node's link in the topology, or 0 if it has none."""
    return _links(network).of_node(node).rate_bytes_per_s if network["links"] else 0


def describe_wans(network: Row) -> list[tuple[str, str]]:
    return [(f"WAN of {wan.site}", wan.link.describe()) for wan in _links(network).wans]


def class_rows(network: Row, traffic: Traffic) -> list[dict[str, str]]:
    """Return a row for each class that is set or counted, with only the columns that are known."""
    settings = {kind.name: kind for kind in _links(network).classes}
    counters = traffic["classes"] or {}
    has_weights = any(kind.weight for kind in settings.values())
    rows = []
    for name in dict.fromkeys((*settings, *counters)):
        row = {"class": name}
        if settings:
            row |= _setting_cells(settings.get(name, ClassSettings(name)), has_weights)
        if name in counters:
            row["sent"] = format_size(counters[name]["sent_bytes"])
            row["dropped packets"] = format_count(counters[name]["dropped_packets"])
        elif counters:
            row |= {"sent": "not counted", "dropped packets": "not counted"}
        rows.append(row)
    return rows


def _setting_cells(kind: ClassSettings, has_weights: bool) -> dict[str, str]:
    if has_weights:
        cells = {"weight": str(kind.weight or 1)}
    else:
        cells = {"priority": str(kind.priority or 0)}
    limits = {"minimum": kind.minimum_bytes_per_s, "maximum": kind.maximum_bytes_per_s}
    return cells | {key: exact_bit_rate(rate) if rate else "none" for key, rate in limits.items()}


def describe_classes(network: Row) -> str:
    classes = _links(network).classes
    if not classes:
        return "none"
    return "by weight" if any(kind.weight for kind in classes) else "by priority"


def describe_missing_counters(traffic: Traffic) -> str:
    return f"Bytes and drops are unknown: {traffic['reason'].rstrip('.')}."
