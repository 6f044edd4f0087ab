"""All tests, by category and by their names in the field."""

import enum
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass

from coordinator.validation import cluster, networks, storage, system
from coordinator.validation.facts import Facts
from coordinator.validation.listing import listed
from coordinator.validation.words import Category, Finding
from protocol.messages.validations import Topic
from protocol.suggestions import unknown


class Stage(enum.IntEnum):
    """What must have been measured before a test can be judged; each stage has the ones before."""

    LOOK = 1
    REACH = 2
    TRY = 3


@dataclass(frozen=True, slots=True)
class ValidationTest:
    """`name` is that of the field; what it looks at may be the nearest thing that there is here."""

    category: Category
    name: str
    description: str
    judge: Callable[[Facts], Finding]
    stage: Stage = Stage.LOOK


Row = tuple[str, str, Callable[[Facts], Finding]]


def _tests(category: Category, stage: Stage, *rows: Row) -> tuple[ValidationTest, ...]:
    return tuple(ValidationTest(category, *row, stage) for row in rows)


ITEMS = ("Item", "Value")
INVENTORY: tuple[Row, ...] = (
    ("List BIOS Information", "Maker, version and date.", listed(Topic.BIOS, *ITEMS)),
    (
        *("List Environment Variables", "By name: their values may be secrets."),
        listed(Topic.ENVIRONMENT, "Name"),
    ),
    (
        *("List Fibre Channel Host Bus Adapters", "Adapters and their names."),
        listed(Topic.FIBRE_CHANNEL, "Adapter", "Port name"),
    ),
    (
        *("List iSCSI Host Bus Adapters", "The initiator and the portals that it knows."),
        listed(Topic.ISCSI, "Name", "Use"),
    ),
    ("List Memory Information", "Memory and swap.", listed(Topic.MEMORY, *ITEMS)),
    (
        *("List Operating System Information", "Name, release and kernel."),
        listed(Topic.SYSTEM, *ITEMS),
    ),
    (
        *("List Plug and Play Devices", "Devices and their drivers."),
        listed(Topic.DEVICES, "Device", "Vendor", "Kind", "Class", "Driver"),
    ),
    (
        *("List Running Processes", "Programs by name, and how often each runs."),
        listed(Topic.PROCESSES, "Process", "Number"),
    ),
    (
        *("List SAS Host Bus Adapters", "Adapters and their devices."),
        listed(Topic.SAS, "Adapter", "Device"),
    ),
    (
        *("List Services Information", "What other nodes find on this one."),
        listed(Topic.SERVICES, "Service", "Setting"),
    ),
    (
        *("List Software Updates", "Software and its versions."),
        listed(Topic.SOFTWARE, "Software", "Version"),
    ),
    (
        *("List System Drivers", "Modules of the kernel."),
        listed(Topic.DRIVERS, "Driver", "State", "Marks"),
    ),
    ("List System Information", "The machine.", listed(Topic.MACHINE, *ITEMS)),
    ("List Unsigned Drivers", "Modules that nobody signed.", system.list_unsigned),
)
NETWORK: tuple[Row, ...] = (
    (
        *("List Network Binding Order", "Adapters in the order of each node."),
        networks.binding_order,
    ),
    (
        *("Validate Cluster Network Configuration", "Networks as the cluster will see them."),
        networks.network_configuration,
    ),
    (
        *("Validate IP Configuration", "Each adapter has an address and a subnet of its own."),
        networks.ip_configuration,
    ),
    (
        *("Validate Multiple Subnet Properties", "Names whose address changes in a failover."),
        networks.subnets,
    ),
)
WAYS: tuple[Row, ...] = (
    (
        *("Validate Network Communication", "Every pair of interfaces, in both directions."),
        networks.communication,
    ),
    (
        *("Validate Windows Firewall Configuration", "What the cluster needs is let through."),
        networks.firewall,
    ),
)
DISKS: tuple[Row, ...] = (
    ("List All Disks", "Disks that one or more nodes see.", storage.list_all),
    (
        *("List Potential Cluster Disks", "Disks that are tested, and why others are not."),
        storage.list_potential,
    ),
    ("Validate File System", "What is on the disks.", storage.file_system),
    (
        *("Validate Microsoft MPIO-based disks", "Paths to the disks, the same for all nodes."),
        storage.multipath,
    ),
    (
        *("Validate SCSI device Vital Product Data (VPD)", "Each disk has an id of its own."),
        storage.vital_data,
    ),
)
TRIED: tuple[Row, ...] = (
    ("Validate Disk Access Latency", "How long reads and writes take.", storage.latency),
    (
        *("Validate Disk Arbitration", "An owner keeps its disk against a challenger."),
        storage.arbitration,
    ),
    (
        *("Validate Disk Failover", "Each disk moves to every node, with its data."),
        storage.failover,
    ),
    (
        *("Validate Multiple Arbitration", "Of all who reach for a disk at once one gets it."),
        storage.contest,
    ),
    (
        *("Validate SCSI-3 Persistent Reservation", "Disks take reservations, and obey them."),
        storage.reservation,
    ),
    (
        *("Validate Simultaneous Failover", "All disks move at the same time."),
        storage.simultaneous,
    ),
)
SYSTEM: tuple[Row, ...] = (
    (
        *("Validate Active Directory Configuration", "All nodes belong to one domain."),
        system.directory,
    ),
    ("Validate All Drivers Signed", "Modules of the kernel.", system.signed_drivers),
    (
        *("Validate Cluster Service and Driver Settings", "The same on all nodes."),
        system.service_settings,
    ),
    (
        *("Validate Memory Dump Settings", "The same on all nodes, and no restart pending."),
        system.dumps,
    ),
    (
        *("Validate Operating System Installation Option", "The same on all nodes."),
        system.installation,
    ),
    (
        *("Validate Same Processor Architecture", "And whether running VMs can move."),
        system.processors,
    ),
    ("Validate Service Pack Levels", "The same release on all nodes.", system.service_packs),
    ("Validate Software Update Levels", "The same versions on all nodes.", system.updates),
    ("Validate System Drive Variable", "The same drive on all nodes.", system.system_drive),
)
SERVICES: tuple[Row, ...] = (
    ("Validate Required Services", "Each node answers itself.", system.services),
)
CLUSTER: tuple[Row, ...] = (
    ("List Cluster Core Groups", "Disks, and what each is for.", cluster.core_groups),
    (
        *("List Cluster Network Information", "Networks, as they are set."),
        cluster.network_information,
    ),
    ("List Cluster Resources", "Resources and their states.", cluster.resources),
    ("List Cluster Volumes", "Shared volumes.", cluster.volumes),
    ("List Clustered Services and Applications", "Groups and their owners.", cluster.services),
    ("Validate Quorum Configuration", "The votes fit the nodes.", cluster.quorum),
    ("Validate Resource Status", "No resource has failed.", cluster.resource_status),
    ("Validate Service Principal Name", "The name in the domain.", cluster.principal_name),
    ("Validate Volume Consistency", "What owners say of volumes.", cluster.consistency),
)

_ALL = (
    *_tests(Category.INVENTORY, Stage.LOOK, *INVENTORY),
    *_tests(Category.NETWORK, Stage.LOOK, *NETWORK),
    *_tests(Category.NETWORK, Stage.REACH, *WAYS),
    *_tests(Category.STORAGE, Stage.LOOK, *DISKS),
    *_tests(Category.STORAGE, Stage.TRY, *TRIED),
    *_tests(Category.SYSTEM, Stage.LOOK, *SYSTEM),
    *_tests(Category.SYSTEM, Stage.REACH, *SERVICES),
    *_tests(Category.CLUSTER, Stage.LOOK, *CLUSTER),
)
_PLACES = {category: place for place, category in enumerate(Category)}
TESTS = tuple(sorted(_ALL, key=lambda test: (_PLACES[test.category], test.name.casefold())))
"""By category, and by name within each."""


class UnknownTest(ValueError):
    """No test and no category is called so; the text says what comes near."""


def named(words: Iterable[str]) -> frozenset[str]:
    """The tests that these names of tests and categories mean, in any case of letters."""
    found: set[str] = set()
    known = {category.value for category in Category} | {test.name for test in TESTS}
    spelled = {name.casefold(): name for name in sorted(known)}
    for word in words:
        name = spelled.get(word.strip().casefold())
        if name is None:
            raise UnknownTest(unknown("test or category", word, known, "List shows all"))
        found |= {test.name for test in TESTS if name in (test.name, test.category.value)}
    return frozenset(found)


def chosen(include: Collection[str], ignore: Collection[str]) -> frozenset[str]:
    """What is run: all that is included, or everything, but for what is ignored."""
    wanted = named(include) if include else frozenset(test.name for test in TESTS)
    return wanted - named(ignore)
