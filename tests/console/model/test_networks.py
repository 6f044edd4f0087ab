"""A network's pane has its link, its classes and their counters."""

import pytest

from console.live.faults import LinkChange
from console.model.targets import Target
from console.views import networks
from tests.console.states import cluster_state

LAN = {
    "name": "lan",
    "state": "Up",
    "role": 1,
    "metric": 1000,
    "subnet": "10.0.1.0/24",
    "csv": True,
    "interfaces": [],
    "failed_interfaces": {"node3": "Failed"},
    "links": {
        "default": {"rate_bytes_per_s": 125_000_000, "delay_s": 0.002},
        "classes": [{"name": "csv", "weight": 3}],
    },
}


def sections(*traffic):
    state = cluster_state()
    state.set_status(state.status | {"networks": [LAN]})
    state.set_details({networks.NETWORKS: [LAN]})
    return networks.network(state, Target("network", "lan"), *traffic).sections


def test_summary_has_the_link_and_the_failed_interface():
    facts = dict(sections()[0].items)

    assert facts["Link"] == "1Gbit/s, delay 2 ms"
    assert "node3" in facts["Status"].text


def test_class_has_its_settings_and_counters():
    counters = {"csv": {"sent_bytes": 2 << 20, "dropped_packets": 7}}

    table = sections({"classes": counters, "reason": ""})[-1]

    cells = dict(zip(table.columns, table.row(table.items[0]).cells, strict=True))
    assert cells["Weight"] == "3"
    assert cells["Sent"] == "2 MiB"
    assert cells["Dropped Packets"] == "7"


def test_counters_of_a_remote_lab_are_said_to_be_unknown():
    *_, table, note = sections()

    assert "Sent" not in table.columns
    assert "unknown" in note.text


@pytest.mark.parametrize(
    ("change", "shown"),
    [
        (LinkChange("node3", "lan", "limited", 12_500_000), "100Mbit/s"),
        (LinkChange("node3", "lan", "limited", 250_000_000), "1Gbit/s"),
        (LinkChange("node3", "lan", "cut, inbound"), "cut, inbound"),
    ],
)
def test_connection_shows_the_link_in_force(change, shown):
    table = sections({"classes": None, "reason": ""}, [change])[1]

    def link_of(node):
        return table.row({"node": node, "state": "Up", "address": "10.0.1.3"}).cells[-1]

    assert link_of("node3").text.startswith(f"{shown} (")
    assert link_of("node2") == "1Gbit/s, delay 2 ms"
