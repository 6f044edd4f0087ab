"""Declares, for each key of a topology, what each way of running does with it.

A way of running is a fabric, a Compose file without a console, several machines, or the simulation.
It applies a key, keeps it as a description on which no result depends, or refuses it. A key that
`SETTINGS` lacks is refused. The settings of VMs, hosts and clusters have their own tables, which
hold for every way, because the coordinator acts on them.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from lab.common.errors import NotEmulated
from lab.topology.constants import COMPOSE, LOOPBACK, NETNS
from lab.topology.parts import Part
from lab.topology.topology import Topology
from protocol.units import exact_bit_rate
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.table import SETTINGS as VM_SETTINGS
from protocol.workload import parse_workload

PLAIN_COMPOSE = "plain compose"
HOSTS = "hosts"
SIMULATION = "simulation"
FABRIC_NAMES = (LOOPBACK, NETNS, COMPOSE)
WAYS = {
    LOOPBACK: "the loopback fabric",
    NETNS: "the netns fabric",
    COMPOSE: "the compose fabric",
    PLAIN_COMPOSE: "a Compose file without a console",
    HOSTS: "a cluster on several machines",
    SIMULATION: "the simulation",
}

DEFAULT_MTU = 1500
KERNEL_RATE_MAX = 34 * 10**9 // 8
"""Bytes per second: the highest rate that fits HTB's netlink interface."""

KERNEL_RATE_MIN = 250
"""Bytes per second: the lowest rate at which a burst of the largest packets still fits."""


@dataclass(frozen=True, slots=True)
class Applied:
    how: str = "Yes"
    modules: tuple[str, ...] = ()
    """What the host's kernel needs for it."""


@dataclass(frozen=True, slots=True)
class Descriptive:
    reason: str


@dataclass(frozen=True, slots=True)
class Unsupported:
    reason: str


Cell = Applied | Descriptive | Unsupported


class Use(NamedTuple):
    """A key that a topology sets, such as `networks.lan.delay`, and `networks.*.delay`."""

    key: str
    pattern: str
    value: Any


@dataclass(frozen=True, slots=True)
class Setting:
    title: str
    patterns: frozenset[str]
    cells: Mapping[str, Cell]
    """By way of running."""

    counts: Callable[[Any], object] = bool
    """Whether the row is about this value."""

    is_of_links: bool = False

    def covers(self, use: Use) -> bool:
        return use.pattern in self.patterns and bool(self.counts(use.value))

    def refusal(self, key: str, way: str) -> str:
        cell = self.cells[way]
        assert isinstance(cell, Unsupported)
        able = [name for name in FABRIC_NAMES if isinstance(self.cells[name], Applied)]
        remedy = "remove the setting"
        if way == PLAIN_COMPOSE and COMPOSE in able:
            remedy += ", or add --console"
        elif way in FABRIC_NAMES and able:
            remedy += f", or use --fabric {' or '.join(able)}"
        return f"{key}: {WAYS[way]} cannot apply {self.title}, because {cell.reason}: {remedy}"

    def kernel_refusal(self, fabric: str, error: object) -> NotEmulated:
        """Return the error for a kernel that has refused what the fabric needs."""
        cell = self.cells[fabric]
        assert isinstance(cell, Applied)
        return NotEmulated(
            f"the host's kernel cannot apply {self.title} ({error}): it needs "
            f"{', '.join(cell.modules)}. Provide that, remove the setting, or use --fabric "
            f"{LOOPBACK}"
        )


def find_uses(part: Part, key: str = "", pattern: str = "") -> Iterator[Use]:
    """Yield each key of a topology, at any depth, whose value is not its default."""
    for name, field in type(part).model_fields.items():
        if name not in part.model_fields_set:
            continue
        value = getattr(part, name)
        if value == field.get_default(call_default_factory=True):
            continue
        use = Use(key + name, pattern + name, value)
        yield use
        if isinstance(value, Part):
            yield from find_uses(value, f"{use.key}.", f"{use.pattern}.")
        elif isinstance(value, Mapping | tuple):
            entries = value.items() if isinstance(value, Mapping) else enumerate(value)
            for label, entry in entries:
                if isinstance(entry, Part):
                    yield from find_uses(entry, f"{use.key}.{label}.", f"{use.pattern}.*.")


def _keys(*lines: str) -> frozenset[str]:
    """Expand lines such as `san. site luns`, whose first word is the prefix of the others."""
    split = (line.split() for line in lines)
    return frozenset(prefix.lstrip(".") + name for prefix, *names in split for name in names)


def _cells(usual: Cell, **others: Cell) -> dict[str, Cell]:
    """A Compose file without a console is like one with it, unless `plain` says otherwise."""
    cells = dict.fromkeys(WAYS, usual) | others
    cells[PLAIN_COMPOSE] = cells.pop("plain", cells[COMPOSE])
    return cells


def _link(
    title: str, name: str, cells: Mapping[str, Cell], counts: Callable[[Any], object] = bool
) -> Setting:
    patterns = _keys(f"networks.*. {name}", f"nodes.*.networks.*. {name}")
    return Setting(title, patterns, cells, counts, is_of_links=True)


def _by_fabric(loopback: Cell, netns: Cell, compose: Cell) -> dict[str, Cell]:
    return _cells(loopback, netns=netns, compose=compose, hosts=_REAL_LINKS, simulation=LEFT_OUT)


def _by_kernel(*modules: str) -> dict[str, Cell]:
    """A container also needs modules to redirect what it receives."""
    in_containers = tuple(dict.fromkeys((*modules, "act_mirred", "cls_u32")))
    return _by_fabric(_RELAY, Applied(_KERNEL, modules), Applied(_KERNEL, in_containers))


def _has_service(workload: str) -> bool:
    return parse_workload(workload).name == "service"


LEFT_OUT = Descriptive("its report lists what it leaves out")
_YES = Applied()
_KERNEL = "By the kernel"
_RELAY = Applied("By the relay")
_REAL_LINKS = Unsupported("hvlab leaves real networks as they are")
_DIVERTED = _by_fabric(
    _RELAY,
    Applied(_RELAY.how, ("Linux 5.19", "nft_fwd_netdev")),
    Applied(
        _RELAY.how, ("act_mirred", "cls_u32", "on a client network Linux 5.16 and nft_fwd_netdev")
    ),
)
_FILTERED = Applied(_KERNEL, ("nf_tables",))
_BEYOND_HTB = Unsupported("the kernel's HTB does not take such a rate")
_NO_PROGRAMS = Descriptive("it runs no programs")
_NO_FAULTS = Unsupported("nothing injects faults there")
_OWN_CLOCKS = Unsupported("its nodes use their machine's clock")
_NO_DRIVES = Unsupported("nothing creates its nodes' drives")
_NO_VM_NETWORK = Unsupported("its guests have no network")
_NO_WINRM = Unsupported("its nodes have no WinRM endpoints")

SETTINGS: Mapping[str, Setting] = {
    "rate": _link("a rate", "rate", _by_kernel("sch_htb")),
    "extreme-rate": _link(
        f"a rate below {exact_bit_rate(KERNEL_RATE_MIN)} or above "
        f"{exact_bit_rate(KERNEL_RATE_MAX)}",
        "rate",
        _by_fabric(_RELAY, _BEYOND_HTB, _BEYOND_HTB),
        lambda rate: not KERNEL_RATE_MIN <= rate <= KERNEL_RATE_MAX,
    ),
    "classes": Setting(
        "traffic classes",
        _keys("networks.*. classes", "networks.*.classes.*. priority weight minimum maximum"),
        _by_kernel("sch_htb", "cls_u32"),
        is_of_links=True,
    ),
    "loss": _link("loss", "loss", _by_fabric(_RELAY, _FILTERED, _FILTERED)),
    "delay": _link("a delay", "delay", _DIVERTED),
    "jitter": _link("jitter", "jitter", _DIVERTED),
    "duplex": Setting("half duplex", _keys("networks.*. duplex"), _DIVERTED, is_of_links=True),
    "wan": Setting(
        "a site's WAN link",
        _keys("sites.*. wan", "sites.*.wan. rate delay jitter loss"),
        _DIVERTED,
        is_of_links=True,
    ),
    "mtu": _link(
        f"an MTU other than {DEFAULT_MTU}",
        "mtu",
        _by_fabric(
            Unsupported(f"the relay counts all packets as {DEFAULT_MTU} bytes"),
            Applied(_KERNEL),
            Applied(_KERNEL),
        ),
        lambda mtu: mtu != DEFAULT_MTU,
    ),
    "address": Setting(
        "a NIC's address",
        _keys("nodes.*.networks.*. address"),
        _cells(
            _YES,
            loopback=Unsupported("all its addresses are in 127.0.0.0/8"),
            hosts=Unsupported("a node has the addresses of its host"),
        ),
    ),
    "relay": Setting(
        "the relay for faults",
        _keys(". relay"),
        _cells(
            Descriptive("faults reach every link anyway"),
            loopback=_YES,
            plain=_NO_FAULTS,
            hosts=_NO_FAULTS,
        ),
    ),
    "faults": Setting(
        "a failed witness or link",
        _keys("condition. witness_failed failed_links"),
        _cells(_YES, compose=Unsupported("its start injects no faults"), hosts=_NO_FAULTS),
    ),
    "clock": Setting(
        "a node's clock rate",
        _keys("nodes.*. clock"),
        _cells(_YES, plain=_OWN_CLOCKS, hosts=_OWN_CLOCKS),
    ),
    "isos": Setting("ISO files", _keys(". isos"), _cells(_YES, plain=_NO_DRIVES, hosts=_NO_DRIVES)),
    "drives": Setting(
        "further drives",
        _keys("nodes.*. drives"),
        _cells(_YES, plain=_NO_DRIVES, hosts=_NO_DRIVES, simulation=_NO_PROGRAMS),
    ),
    "service": Setting(
        "the service workload",
        _keys("vms.*. workload"),
        _cells(_YES, plain=_NO_VM_NETWORK, hosts=_NO_VM_NETWORK, simulation=LEFT_OUT),
        _has_service,
    ),
    "ports": Setting(
        "a guest's ports",
        _keys("vms.*. ports"),
        _cells(_YES, plain=_NO_VM_NETWORK, hosts=_NO_VM_NETWORK, simulation=LEFT_OUT),
    ),
    "bus": Setting(
        "disks on SAS or Fibre Channel",
        _keys("san. bus"),
        _cells(
            Unsupported("its SAN can be reached only over the lab's networks"),
            loopback=Applied("By iSCSI that bypasses the networks"),
            simulation=_YES,
        ),
    ),
    "chap": Setting(
        "CHAP on the SAN",
        _keys("san. chap", "san.chap. name secret"),
        _cells(
            _YES,
            compose=Unsupported("its secret would be written to the Compose file"),
            simulation=_NO_PROGRAMS,
        ),
    ),
    "winrm": Setting(
        "WinRM",
        _keys(". winrm"),
        _cells(_YES, compose=_NO_WINRM, hosts=_NO_WINRM, simulation=_NO_PROGRAMS),
    ),
    "kvm": Setting(
        "the accelerator kvm",
        _keys(". accelerator"),
        _cells(
            _YES, compose=Unsupported("containers get no access to KVM"), simulation=_NO_PROGRAMS
        ),
        lambda accelerator: accelerator == "kvm",
    ),
    "userfaultfd": Setting(
        "the permission for userfaultfd",
        _keys(". userfaultfd"),
        _cells(Descriptive("only containers need it"), compose=_YES),
    ),
    "hosts": Setting(
        "the section hosts",
        _keys(". hosts", "hosts.*. addresses runs"),
        _cells(Descriptive("all runs on one machine"), hosts=_YES),
    ),
    "endpoint": Setting(
        "a cloud witness's endpoint",
        _keys("quorum.witness. endpoint"),
        _cells(Descriptive("it is only a part of the witness's name")),
    ),
    "teams": Setting(
        "a switch's number of physical adapters",
        _keys("nodes.*.uplinks.*. adapters"),
        _cells(Descriptive("no fault takes a single one away"), simulation=_YES),
    ),
    "import": Setting(
        "what an import did not carry over",
        _keys(". not_carried_over", "not_carried_over.*. subjects message unknown vms"),
        _cells(Descriptive("it only qualifies the verdicts of whatif"), simulation=_YES),
    ),
    "store": Setting(
        "the store, and the contents of memory",
        _keys(". store", "vms.*. fill"),
        _cells(_YES, simulation=_NO_PROGRAMS),
    ),
    "guests": Setting(
        "workloads, Linux guests, local storage, checkpoints, cached images, policies and several "
        "coordinators",
        _keys(
            ". coordinators policies",
            "coordinators.*. networks site",
            "nodes.*. kept",
            "vms.*. workload local checkpoints guest kernel initrd append disk_image boot",
            "vms.*. container_image env command files cap_add",
        ),
        _cells(_YES, simulation=LEFT_OUT),
    ),
    "cluster": Setting(
        "all other keys",
        _keys(
            ". name timing networks nodes sites migration_networks quorum personality strict",
            ". properties coordinator san vhds vms affinity_rules group_sets condition",
            "timing. delay threshold",
            "networks.*. subnet display_name role metric gateway",
            "nodes.*. memory networks switches switch_types uplinks processor site weight",
            "nodes.*. personality edition failover_clustering remote_management",
            f"nodes.*. {' '.join(HOST_SETTINGS)}",
            "nodes.*.uplinks.*. networks",
            "migration_networks. order exclude",
            "quorum. mode witness",
            "quorum.witness. disk share cloud",
            "coordinator. networks site",
            "san. networks site luns",
            "san.luns.*. name size use folder",
            "vhds.*. size kind",
            "vms.*. node start ha group resource configuration adapters",
            "vms.*. volume disk disk_kind disks parents iso",
            f"vms.*. {' '.join(VM_SETTINGS)}",
            f"vms.*.adapters.*. {' '.join(ADAPTER_SETTINGS)}",
            "vms.*.disks.*. size kind volume local",
            "affinity_rules.*. type enabled soft groups",
            "group_sets.*. groups providers startup_setting startup_count startup_delay is_global",
            "condition. down paused",
        ),
        _cells(_YES),
    ),
}
DECLARED = frozenset(pattern for setting in SETTINGS.values() for pattern in setting.patterns)


def fabric_refusals(topology: Topology, way: str) -> Iterator[str]:
    """Yield a message for each key of the topology that this way of running cannot apply."""
    refused = [row for row in SETTINGS.values() if isinstance(row.cells.get(way), Unsupported)]
    for use in find_uses(topology):
        if use.pattern not in DECLARED:
            yield f"{use.key}: hvlab does not declare what this key does: remove it"
        yield from (row.refusal(use.key, way) for row in refused if row.covers(use))


def has_link_settings(topology: Topology) -> bool:
    of_links = [row for row in SETTINGS.values() if row.is_of_links]
    return any(row.covers(use) for use in find_uses(topology) for row in of_links)
