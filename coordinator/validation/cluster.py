"""The Cluster Configuration tests, for nodes that already form a cluster.

They evaluate `facts.cluster`, which holds the same data as the API.
"""

from typing import Any

from coordinator.validation.facts import Facts
from coordinator.validation.words import Finding, Table, inapplicable
from protocol.names import QuorumMode, ResourceState
from protocol.units import plural

Data = dict[str, Any]
NO_CLUSTER = "These nodes do not form a cluster yet."


def _table(title: str, columns: tuple[str, ...], rows: list[Data], *fields: str) -> Finding:
    words = tuple(tuple(_word(row[field]) for field in fields) for row in rows)
    return Finding(tables=[Table(title, columns, words)])


def _word(value: Any) -> str:
    return "" if value is None else str(value)


def core_groups(facts: Facts) -> Finding:
    """List the cluster's disks, including a disk witness. hvlab has no group for the cluster
    name.
    """
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    disks = [disk for disk in facts.cluster["disks"] if disk["clustered"]]
    columns = ("Disk", "Group", "State", "Owner")
    found = _table("Cluster disks", columns, disks, "name", "role", "state", "owner")
    if not disks:
        found.ok("The cluster has no disks.")
    return found


def network_information(facts: Facts) -> Finding:
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    columns, fields = ("Network", "State", "Role", "Metric", "Subnet"), "name state role metric"
    return _table("Networks", columns, facts.cluster["networks"], *fields.split(), "subnet")


def resources(facts: Facts) -> Finding:
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    columns = ("Resource", "Type", "State")
    return _table("Resources", columns, _resources(facts.cluster), "name", "type", "state")


def _resources(cluster: Data) -> list[Data]:
    return [part for group in cluster["groups"] for part in group["resources"]]


def volumes(facts: Facts) -> Finding:
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    columns = ("Volume", "Disk", "State", "Owner", "Path")
    rows = facts.cluster["volumes"]
    found = _table("Shared volumes", columns, rows, "name", "disk", "state", "owner", "path")
    if not rows:
        found.ok("The cluster has no shared volumes.")
    return found


def services(facts: Facts) -> Finding:
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    columns = ("Group", "State", "Owner")
    return _table("Groups", columns, facts.cluster["groups"], "name", "state", "owner")


def quorum(facts: Facts) -> Finding:
    """Check for an odd number of votes and no single point of failure."""
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    now, found = facts.cluster["quorum"], Finding()
    witness = now["witness"]
    if now["forced"]:
        found.fail("The cluster is running without quorum because an operator forced it.")
    if now["mode"] == QuorumMode.DISK_ONLY.value:
        found.warn("Only the disk witness has a vote, so it is a single point of failure.")
    elif now["votes"] % 2 == 0:
        advice = "add a witness" if witness is None else "use node majority"
        found.warn(
            f"The cluster has an even number of votes ({now['votes']}), so a split can end in a "
            f"tie: {advice}."
        )
    if witness is not None and not witness["counted"]:
        found.warn(f"The witness {witness['name']} does not count: no node holds it.")
    if not found.lines:
        found.ok(
            f"{now['mode']} with {plural(now['votes'], 'vote')} suits this cluster. "
            f"{now['outlook']}"
        )
    return found


def resource_status(facts: Facts) -> Finding:
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    found = Finding()
    for group in facts.cluster["groups"]:
        for part in group["resources"]:
            if part["state"] == ResourceState.FAILED.value:
                found.warn(f"The resource {part['name']} is Failed. {group['reason']}".rstrip())
    if not found.lines:
        found.ok("No resource has failed.")
    return found


def principal_name(facts: Facts) -> Finding:
    return inapplicable("hvlab nodes are not in a domain, so the cluster has no domain account.")


def consistency(facts: Facts) -> Finding:
    """Check the states that owners report for their mounted volumes."""
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    rows, found = facts.cluster["volumes"], Finding()
    if not rows:
        return inapplicable("The cluster has no shared volumes.")
    for row in rows:
        if row["reason"]:
            found.warn(f"Volume {row['name']} is {row['state']}: {row['reason']}")
        else:
            found.ok(f"Volume {row['name']} is {row['state']}.")
    return found
