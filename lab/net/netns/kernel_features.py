"""Finds the kernel options that the netns fabric needs and this kernel lacks, by trying each.

The kernel's own error names no option, and its configuration is often not readable.
"""

import errno
from collections.abc import Callable
from dataclasses import dataclass

from pyroute2 import IPRoute
from pyroute2.netlink.exceptions import NetlinkError

from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.fabric.shaping import shape
from lab.net.netns import nftables, provision
from lab.process.namespaces import enter_new_namespace, run_in_thread
from lab.topology.networks import Queue, TrafficClass
from protocol.io.os_errors import in_words

UNSUPPORTED = (errno.EOPNOTSUPP, errno.ENOENT, errno.EAFNOSUPPORT, errno.EPROTONOSUPPORT)


@dataclass(frozen=True, slots=True)
class Feature:
    options: str
    needed_for: str
    use: Callable[[], None]


def _add_bridge() -> None:
    with IPRoute() as kernel:
        kernel.link("add", ifname="bridge", kind="bridge")


def _add_veth_pair() -> None:
    with IPRoute() as kernel:
        kernel.link("add", ifname="one", kind="veth", peer={"ifname": "other"})


def _limit_rate(queues: dict[str, Queue]) -> None:
    provision.reshape("lo", shape(1_000_000, queues, mtu=1500, ports=DEFAULT_PORTS))


FEATURES = (
    Feature("BRIDGE", "every network", _add_bridge),
    Feature("VETH", "every network", _add_veth_pair),
    Feature("NF_TABLES_BRIDGE", "every network", lambda: nftables.prepare("")),
    Feature("NET_SCH_HTB", "rates", lambda: _limit_rate({})),
    Feature(
        "NET_CLS_U32 with NET_SCH_HTB",
        "traffic classes",
        lambda: _limit_rate({TrafficClass.HEARTBEAT.value: Queue(priority=1)}),
    ),
    Feature(
        "NFT_FWD_NETDEV with NETFILTER_EGRESS",
        "delays",
        lambda: nftables.divert(["lo"], provision.LOOPBACK),
    ),
)


def kernel_problem() -> str | None:
    """Name what the kernel lacks, or return None. It needs the fabric's capabilities."""
    problems = [problem for feature in FEATURES if (problem := _try(feature))]
    return "; ".join(dict.fromkeys(problems)) or None


def _try(feature: Feature) -> str | None:
    def use_in_new_namespace() -> str | None:
        try:
            enter_new_namespace()
        except OSError as error:
            return f"cannot create a network namespace ({error.strerror}), which needs NET_NS"
        try:
            feature.use()
        except (NetlinkError, OSError) as error:
            number = error.errno if isinstance(error, OSError) else error.code
            if number in UNSUPPORTED:
                return f"the kernel lacks {feature.options}, for {feature.needed_for}"
            return f"a trial of {feature.options} failed with {in_words(error)}"
        return None

    return run_in_thread(use_in_new_namespace)
