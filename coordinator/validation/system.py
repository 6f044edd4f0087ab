"""The System Configuration tests, which check that the nodes are configured consistently."""

from coordinator.membership.installations import why_unfit
from coordinator.validation.facts import Facts, NodeFacts, Rows
from coordinator.validation.listing import by_node, differing, finding, names
from coordinator.validation.words import Finding, Table, inapplicable
from protocol.messages.validations import Topic

UNSIGNED = "E"


def directory(facts: Facts) -> Finding:
    return inapplicable("hvlab nodes are not in a domain, so there is no directory to compare.")


def installation(facts: Facts) -> Finding:
    """Check that full and Server Core installations are not mixed.

    Hyper-V Server counts as Server Core.
    """
    found = finding(facts)
    rows = tuple((node.name, node.installation.edition.full_name) for node in facts.measured)
    found.tables = [Table("Installations", ("Node", "Edition"), rows)]
    core = [node.name for node in facts.measured if node.installation.edition.is_core]
    full = [node.name for node in facts.measured if not node.installation.edition.is_core]
    if core and full:
        found.fail(
            f"Installation options differ (full: {names(full)}; Server Core: {names(core)}): all "
            "nodes of a cluster must use the same one."
        )
    elif core or full:
        found.ok(f"All nodes have {'Server Core' if core else 'the full installation'}.")
    return found


def system_drive(facts: Facts) -> Finding:
    return inapplicable(
        "hvlab nodes have no drive letters; all of them mount shared volumes under the same folder."
    )


def signed_drivers(facts: Facts) -> Finding:
    """Warn about modules that the kernel marks as unsigned."""
    found = finding(facts)
    for node in facts.measured:
        unsigned = [row[0] for row in unsigned_drivers(node)]
        if unsigned:
            found.warn(f"Node {node.name} has unsigned drivers: {names(unsigned)}.")
        else:
            found.ok(f"Node {node.name} has no unsigned drivers.")
    return found


def unsigned_drivers(node: NodeFacts) -> Rows:
    return tuple(row for row in node.rows(Topic.DRIVERS) if UNSIGNED in row[-1])


def list_unsigned(facts: Facts) -> Finding:
    found = finding(facts)
    found.tables = by_node(facts, ("Driver", "State", "Marks"), unsigned_drivers)
    return found


def service_settings(facts: Facts) -> Finding:
    """Compare the dirty page trackers, which affect migration speed. Ports may differ."""
    found = finding(facts)
    found.tables = by_node(facts, ("Service", "Setting"), lambda node: node.rows(Topic.SERVICES))
    for message in differing(facts, _tracker):
        found.warn(f"{message} Migration times from these nodes will differ.")
    return found


def _tracker(node: NodeFacts) -> Rows:
    return tuple(row for row in node.rows(Topic.SERVICES) if row[0] == "dirty pages")


def dumps(facts: Facts) -> Finding:
    found = finding(facts)
    found.tables = by_node(facts, ("Setting", "Value"), lambda node: node.rows(Topic.DUMPS))
    for node in facts.measured:
        if ("restart pending", "yes") in node.rows(Topic.DUMPS):
            found.warn(
                f"Node {node.name} has a restart pending: restart it before it joins a cluster."
            )
    for message in differing(facts, lambda node: node.rows(Topic.DUMPS)):
        found.warn(message)
    return found


def services(facts: Facts) -> Finding:
    """Check that Failover Clustering is installed and that each node can reach its own services."""
    found = finding(facts)
    for node in facts.measured:
        if reason := why_unfit(node.name, node.installation):
            found.fail(reason)
    for node in facts.measured:
        own = [way for way in node.ways if way.node == node.name and way.network == way.there]
        silent = [way.network for way in own if not way.heard]
        shut = [door for way in own for door in way.shut]
        if silent:
            found.fail(f"Node {node.name} does not receive its own heartbeats on {names(silent)}.")
        for door in shut:
            found.fail(f"Node {node.name} does not serve {door}.")
        if not silent and not shut and node.installation.clustering:
            found.ok(f"All services of node {node.name} respond.")
    return found


def processors(facts: Facts) -> Finding:
    """Fail on different architectures.

    Warn about vendors and features that restrict live migration.
    """
    found = finding(facts)
    for message in differing(facts, _architecture):
        found.fail(message)
    rows = [
        (n.name, n.processor.maker.value, n.processor.name, " ".join(n.processor.features))
        for n in facts.measured
    ]
    columns = ("Node", "Maker", "Processor", "Features")
    found.tables = [Table("Processors presented to guests", columns, tuple(rows))]
    makers = {node.processor.maker.value for node in facts.measured}
    if len(makers) > 1:
        found.warn(
            f"The processors are from different vendors ({names(sorted(makers))}): running VMs "
            "cannot migrate between vendors."
        )
    elif len({node.processor.features for node in facts.measured}) > 1:
        found.warn(
            "The processors have different features: a VM needs processor compatibility to "
            "migrate to a node with fewer."
        )
    elif facts.measured:
        found.ok("All processors have the same architecture and features.")
    return found


def _architecture(node: NodeFacts) -> Rows:
    return tuple(row for row in node.rows(Topic.MACHINE) if row[0] == "architecture")


def service_packs(facts: Facts) -> Finding:
    return _alike(facts, Topic.SYSTEM, "All nodes run the same operating system and release.")


def updates(facts: Facts) -> Finding:
    return _alike(facts, Topic.SOFTWARE, "All nodes have the same software versions.")


def _alike(facts: Facts, topic: Topic, praise: str) -> Finding:
    """Compare the nodes on a topic.

    Differences are only warnings, since they are normal during an upgrade.
    """
    found = finding(facts)
    for message in differing(facts, lambda node: node.rows(topic)):
        found.warn(message)
    if not found.lines:
        found.ok(praise)
    return found
