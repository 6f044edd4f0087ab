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
}


def document(name, network=None, nodes=None, **more):
    """Return a topology with the network `lan` between the nodes n1, n2 and n3."""
    return {
        "name": name,
        "networks": {"lan": {"subnet": "10.0.1.0/24", **(network or {})}},
        "nodes": {"n1": {}, "n2": {}, "n3": {}, **(nodes or {})},
        **more,
    }


def cells(kind, marks=lambda _fabric: ()):
    """Return the table's cells of this kind, as the parameters `setting` and `fabric`."""
    return [
        pytest.param(name, fabric, marks=marks(fabric))
        for name, setting in SETTINGS.items()
        for fabric in FABRIC_NAMES
        if isinstance(setting.cells[fabric], kind)
    ]
