"""What the panes say about a cluster's events, volumes and adapters."""

import pytest

from console.frame.registry import Registry
from console.live import extension, terminal
from console.model import targets
from console.model.panes import Query, Table, window
from console.model.targets import Target
from console.views import PANES
from tests.console.states import QUORUM, cluster_state
from tests.support.console.model_menus import VOLUME

NO_WITNESS = {"index": 1, "id": 9011, "level": "warning", "at": 0.0, "text": "no witness"}
WITNESS = {"name": "quorum1", "kind": "Disk", "state": "Held", "holder": "node1"}


def last_table(state, target):
    sections = PANES[target.kind](state, target).sections
    *_, table = (section for section in sections if isinstance(section, Table))
    return [row.cells for row in window(table, Query()).rows]


@pytest.mark.parametrize(("witness", "warnings"), [(None, 1), (WITNESS, 0)])
def test_summary_warns_of_no_witness_only_while_there_is_none(witness, warnings):
    state = cluster_state(quorum={**QUORUM, "witness": witness})
    state.add_events([NO_WITNESS])

    assert len(last_table(state, targets.CLUSTER)) == warnings
    assert len(last_table(state, Target("events"))) == 1


def test_volume_has_its_windows_path():
    state = cluster_state(volumes=[VOLUME])

    (row,) = last_table(state, targets.VOLUMES)
    facts = PANES["volume"](state, Target("volume", "Volume1")).sections[0]

    assert r"C:\ClusterStorage\Volume1" in row
    assert repr(r"C:\ClusterStorage\Volume1") in repr(facts)


@pytest.mark.parametrize("target", [Target("node", "node1"), Target("network", "lan")])
@pytest.mark.parametrize(
    ("address", "shown"),
    [("10.0.1.1", "10.0.1.1"), ("127.71.1.1", "127.71.1.1 (loopback, emulating 10.0.1.0/24)")],
)
def test_address_outside_of_its_subnet_is_explained(target, address, shown):
    network = {"name": "lan", "state": "Up", "role": 3, "metric": 1, "subnet": "10.0.1.0/24"}
    interfaces = [{"node": "node1", "state": "Up", "address": address}]
    state = cluster_state(networks=[network])
    details = {**network, "csv": False, "links": None, "interfaces": interfaces}
    state.set_details({"/networks": [details]})

    (row,) = last_table(state, target)

    assert shown in row


@pytest.mark.parametrize(
    ("details", "is_enabled"),
    [
        (None, False),
        ({"guest": "synthetic", "workload": "idle", "address": ""}, False),
        ({"guest": "linux", "workload": "linux", "address": "127.71.101.1"}, True),
    ],
)
def test_entries_that_need_a_certain_guest_are_enabled_only_if_it_is_known(details, is_enabled):
    registry = Registry()
    extension.install(registry, run_client=lambda *_: None)
    terminal.install(registry, lambda _: None)
    state = cluster_state()
    state.set_details({"/vms/vm1": details} if details else {})

    entries = {
        entry.label: not entry.disabled for entry in registry.menu(state, Target("vm", "vm1"))
    }

    assert entries == {"Watch as a client": is_enabled, "Connect": is_enabled}
