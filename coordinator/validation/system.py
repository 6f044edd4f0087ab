"""The tests of the category System Configuration: whether nodes are alike where they must be."""

from coordinator.membership.installations import why_unfit
from coordinator.validation.facts import Facts, NodeFacts, Rows
from coordinator.validation.listing import by_node, differing, finding, names
from coordinator.validation.words import Finding, Table, inapplicable
from protocol.messages.validations import Topic

UNSIGNED = "E"


def directory(facts: Facts) -> Finding:
    return inapplicable("Nodes here belong to no domain: there is no directory to compare.")


def installation(facts: Facts) -> Finding:
    """Hyper-V Server is a Server Core, too; who has a desktop does not go with who has none."""
    found = finding(facts)
    rows = tuple((node.name, node.installation.edition.full_name) for node in facts.measured)
    found.tables = [Table("Installations", ("Node", "Edition"), rows)]
    core = [node.name for node in facts.measured if node.installation.edition.is_core]
    full = [node.name for node in facts.measured if not node.installation.edition.is_core]
    if core and full:
        found.fail(
            f"{names(full)} have the full installation and {names(core)} Server Core: a cluster has"
            " nodes of one kind."
        )
    elif core or full:
        found.ok(f"All nodes have {'Server Core' if core else 'the full installation'}.")
    return found


def system_drive(facts: Facts) -> Finding:
    return inapplicable(
        "Nodes here have no drive letters: all of them find shared volumes under one folder."
    )


def signed_drivers(facts: Facts) -> Finding:
    """The kernel marks a module that nobody signed."""
    found = finding(facts)
    for node in facts.measured:
        unsigned = [row[0] for row in unsigned_drivers(node)]
        if unsigned:
            found.warn(f"Node {node.name} runs drivers that nobody signed: {names(unsigned)}.")
        else:
            found.ok(f"Node {node.name} runs no driver that nobody signed.")
    return found


def unsigned_drivers(node: NodeFacts) -> Rows:
    return tuple(row for row in node.rows(Topic.DRIVERS) if UNSIGNED in row[-1])


def list_unsigned(facts: Facts) -> Finding:
    found = finding(facts)
    found.tables = by_node(facts, ("Driver", "State", "Marks"), unsigned_drivers)
    return found


def service_settings(facts: Facts) -> Finding:
    """Ports may differ; how a node finds written pages decides how well it migrates."""
    found = finding(facts)
    found.tables = by_node(facts, ("Service", "Setting"), lambda node: node.rows(Topic.SERVICES))
    for message in differing(facts, _tracker):
        found.warn(f"{message} Migrations from these nodes cost different times.")
    return found


def _tracker(node: NodeFacts) -> Rows:
    return tuple(row for row in node.rows(Topic.SERVICES) if row[0] == "dirty pages")


def dumps(facts: Facts) -> Finding:
    found = finding(facts)
    found.tables = by_node(facts, ("Setting", "Value"), lambda node: node.rows(Topic.DUMPS))
    for node in facts.measured:
        if ("restart pending", "yes") in node.rows(Topic.DUMPS):
            found.warn(f"Node {node.name} waits for a restart: do that before it joins a cluster.")
    for message in differing(facts, lambda node: node.rows(Topic.DUMPS)):
        found.warn(message)
    return found


def services(facts: Facts) -> Finding:
    """The feature that brings the cluster service, and a node's own doors, tried from itself."""
    found = finding(facts)
    for node in facts.measured:
        if reason := why_unfit(node.name, node.installation):
            found.fail(reason)
    for node in facts.measured:
        own = [way for way in node.ways if way.node == node.name and way.network == way.there]
        silent = [way.network for way in own if not way.heard]
        shut = [door for way in own for door in way.shut]
        if silent:
            found.fail(f"Node {node.name} does not hear heartbeats of its own on {names(silent)}.")
        for door in shut:
            found.fail(f"Node {node.name} does not serve {door}.")
        if not silent and not shut and node.installation.clustering:
            found.ok(f"All services of node {node.name} answer.")
    return found


def processors(facts: Facts) -> Finding:
    """Of another architecture a node cannot be; of another kind its VMs need compatibility."""
    found = finding(facts)
    for message in differing(facts, _architecture):
        found.fail(message)
    rows = [
        (n.name, n.processor.maker.value, n.processor.name, " ".join(n.processor.features))
        for n in facts.measured
    ]
    columns = ("Node", "Maker", "Processor", "Features")
    found.tables = [Table("Processors that guests are given", columns, tuple(rows))]
    makers = {node.processor.maker.value for node in facts.measured}
    if len(makers) > 1:
        found.warn(
            f"The processors are of {names(sorted(makers))}: no running VM moves from one maker's"
            " to another's."
        )
    elif len({node.processor.features for node in facts.measured}) > 1:
        found.warn(
            "The processors have different features: a VM moves to a node with fewer only with"
            " processor compatibility."
        )
    elif facts.measured:
        found.ok("All processors have the same architecture and features.")
    return found


def _architecture(node: NodeFacts) -> Rows:
    return tuple(row for row in node.rows(Topic.MACHINE) if row[0] == "architecture")


def service_packs(facts: Facts) -> Finding:
    return _alike(facts, Topic.SYSTEM, "All nodes run the same release of the same system.")


def updates(facts: Facts) -> Finding:
    return _alike(facts, Topic.SOFTWARE, "All nodes have the same software in the same versions.")


def _alike(facts: Facts, topic: Topic, praise: str) -> Finding:
    """Nodes that differ can be a cluster for the time of an upgrade."""
    found = finding(facts)
    for message in differing(facts, lambda node: node.rows(topic)):
        found.warn(message)
    if not found.lines:
        found.ok(praise)
    return found
