"""A node's edition and installed features in a topology, and their validation."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated

from pydantic import BeforeValidator, Field, WithJsonSchema

from lab.topology.marked_yaml import Place, did_you_mean
from lab.topology.parts import Part
from protocol.installation import READY, Edition, Installation, Management

if TYPE_CHECKING:
    from lab.topology.topology import Topology

EDITIONS = [edition.value for edition in Edition]
WAYS = [way.value for way in Management]


def _edition(name: object) -> object:
    if name not in EDITIONS:
        raise ValueError(f"unknown edition {name!r}: {did_you_mean(str(name), EDITIONS)}")
    return name


def _way(name: object) -> object:
    if name not in WAYS:
        raise ValueError(
            f"unknown remote management method {name!r}: {did_you_mean(str(name), WAYS)}"
        )
    return name


EditionName = Annotated[str, BeforeValidator(_edition), WithJsonSchema({"enum": EDITIONS})]
WayName = Annotated[str, BeforeValidator(_way), WithJsonSchema({"enum": WAYS})]


class Installed(Part):
    """A node's operating system configuration, independent of any cluster."""

    edition: EditionName = Field(
        default=READY.edition.value,
        description="Windows Server 2008 R2 edition, full or Server Core.",
    )
    failover_clustering: bool | None = Field(
        default=None,
        description="Whether the Failover Clustering feature is installed. Default: yes, if the "
        "edition has it.",
    )
    remote_management: tuple[WayName, ...] | None = Field(
        default=None,
        description="Remote management methods that are enabled initially. Default: all.",
    )

    @property
    def installation(self) -> Installation:
        edition = Edition(self.edition)
        wanted = self.failover_clustering
        ways = WAYS if self.remote_management is None else self.remote_management
        return Installation(
            edition,
            edition.can_cluster if wanted is None else wanted,
            tuple(way for way in Management if way.value in ways),
        )


BARE = {"failover_clustering": False, "remote_management": ()}
"""The settings of a freshly installed node."""


def agent_options(installation: Installation) -> tuple[str, ...]:
    """Return the agent's command-line options for this installation, omitting defaults."""
    words: tuple[str, ...] = ()
    if installation.edition is not READY.edition:
        words += ("--edition", installation.edition.value)
    if not installation.clustering:
        words += ("--without-clustering",)
    if installation.managed_by != READY.managed_by:
        words += ("--managed-by", ",".join(way.value for way in installation.managed_by))
    return words


def check_installations(topology: "Topology") -> Iterator[tuple[Place, str]]:
    """Check that each edition supports its features, and that VMs are on cluster members."""
    for name, node in topology.nodes.items():
        if node.failover_clustering and not Edition(node.edition).can_cluster:
            yield (
                ("nodes", name, "failover_clustering"),
                f"{node.edition} has no Failover Clustering feature: choose Enterprise, "
                "Datacenter or Hyper-V Server, or omit failover_clustering",
            )
    for name, vm in topology.vms.items():
        if vm.node in topology.nodes and vm.node not in topology.members:
            yield (
                ("vms", name, "node"),
                f"node {vm.node!r} of VM {name!r} will not be a cluster member: install its "
                "Failover Clustering feature, or choose another node",
            )
    if topology.vms and not topology.members:
        yield (
            ("vms",),
            "there is no cluster to run the VMs: install the Failover Clustering feature on a "
            "node, or remove the VMs",
        )
