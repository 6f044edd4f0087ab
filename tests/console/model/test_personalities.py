"""The console takes its labels from the personality, and shows the states of later releases."""

import re
from pathlib import Path

import pytest

from console.model import menus, targets, tree
from console.model.entries import find, relabel
from console.model.labels import CHANGED_LABELS
from console.model.panes import Query, window
from console.model.state import CLUSTER
from console.model.targets import Target
from console.views import PANES
from coordinator.status.nodes import release_data
from protocol.windows.personalities import Personality
from tests.console.states import QUORUM, cluster_state


def state_of(personality, **arguments):
    state = cluster_state(**arguments)
    state.set_details(
        {
            CLUSTER: {
                "features": personality.features(),
                "release": release_data(personality),
            }
        }
    )
    return state


def cells(table):
    """Return the text of each row's cells by column."""
    return [
        {
            column: getattr(cell, "text", cell)
            for column, cell in zip(table.columns, row.cells, strict=True)
        }
        for row in window(table, Query()).rows
    ]


@pytest.mark.parametrize(
    ("personality", "folder", "entry"),
    [
        (Personality.R2008, "Services and applications", "Configure a Service or Application..."),
        (Personality.V2012, "Roles", "Configure Role..."),
        (Personality.V2025, "Roles", "Configure Role..."),
    ],
)
def test_tree_pane_and_menu_use_the_labels_of_the_personality(personality, folder, entry):
    state = state_of(personality)
    state.set_details({})  # the labels outlast a fetch without the cluster

    assert tree.label_of(state, targets.SERVICES) == folder
    assert PANES["services"](state, targets.SERVICES).title == folder
    assert relabel(state, menus.services(state, targets.SERVICES))[0].label == entry


def test_every_changed_label_is_keyed_by_a_feature_and_used_by_the_console():
    files = Path(tree.__file__).parents[1].rglob("*.py")
    source = "".join(path.read_text() for path in files if path.name != "labels.py")

    assert CHANGED_LABELS.keys() <= set(Personality.V2025.features())
    for labels in CHANGED_LABELS.values():
        assert [old for old in labels if not re.search(f"[\"']{re.escape(old)}[\"']", source)] == []


def test_isolation_flags_replace_the_state_and_other_flags_are_listed():
    state = state_of(
        Personality.V2016,
        nodes=("Down", "Down", "Paused"),
        vms=("Unknown", "Offline", "Online"),
        paused_critical=["vm3"],
        waits=[{"group": "vm2", "reason": "no memory"}],
    )
    flags = {"node1": "Isolated", "node2": "Quarantined", "node3": "DrainFailed"}
    for name, flag in (flags | {"vm1": "Unmonitored", "vm2": "Preempted"}).items():
        (state.nodes | state.groups)[name]["status_information"] = [flag]

    nodes = cells(PANES["nodes"](state, targets.NODES).sections[0])
    vms = cells(PANES["services"](state, targets.SERVICES).sections[0])

    assert [row["Status"] for row in nodes] == ["Isolated", "Quarantined", "Paused"]
    assert [row["Information"] for row in nodes] == ["", "", "Drain failed"]
    assert [row["Status"] for row in vms] == ["Unmonitored", "Offline", "Paused-Critical"]
    assert [row["Alerts"] for row in vms] == ["", "Preempted: no memory", ""]
    entries = list(menus.node(state, Target("node", "node2")))
    assert (
        "/nodes/node2/clear-quarantine" in find(entries, ["More Actions", "Clear Quarantine"]).args
    )


def test_summary_shows_the_functional_level_the_cloud_witness_and_paused_vms():
    witness = {"name": "a.blob.example", "kind": "Cloud", "state": "Held", "holder": "node1"}
    quorum = {**QUORUM, "mode": "NodeAndFileShareMajority", "witness": witness}
    state = state_of(Personality.V2016, quorum=quorum, paused_critical=["vm1"])

    tiles, facts, *_ = PANES["cluster"](state, targets.CLUSTER).sections

    assert "1 paused-critical" in repr(tiles)
    assert "Cloud Witness (a.blob.example)" in repr(facts)
    assert "9 (Windows Server 2016)" in repr(facts)
