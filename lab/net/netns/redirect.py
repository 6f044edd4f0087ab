"""Divert marked frames to the relay with a veth pair and a rule."""

import errno

from pyroute2 import IPRoute
from pyroute2.netlink.exceptions import NetlinkError

from lab.net.netns import nftables
from lab.process.namespaces import run_in_thread
from lab.topology.constants import NETNS
from lab.topology.fabric_support import SETTINGS


def create_veth_pair(end: str, other: str, mtu: int) -> None:
    """Create a veth pair, replacing one left by a relay that failed to start."""

    def make() -> None:
        with IPRoute() as kernel:
            for index in kernel.link_lookup(ifname=end):
                kernel.link("del", index=index)
            kernel.link("add", ifname=end, kind="veth", peer={"ifname": other})
            for name in (end, other):
                index = kernel.link_lookup(ifname=name)[0]
                kernel.link("set", index=index, mtu=mtu, state="up")

    run_in_thread(make)


def divert(ports: tuple[str, ...], towards: str) -> None:
    """Redirect marked frames that leave through `ports` to the interface `towards`."""

    def make() -> None:
        with IPRoute() as kernel:
            index = kernel.link_lookup(ifname=towards)[0]
        nftables.divert(ports, index)

    try:
        run_in_thread(make)
    except NetlinkError as exc:
        if exc.code not in (errno.EOPNOTSUPP, errno.ENOENT):
            raise
        raise SETTINGS["delay"].kernel_refusal(NETNS, exc.args[-1]) from exc
