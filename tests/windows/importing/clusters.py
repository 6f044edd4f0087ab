"""Builds collected files in the form of hvlab 0.2.0, to which a test adds what it needs."""

from windows.importing.cluster import import_cluster
from windows.importing.collected import Cluster

GIB = 1 << 30


def node(number, **fields):
    identity = {"Name": f"n{number}", "Id": number, "Version": "10.0.20348"}
    return {**identity, "MemoryCapacity": 64 * GIB, **fields}


def network(name, role, nodes=("n1", "n2", "n3"), **fields):
    return {"Name": name, "Role": role, "Nodes": list(nodes), **fields}


def vm(name, on, gib, demand_gib=None, **fields):
    record = {"Name": name, "GroupName": name, "Node": on, "State": "Running", "Volume": "data"}
    if demand_gib is not None:
        record["Settings"] = {"DynamicMemoryEnabled": True, "MemoryDemand": demand_gib * GIB}
    return {**record, "MemoryStartup": int(gib * GIB), **fields}


def disk(**fields):
    return {"Size": GIB, "VhdType": "Dynamic", **fields}


def collected(**fields):
    """Return a healthy cluster of two nodes, with one VM and short timers."""
    return {
        "Format": "hvlab-cluster",
        "Version": 1,
        "Name": "prod",
        "Properties": {"ResiliencyDefaultPeriod": 0, "SameSubnetThreshold": 5},
        "QuorumType": "Majority",
        "Witness": {"ResourceType": "File Share Witness"},
        "Networks": [network("lan", "ClusterAndClient"), network("csv", "Cluster")],
        "Nodes": [node(1), node(2)],
        "Volumes": [{"Name": "data", "Size": 100 * GIB}],
        "VMs": [vm("web", "n1", 4)],
        **fields,
    }


def imported(**fields):
    return import_cluster(Cluster.model_validate(collected(**fields)), "cluster.json")[1]
