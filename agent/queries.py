"""What this node is asked for itself, a member of a cluster or not: what a guest writes, what a
validation measures, and to be set up otherwise.

A validation tries reservations on disks, so a disk that this node uses is refused whoever asks.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from agent import reports
from agent.actions import Persist, Tell
from agent.forecast import sampling
from agent.validation.actions import TakeMeasure
from agent.vm.registry import Outcome
from protocol.disks import DiskId, witness_disk
from protocol.messages import (
    ChangeInstallation,
    InstallationChanged,
    Measure,
    Measured,
    Question,
    SampleWrites,
)
from protocol.messages.validations import DiskSaid, Found, Listing, Topic, Trial, Tried

if TYPE_CHECKING:
    from agent.core import AgentCore

IN_USE = "This node uses the disk for its cluster."


def told(core: "AgentCore", question: Question) -> Outcome:
    match question:
        case SampleWrites():
            return sampling.told(core, question)
        case ChangeInstallation():
            return _set_up(core, question)
    seen = tuple(here.seen for here in core.storage.disks.values() if here.seen is not None)
    return [TakeMeasure(question, core.config.node, services(core), seen, used_disks(core))]


def _set_up(core: "AgentCore", order: ChangeInstallation) -> Outcome:
    """On disk before it is told. A member keeps the feature, whoever orders otherwise."""
    before = reports.installation_of(core)
    keeps_it = core.record.cluster is not None and order.clustering is False
    after = before.changed(None if keeps_it else order.clustering, dict(order.ways))
    who = (order.cluster, order.term, order.incarnation, order.request)
    told = Tell(InstallationChanged(*who, after))
    if after == before:
        return [told]
    core.record = replace(core.record, installation=after)
    return [Persist(core.record), told]


def used_disks(core: "AgentCore") -> frozenset[DiskId]:
    """Those of the cluster, and the one on which its witness lies."""
    used = {disk for disk, here in core.storage.disks.items() if here.is_used}
    votes = core.record.votes
    if votes is not None and votes.witness is not None:
        used |= {disk for disk in (witness_disk(votes.witness.path),) if disk is not None}
    return frozenset(used)


def services(core: "AgentCore") -> Listing:
    """What others find here, and how this node finds the pages that guests write."""
    endpoint = core.config.endpoint
    rows = [
        ("heartbeats", f"UDP port {endpoint.heartbeat_port}"),
        ("migrations", f"TCP port {endpoint.migration_port}"),
    ]
    if endpoint.csv_port:
        rows.append(("volumes", f"TCP port {endpoint.csv_port}"))
    return Listing(Topic.SERVICES, (*rows, ("dirty pages", core.config.tracker)))


def refused(action: TakeMeasure, trial: Trial) -> Tried | None:
    """The answer to a trial that is not even begun; None if it may be."""
    if trial.disk not in action.used:
        return None
    return Tried(trial.disk, trial.deed, DiskSaid.FAILED, reason=IN_USE)


def answer(order: Measure, found: Found) -> Measured:
    """Whoever asked finds his question by its number."""
    who = (order.cluster, order.term, order.incarnation, order.request)
    return Measured(*who, found)
