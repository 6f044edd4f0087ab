"""A node's Windows installation: edition, clustering feature and remote management options."""

import enum
from collections.abc import Mapping
from dataclasses import dataclass, replace


class Edition(enum.Enum):
    """A 2008 R2 edition. The Core editions and Hyper-V Server have no graphical user interface."""

    HYPER_V_SERVER = "Hyper-V Server"
    STANDARD = "Standard"
    STANDARD_CORE = "Standard Core"
    ENTERPRISE = "Enterprise"
    ENTERPRISE_CORE = "Enterprise Core"
    DATACENTER = "Datacenter"
    DATACENTER_CORE = "Datacenter Core"

    @property
    def is_core(self) -> bool:
        return self is Edition.HYPER_V_SERVER or self.value.endswith(" Core")

    @property
    def can_cluster(self) -> bool:
        """Whether the edition offers Failover Clustering. In 2008 R2, Standard does not."""
        return self not in (Edition.STANDARD, Edition.STANDARD_CORE)

    @property
    def full_name(self) -> str:
        """The official product name."""
        if self is Edition.HYPER_V_SERVER:
            return "Hyper-V Server 2008 R2"
        name = f"Windows Server 2008 R2 {self.value.removesuffix(' Core')}"
        return f"{name} (Server Core)" if self.is_core else name


class Management(enum.Enum):
    """A remote management option. Each can be enabled independently."""

    MMC = "MMC"
    POWERSHELL = "PowerShell"
    SERVER_MANAGER = "Server Manager"


def parse_management(text: str) -> tuple[Management, ...]:
    """Parse a comma-separated list of management options. Raises ValueError for unknown ones."""
    found = {Management(name.strip()) for name in text.split(",") if name.strip()}
    return tuple(option for option in Management if option in found)


@dataclass(frozen=True, slots=True)
class Installation:
    """The setup of one node.

    `clustering` is true if the Failover Clustering feature is installed. `managed_by` lists the
    enabled management options in the order of `Management`.
    """

    edition: Edition = Edition.HYPER_V_SERVER
    clustering: bool = True
    managed_by: tuple[Management, ...] = tuple(Management)

    def with_changes(
        self, clustering: bool | None, options: Mapping[Management, bool]
    ) -> "Installation":
        """Return a copy with the feature (None: unchanged) and the given management options set."""
        enabled = {option: option in self.managed_by for option in Management} | dict(options)
        return replace(
            self,
            clustering=self.clustering if clustering is None else clustering,
            managed_by=tuple(option for option in Management if enabled[option]),
        )


DEFAULT_INSTALLATION = Installation()
"""The default for lab nodes, which meets all clustering requirements."""
