"""Declares, for each setting that depends on the fabric, how each fabric applies it or why not.

A fabric ignores no setting. The refusals, the manual's table and a test of each cell derive from
`SETTINGS`.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from lab.common.errors import NotEmulated
from lab.topology.constants import COMPOSE, LOOPBACK, NETNS
from lab.topology.networks import Wire, nic_overrides
from lab.topology.topology import Topology
from protocol.units import exact_bit_rate

FABRIC_NAMES = (LOOPBACK, NETNS, COMPOSE)

DEFAULT_MTU = 1500
KERNEL_RATE_MAX = 34 * 10**9 // 8
"""Bytes per second: the highest rate that fits HTB's netlink interface."""

KERNEL_RATE_MIN = 250
"""Bytes per second: the lowest rate at which a burst of the largest packets still fits."""

Finder = Callable[[Topology], Iterator[str]]
"""Yields the keys of a topology that use a setting, such as `networks.lan.delay`."""


@dataclass(frozen=True, slots=True)
class Applied:
    how: str
    modules: tuple[str, ...] = ()
    """What the host's kernel needs for it."""


@dataclass(frozen=True, slots=True)
class Unsupported:
    reason: str


@dataclass(frozen=True, slots=True)
class Setting:
    title: str
    find: Finder
    cells: Mapping[str, Applied | Unsupported]
    """By fabric."""

    is_of_links: bool = True

    def refusal(self, key: str, fabric: str) -> str:
        cell = self.cells[fabric]
        assert isinstance(cell, Unsupported)
        able = [name for name, other in self.cells.items() if isinstance(other, Applied)]
        return (
            f"{key}: the {fabric} fabric cannot apply {self.title}, because {cell.reason}: "
            f"remove the setting, or use --fabric {' or '.join(able)}"
        )

    def kernel_refusal(self, fabric: str, error: object) -> NotEmulated:
        """Return the error for a kernel that has refused what the fabric needs."""
        cell = self.cells[fabric]
        assert isinstance(cell, Applied)
        return NotEmulated(
            f"the host's kernel cannot apply {self.title} ({error}): it needs "
            f"{', '.join(cell.modules)}. Provide that, remove the setting, or use --fabric "
            f"{LOOPBACK}"
        )


def _wires(topology: Topology) -> Iterator[tuple[str, Wire]]:
    """Yield each network and NIC with its key."""
    for name, network in topology.networks.items():
        yield f"networks.{name}", network
        for node in topology.nodes:
            yield f"nodes.{node}.networks.{name}", nic_overrides(topology, node, name)


def _link_key(field: str, counts: Callable[[int | str], bool] = bool) -> Finder:
    def find(topology: Topology) -> Iterator[str]:
        for key, wire in _wires(topology):
            value = getattr(wire, field, None)
            if value is not None and counts(value):
                yield f"{key}.{field}"

    return find


def _key(name: str, is_used: Callable[[Topology], object]) -> Finder:
    return lambda topology: iter([name] if is_used(topology) else [])


def _wans(topology: Topology) -> Iterator[str]:
    return (f"sites.{name}.wan" for name, site in topology.sites.items() if site.wan != Wire())


def _fits_kernel(rate: int | str) -> bool:
    return KERNEL_RATE_MIN <= int(rate) <= KERNEL_RATE_MAX


_RELAY = Applied("By the relay")
_DIVERTED = {
    LOOPBACK: _RELAY,
    NETNS: Applied("By the relay", ("Linux 5.19", "nft_fwd_netdev")),
    COMPOSE: Applied(
        "By the relay",
        ("act_mirred", "cls_u32", "on a client network Linux 5.16 and nft_fwd_netdev"),
    ),
}
_BEYOND_HTB = Unsupported("the kernel's HTB does not take such a rate")


def _by_kernel(*modules: str) -> dict[str, Applied | Unsupported]:
    """A container also needs modules to redirect what it receives."""
    return {
        LOOPBACK: _RELAY,
        NETNS: Applied("By the kernel", modules),
        COMPOSE: Applied(
            "By the kernel", tuple(dict.fromkeys((*modules, "act_mirred", "cls_u32")))
        ),
    }


def _not_in_containers(reason: str) -> dict[str, Applied | Unsupported]:
    return {LOOPBACK: Applied("Yes"), NETNS: Applied("Yes"), COMPOSE: Unsupported(reason)}


SETTINGS: Mapping[str, Setting] = {
    "rate": Setting("a rate", _link_key("rate"), _by_kernel("sch_htb")),
    "extreme-rate": Setting(
        f"a rate below {exact_bit_rate(KERNEL_RATE_MIN)} or above "
        f"{exact_bit_rate(KERNEL_RATE_MAX)}",
        _link_key("rate", lambda rate: not _fits_kernel(rate)),
        {LOOPBACK: _RELAY, NETNS: _BEYOND_HTB, COMPOSE: _BEYOND_HTB},
    ),
    "classes": Setting("traffic classes", _link_key("classes"), _by_kernel("sch_htb", "cls_u32")),
    "loss": Setting(
        "loss",
        _link_key("loss"),
        {
            LOOPBACK: _RELAY,
            NETNS: Applied("By the kernel", ("nf_tables",)),
            COMPOSE: Applied("By the kernel", ("nf_tables",)),
        },
    ),
    "delay": Setting("a delay", _link_key("delay"), _DIVERTED),
    "jitter": Setting("jitter", _link_key("jitter"), _DIVERTED),
    "duplex": Setting("half duplex", _link_key("duplex", lambda mode: mode == "half"), _DIVERTED),
    "wan": Setting("a site's WAN link", _wans, _DIVERTED),
    "mtu": Setting(
        f"an MTU other than {DEFAULT_MTU}",
        _link_key("mtu", lambda mtu: mtu != DEFAULT_MTU),
        {
            LOOPBACK: Unsupported(f"the relay counts all packets as {DEFAULT_MTU} bytes"),
            NETNS: Applied("By the kernel"),
            COMPOSE: Applied("By the kernel"),
        },
    ),
    "chap": Setting(
        "CHAP on the SAN",
        _key("san.chap", lambda topology: topology.san and topology.san.chap),
        _not_in_containers("its secret would be written to the Compose file"),
        is_of_links=False,
    ),
    "winrm": Setting(
        "WinRM",
        _key("winrm", lambda topology: topology.winrm),
        _not_in_containers("its nodes have no WinRM endpoints"),
        is_of_links=False,
    ),
    "kvm": Setting(
        "the accelerator kvm",
        _key("accelerator", lambda topology: topology.accelerator == "kvm"),
        _not_in_containers("containers get no access to KVM"),
        is_of_links=False,
    ),
}


def fabric_refusals(topology: Topology, fabric: str) -> Iterator[str]:
    """Yield a message for each key of the topology that the fabric cannot apply."""
    for setting in SETTINGS.values():
        if isinstance(setting.cells.get(fabric), Unsupported):
            for key in setting.find(topology):
                yield setting.refusal(key, fabric)


def require_supported(topology: Topology, fabric: str) -> None:
    """Raise NotEmulated for the first setting that the fabric cannot apply."""
    if refusal := next(fabric_refusals(topology, fabric), None):
        raise NotEmulated(refusal)


def has_link_settings(topology: Topology) -> bool:
    return any(any(setting.find(topology)) for setting in SETTINGS.values() if setting.is_of_links)
