"""The table of a node's Hyper-V settings."""

from protocol.vm_settings.setting import Kind, VmSetting, When
from protocol.vm_settings.unemulated import Unemulated

MIGRATIONS_MAX = 16

CLUSTER_DEFAULTS = {
    "migrations_max": "MigrationsPerNode",
    "migration_performance": "MigrationCompression",
}
"""The cluster property that decides while a node has no value of its own."""


def _setting(name: str, default: bool | int | str, label: str, help: str) -> VmSetting:
    kind = {bool: Kind.FLAG, int: Kind.NUMBER, str: Kind.CHOICE}[type(default)]
    return VmSetting(name, name, kind, default, label, help, When.ALWAYS, page="Hyper-V")


_SETTINGS = (
    _setting(
        "numa_spanning", True, "NUMA spanning", "Let VMs span physical NUMA nodes. A node has one."
    ),
    _setting(
        "enhanced_session_mode", False, "Enhanced session mode", "Allow enhanced session mode."
    ),
    _setting(
        "storage_migrations_max",
        2,
        "Simultaneous storage migrations",
        "How many storage migrations may run at once, from 2012 on. Others wait.",
    )._replace(minimum=1, maximum=2**32 - 1, has_effect=True),
    _setting(
        "migrations_max",
        1,
        "Simultaneous live migrations",
        "How many live migrations the node may take part in, in 2012 to 2019. Setting the cluster "
        "property MigrationsPerNode replaces it.",
    )._replace(default=None, minimum=1, maximum=MIGRATIONS_MAX, has_effect=True),
    _setting(
        "migration_performance",
        "TCPIP",
        "Performance option",
        "How the node sends memory. SMB is refused. Setting the cluster property "
        "MigrationCompression replaces it.",
    )._replace(
        default=None,
        choices=("TCPIP", "Compression", "SMB"),
        has_effect=True,
        unemulated=Unemulated(
            "a lab has no SMB", "choose TCPIP or Compression", lambda option: option != "SMB"
        ),
    ),
    _setting(
        "migration_enabled",
        True,
        "Enable incoming and outgoing live migrations",
        "Allow live migrations to and from the node. Quick migration and failover ignore it.",
    )._replace(has_effect=True),
    _setting(
        "migration_authentication",
        "CredSSP",
        "Authentication protocol",
        "How live migrations are authenticated.",
    )._replace(
        choices=("CredSSP", "Kerberos"),
        unemulated=Unemulated("a lab has no domain in which delegation could succeed or fail"),
    ),
    _setting(
        "migration_any_network",
        False,
        "Use any available network for live migration",
        "Accept VMs that are not clustered on the cluster's migration networks too.",
    )._replace(has_effect=True),
    _setting(
        "migration_networks",
        "",
        "Networks for incoming live migrations",
        "Subnets or networks, with priorities, on which the node accepts VMs that are not "
        "clustered, such as 10.0.2.0/24=5 lan=10. Empty for those of the cluster.",
    )._replace(kind=Kind.TEXT, maximum=1024, has_effect=True),
    _setting(
        "metering_interval_hours",
        1,
        "Resource metering interval",
        "Hours between two saves of resource metering data.",
    )._replace(minimum=1, maximum=24),
    _setting(
        "memory_reserve_mb",
        0,
        "Memory reserve",
        "MiB of the node's memory that the host keeps for itself, and gives to no VM.",
    )._replace(minimum=0, maximum=2**32 - 1, has_effect=True),
    _setting(
        "logical_processors",
        0,
        "Logical processors",
        "How many logical processors the host has, or 0 if that is not stated. In a strict lab, "
        "a VM with more virtual processors cannot run there.",
    )._replace(minimum=0, maximum=4096, has_effect=True),
)
HOST_SETTINGS = {setting.name: setting for setting in _SETTINGS}
