"""The Cluster Configuration tests, for nodes that already form a cluster.

They evaluate `facts.cluster`, which holds the same data as the API.
"""

from typing import Any

from coordinator.validation.facts import Facts
from coordinator.validation.findings import Finding, Table, inapplicable, not_checked
from protocol.names import QuorumMode, ResourceState
from protocol.naming import witness_phrase
from protocol.units import plural

Data = dict[str, Any]
CLUSTER = "the cluster"
NO_CLUSTER = "These nodes do not form a cluster yet."


def _table(title: str, columns: tuple[str, ...], rows: list[Data], *fields: str) -> Finding:
    cells = tuple(tuple(_cell(row[field]) for field in fields) for row in rows)
    return Finding(tables=[Table(title, columns, cells)], examined={CLUSTER: 1})


def _cell(value: Any) -> str:
    return "" if value is None else str(value)


def core_groups(facts: Facts) -> Finding:
    """List the cluster's disks, including a disk witness. hvlab has no group for the cluster
    name.
    """
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    disks = [disk for disk in facts.cluster["disks"] if disk["clustered"]]
    columns = ("Disk", "Group", "State", "Owner")
    finding = _table("Cluster disks", columns, disks, "name", "role", "state", "owner")
    if not disks:
        finding.ok("The cluster has no disks.")
    return finding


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
    finding = _table("Shared volumes", columns, rows, "name", "disk", "state", "owner", "path")
    if not rows:
        finding.ok("The cluster has no shared volumes.")
    return finding


def services(facts: Facts) -> Finding:
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    columns = ("Group", "State", "Owner")
    return _table("Groups", columns, facts.cluster["groups"], "name", "state", "owner")


def quorum(facts: Facts) -> Finding:
    """Check for an odd number of votes and no single point of failure."""
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    status, finding = facts.cluster["quorum"], Finding()
    finding.examine(CLUSTER, status["votes"], "votes")
    witness = status["witness"]
    if status["forced"]:
        finding.fail("The cluster is running without quorum because an operator forced it.")
    if status["mode"] == QuorumMode.DISK_ONLY.value:
        finding.warn("Only the disk witness has a vote, so it is a single point of failure.")
    elif status["votes"] % 2 == 0:
        advice = "add a witness" if witness is None else "use node majority"
        finding.warn(
            f"The cluster has an even number of votes ({status['votes']}), so a split can end in a "
            f"tie: {advice}."
        )
    if witness is not None and not witness["counted"]:
        finding.warn(f"The {witness_phrase(witness['name'])} does not count: no node holds it.")
    if not finding.lines:
        finding.ok(
            f"{status['mode']} with {plural(status['votes'], 'vote')} suits this cluster. "
            f"{status['outlook']}"
        )
    return finding


def resource_status(facts: Facts) -> Finding:
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    finding = Finding()
    finding.examine(CLUSTER, len(_resources(facts.cluster)), "resources")
    for group in facts.cluster["groups"]:
        for part in group["resources"]:
            if part["state"] == ResourceState.FAILED.value:
                finding.warn(f"The resource {part['name']} is Failed. {group['reason']}".rstrip())
    if not finding.lines:
        finding.ok("No resource has failed.")
    return finding


def principal_name(facts: Facts) -> Finding:
    return inapplicable("hvlab nodes are not in a domain, so the cluster has no domain account.")


def consistency(facts: Facts) -> Finding:
    """Check the states that owners report for their mounted volumes."""
    if facts.cluster is None:
        return inapplicable(NO_CLUSTER)
    rows, finding = facts.cluster["volumes"], Finding()
    if not rows:
        return not_checked("The cluster has no shared volumes.")
    for row in rows:
        is_mounted = row["state"] in ("direct", "redirected")
        finding.examined[row["name"]] = int(is_mounted)
        if row["reason"]:
            finding.warn(f"Volume {row['name']} is {row['state']}: {row['reason']}")
        elif not is_mounted:
            finding.skip(f"Volume {row['name']} is {row['state']}, so no owner has read it.")
        else:
            finding.ok(f"Volume {row['name']} is {row['state']}.")
    return finding
