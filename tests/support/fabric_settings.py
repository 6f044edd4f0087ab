"""For each setting that depends on the fabric, a topology that uses it."""

import pytest

from lab.topology.fabric_support import FABRIC_NAMES, SETTINGS

EXAMPLES = {
    "rate": {"network": {"rate": "10Mbit/s"}},
    "extreme-rate": {"nodes": {"n1": {"networks": {"lan": {"rate": "40Gbit/s"}}}}},
    "classes": {"network": {"rate": "100Mbit/s", "classes": {"migration": {"maximum": "10%"}}}},
    "loss": {"nodes": {"n1": {"networks": {"lan": {"loss": "20%"}}}}},
    "delay": {"network": {"delay": "30ms"}},
    "jitter": {"network": {"delay": "30ms", "jitter": "30ms"}},
    "duplex": {"network": {"rate": "10Mbit/s", "duplex": "half"}},
    "wan": {"nodes": {"n1": {"site": "far"}}, "sites": {"far": {"wan": {"rate": "10Mbit/s"}}}},
    "mtu": {"nodes": {"n2": {"networks": {"lan": {"mtu": 9000}}}}},
    "chap": {
        "san": {"luns": [{"name": "a", "size": "1GiB"}], "chap": {"name": "me", "secret": "x" * 12}}
    },
    "winrm": {"winrm": True},
    "kvm": {"accelerator": "kvm"},
    "address": {"nodes": {"n1": {"networks": {"lan": {"address": "10.0.1.77"}}}}},
    "relay": {"relay": True},
    "faults": {"condition": {"failed_links": {"n1": ["lan"]}}},
    "clock": {"nodes": {"n1": {"clock": 1.01}}},
    "isos": {"isos": {r"C:\setup.iso": None}},
    "drives": {"nodes": {"n1": {"drives": ["D"]}}},
    "service": {
        "nodes": {"n1": {"switches": ["external"]}},
        "vms": {"web": {"memory": "8MiB", "switch": "external", "workload": "service"}},
    },
    "ports": {"vms": {"web": {"memory": "128MiB", "guest": "linux", "ports": [81]}}},
    "bus": {"san": {"luns": [{"name": "a", "size": "1GiB"}], "bus": "Fibre Channel"}},
}


def document(name, network=None, nodes=None, **more):
    """Return a topology with the network `lan` between the nodes n1, n2 and n3."""
    return {
        "name": name,
        "networks": {"lan": {"subnet": "10.0.1.0/24", **(network or {})}},
        "nodes": {"n1": {}, "n2": {}, "n3": {}, **(nodes or {})},
        **more,
    }


def cells(kind, marks=lambda _fabric: (), ways=FABRIC_NAMES):
    """Return the cells of this kind that have an example, as parameters of a test."""
    return [
        pytest.param(name, way, marks=marks(way))
        for name in EXAMPLES
        for way in ways
        if isinstance(SETTINGS[name].cells[way], kind)
    ]
