"""The System Configuration tests, which check that the nodes are configured consistently."""

from coordinator.membership.installations import ineligible_reason
from coordinator.validation import timeouts
from coordinator.validation.facts import Facts, NodeFacts, Rows
from coordinator.validation.findings import Finding, Table, inapplicable
from coordinator.validation.listing import (
    describe_differences,
    examine_nodes,
    join_names,
    new_listing,
    tables_by_node,
)
from protocol.messages.validations import NO_RESPONSE, PathProbe, Topic
from protocol.windows.personalities import Personality

UNSIGNED = "E"


def directory(facts: Facts) -> Finding:
    return inapplicable("hvlab nodes are not in a domain, so there is no directory to compare.")


def installation(facts: Facts) -> Finding:
    """Check that full and Server Core installations are not mixed.

    Hyper-V Server counts as Server Core.
    """
    result = examine_nodes(facts, "installations", lambda node: [node.installation])
    rows = tuple(
        (node.name, node.installation.edition.full_name(node.personality))
        for node in facts.measured
    )
    result.tables = [Table("Installations", ("Node", "Edition"), rows)]
    core = [node.name for node in facts.measured if node.installation.edition.is_core]
    full = [node.name for node in facts.measured if not node.installation.edition.is_core]
    if core and full:
        result.fail(
            f"Installation options differ (full: {join_names(full)}; Server Core: "
            f"{join_names(core)}): all nodes of a cluster must use the same one."
        )
    elif core or full:
        result.ok(f"All nodes have {'Server Core' if core else 'the full installation'}.")
    return result


def system_drive(facts: Facts) -> Finding:
    return inapplicable(
        "hvlab nodes have no drive letters; all of them mount shared volumes under the same folder."
    )


def signed_drivers(facts: Facts) -> Finding:
    """Warn about modules that the kernel marks as unsigned."""
    result = examine_nodes(facts, "drivers", lambda node: node.rows(Topic.DRIVERS))
    for node in facts.measured:
        unsigned = [row[0] for row in unsigned_drivers(node)]
        if unsigned:
            result.warn(f"Node {node.name} has unsigned drivers: {join_names(unsigned)}.")
        elif node.rows(Topic.DRIVERS):
            result.ok(f"Node {node.name} has no unsigned drivers.")
    return result


def unsigned_drivers(node: NodeFacts) -> Rows:
    return tuple(row for row in node.rows(Topic.DRIVERS) if UNSIGNED in row[-1])


def list_unsigned(facts: Facts) -> Finding:
    result = new_listing(facts)
    result.tables = tables_by_node(facts, ("Driver", "State", "Marks"), unsigned_drivers)
    return result


def service_settings(facts: Facts) -> Finding:
    """Compare the dirty page trackers, which affect migration speed. Ports may differ."""
    result = examine_nodes(facts, "settings", _tracker)
    result.tables = tables_by_node(
        facts, ("Service", "Setting"), lambda node: node.rows(Topic.SERVICES)
    )
    for message in describe_differences(facts, _tracker):
        result.warn(f"{message} Migration times from these nodes will differ.")
    return result


def _tracker(node: NodeFacts) -> Rows:
    return tuple(row for row in node.rows(Topic.SERVICES) if row[0] == "dirty pages")


def dumps(facts: Facts) -> Finding:
    result = examine_nodes(facts, "settings", lambda node: node.rows(Topic.DUMPS))
    result.tables = tables_by_node(facts, ("Setting", "Value"), lambda node: node.rows(Topic.DUMPS))
    for node in facts.measured:
        if ("restart pending", "yes") in node.rows(Topic.DUMPS):
            result.warn(
                f"Node {node.name} has a restart pending: restart it before it joins a cluster."
            )
    for message in describe_differences(facts, lambda node: node.rows(Topic.DUMPS)):
        result.warn(message)
    return result


def services(facts: Facts) -> Finding:
    """Check that Failover Clustering is installed and that each node can reach its own services."""
    result = examine_nodes(facts, "services", _own_paths)
    for node in facts.measured:
        if reason := ineligible_reason(node.name, node.installation, node.personality):
            result.fail(reason)
    for node in facts.measured:
        own = _own_paths(node)
        unreachable = [path.network for path in own if not path.received]
        blocked = [service for path in own for service in path.closed_ports]
        overload = timeouts.possible_overload(facts, node)
        if unreachable:
            result.time_out(
                f"Node {node.name} does not receive its own heartbeats on "
                f"{join_names(unreachable)}.",
                overload,
            )
        for service in blocked:
            text = f"Node {node.name} does not serve {service}."
            result.time_out(text, overload if NO_RESPONSE in service else "")
        if own and not unreachable and not blocked and node.installation.clustering:
            result.ok(f"All services of node {node.name} respond.")
    return result


def _own_paths(node: NodeFacts) -> list[PathProbe]:
    return [
        path for path in node.paths if path.node == node.name and path.network == path.peer_network
    ]


def processors(facts: Facts) -> Finding:
    """Fail on different architectures.

    Warn about vendors and features that restrict live migration.
    """
    result = examine_nodes(facts, "processors", _architecture)
    for message in describe_differences(facts, _architecture):
        result.fail(message)
    rows = [
        (n.name, n.processor.maker.value, n.processor.name, " ".join(n.processor.features))
        for n in facts.measured
    ]
    columns = ("Node", "Maker", "Processor", "Features")
    result.tables = [Table("Processors presented to guests", columns, tuple(rows))]
    makers = {node.processor.maker.value for node in facts.measured}
    if len(makers) > 1:
        result.warn(
            f"The processors are from different vendors ({join_names(sorted(makers))}): running "
            "VMs cannot migrate between vendors."
        )
    elif len({node.processor.features for node in facts.measured}) > 1:
        result.warn(
            "The processors have different features: a VM needs processor compatibility to "
            "migrate to a node with fewer."
        )
    elif not result.lines:
        result.ok("All processors have the same architecture and features.")
    return result


def _architecture(node: NodeFacts) -> Rows:
    return tuple(row for row in node.rows(Topic.MACHINE) if row[0] == "architecture")


def service_packs(facts: Facts) -> Finding:
    """Warn of the two releases of a rolling upgrade, and fail any other mix."""
    releases = {node.name: node.personality for node in facts.measured}
    if len(set(releases.values())) < 2:
        same = "All nodes run the same operating system and release."
        return _compare_nodes(facts, Topic.SYSTEM, same)
    result = examine_nodes(facts, "releases", lambda node: [node.personality])
    oldest = next(p for p in Personality if p in releases.values())
    rows = tuple(
        (node, installed.release.title, installed.release.version)
        for node, installed in releases.items()
    )
    result.tables = [Table("Releases", ("Node", "Windows Server", "Version"), rows)]
    for node, personality in releases.items():
        if problem := oldest.mix_problem(personality):
            result.fail(f"Node {node} {problem}.")
        elif personality is not oldest:
            result.warn(f"Node {node} runs a newer release: complete the rolling upgrade.")
    return result


def updates(facts: Facts) -> Finding:
    return _compare_nodes(facts, Topic.SOFTWARE, "All nodes have the same software versions.")


def _compare_nodes(facts: Facts, topic: Topic, success_text: str) -> Finding:
    """Compare the nodes on a topic.

    Differences are only warnings, since they are normal during an upgrade.
    """
    result = examine_nodes(facts, "versions", lambda node: node.rows(topic))
    for message in describe_differences(facts, lambda node: node.rows(topic)):
        result.warn(message)
    if not result.lines:
        result.ok(success_text)
    return result
