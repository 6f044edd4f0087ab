"""An import writes nothing that `whatif`, `up` or `rehearse` refuses."""

import pytest

from coordinator.properties import PROPERTIES
from coordinator.store.group_properties import GROUP, RESOURCE, Number
from lab.topology.constants import LOOPBACK
from lab.topology.fabric_support import SIMULATION
from lab.topology.unemulated import require_emulated
from protocol.vm_settings.setting import Kind
from tests.windows.importing.clusters import imported, network, node, vm
from windows.importing import hosts, vms
from windows.importing.collected import ENUMS


def settings_of(table):
    """Yield each choice of each setting, and the limits of each number."""
    for name, setting in table.items():
        limits = (False, True) if setting.kind is Kind.FLAG else (setting.minimum, setting.maximum)
        for value in setting.choices or limits:
            yield {name: value}


def buses():
    return [{"BusTypes": [bus]} for bus in ENUMS["BusType"].values()]


def faults():
    networks = [network("lan", "ClusterAndClient"), network("csv", "None", State="Down")]
    return [{"Witness": {"ResourceType": "Physical Disk", "State": "Failed"}, "Networks": networks}]


def host_settings():
    varied = enumerate(settings_of(hosts.SETTINGS), 1)
    nodes = [node(number, Settings=settings) for number, settings in varied]
    names = [each["Name"] for each in nodes]
    return [{"Nodes": nodes, "Networks": [network("lan", "ClusterAndClient", names)]}]


def vm_settings():
    varied = [{"Settings": settings} for settings in settings_of(vms.SETTINGS)]
    for section, table in (("Group", GROUP), ("Resource", RESOURCE), ("Configuration", RESOURCE)):
        for name, kind in table.items():
            if isinstance(kind, Number):
                varied += [{section: {name: value}} for value in (kind.minimum, kind.maximum)]
    return [{"VMs": [vm(f"vm{at}", "n1", 1 / 8, **fields) for at, fields in enumerate(varied)]}]


def properties():
    numbers = {
        name: entry
        for name, entry in PROPERTIES.items()
        if entry.writable and not entry.is_text and not name.startswith("SameSubnet")
    }
    return [
        {"Properties": {name: getattr(entry, limit) for name, entry in numbers.items()}}
        for limit in ("minimum", "maximum")
    ]


@pytest.mark.parametrize("clusters", [buses, faults, host_settings, vm_settings, properties])
def test_imported_topology_is_accepted(clusters):
    for fields in clusters():
        topology = imported(**fields)

        assert require_emulated(topology, SIMULATION) is None
        assert require_emulated(topology, LOOPBACK) is None
