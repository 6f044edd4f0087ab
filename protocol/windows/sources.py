"""The sources of Windows' defaults, limits and error ids.

The table of personalities names one beside a fact, and so does a row of the catalogue, in lower
case with hyphens. A fact that has none is unconfirmed.
"""

import enum


class Source(enum.Enum):
    """A source, with its credit."""

    RECORDED_2012R2 = (
        "Objects of a 2012 R2 cluster, in ananace/fog-hyperv, ec1ee6e, "
        "`lib/fog/hyperv/requests/compute/mock_files` (MIT)"
    )
    RECORDED_2022 = (
        "Property lists of a new 2022 cluster, in prometheus-community/windows_exporter, 1754d58, "
        "`internal/headers/clusapi/testdata` (Apache-2.0)"
    )
    CLUSTER_SDK = "MicrosoftDocs/win32, 0c61eee, `desktop-src/MsCS` (CC BY 4.0)"
    HYPER_V_WMI = "MicrosoftDocs/win32, 47e64c1, `desktop-src/HyperV_v2` (CC BY 4.0)"
    CMDLET_PAGES = "MicrosoftDocs/windows-powershell-docs, f113d6b (CC BY 4.0)"
    TERRAFORM = "Errors that windsorcli/terraform-provider-hyperv measured on 2022"
    FOREMAN = "Errors that jmaughmer/foreman_hyperv measured on 2022 and 2025"
    POSTED = (
        "Output that users posted, as in dpaulson45/HealthChecker#195 and "
        "dsccommunity/FailoverClusterDsc#148"
    )

    @property
    def key(self) -> str:
        """Its name in the catalogue."""
        return self.name.lower().replace("_", "-")
