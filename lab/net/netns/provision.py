"""Create and remove the namespaces and interfaces of a `Plan` through netlink."""

import contextlib
import errno
import os
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

from pyroute2 import IPRoute
from pyroute2.netlink.exceptions import NetlinkError
from pyroute2.netlink.rtnl.tcmsg import plugins as tc_plugins

from lab.net.fabric.shaping import (
    DEFAULT_MINOR,
    ETHERTYPE_ARP,
    MINORS,
    PACKET_MAX,
    ROOT_MINOR,
    TCP_BUFFER_BYTES_MAX,
    Match,
    Shape,
)
from lab.net.netns.naming import port_index
from lab.net.netns.plan import Nic, Plan
from lab.process.namespaces import (
    create_namespace,
    list_namespaces,
    remove_namespace,
    run_in_namespace,
)
from lab.topology.networks import TrafficClass

LOOPBACK = 1
"""The loopback interface's index in every namespace."""

ROOT = 0x10000
"""The HTB qdisc's handle, 1:. Its classes are 1:MINOR."""

QUEUE_HANDLE = 0x1000
NO_IPV6 = ("all", "default")


# pyroute2 does not know this queue, whose options are the same.
tc_plugins.setdefault("bfifo", tc_plugins["pfifo"])


def create(plan: Plan) -> None:
    """Create everything in `plan`. After a failure, call `destroy` to remove the partial result."""
    host_fd = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        for namespace in (plan.switch, *plan.namespaces):
            create_namespace(namespace, lambda: _init_namespace(plan.mark))
        run_in_namespace(plan.switch, lambda: _configure_switch(plan, host_fd))
        for namespace in plan.namespaces:
            nics = [nic for nic in plan.nics if nic.namespace == namespace]
            run_in_namespace(namespace, partial(_configure_host, nics, plan.mark))
        run_in_namespace("", lambda: _configure_host([plan.outside], plan.mark))
    finally:
        os.close(host_fd)


def _init_namespace(mark: str) -> None:
    """Set up a new namespace. IPv6 is disabled so that it sends no unsolicited traffic."""
    for which in NO_IPV6:
        with contextlib.suppress(FileNotFoundError):
            path = Path(f"/proc/sys/net/ipv6/conf/{which}/disable_ipv6")
            path.write_text("1", encoding="ascii")
    for name in ("tcp_rmem", "tcp_wmem"):
        with contextlib.suppress(OSError):  # a container may not set them
            path = Path("/proc/sys/net/ipv4", name)
            least, initial, most = path.read_text(encoding="ascii").split()
            most = str(max(int(most), TCP_BUFFER_BYTES_MAX))
            path.write_text(f"{least} {initial} {most}", encoding="ascii")
    with IPRoute() as kernel:
        kernel.link("set", index=LOOPBACK, state="up", ifalias=mark)


def _configure_switch(plan: Plan, outside: int) -> None:
    with IPRoute() as kernel:
        bridges = {}
        for bridge in plan.bridges:
            kernel.link("add", ifname=bridge.name, kind="bridge", mtu=bridge.mtu)
            bridges[bridge.name] = _index(kernel, bridge.name)
            _set(kernel, bridges[bridge.name], ifalias=plan.mark, state="up")
        for nic in (plan.outside, *plan.nics):
            _create_veth(kernel, nic, outside)
            port = port_index(nic.port)
            _set(kernel, port, master=bridges[nic.bridge], mtu=nic.mtu, ifalias=plan.mark)
            if nic.shape is not None:
                shape_interface(kernel, port, nic.shape)
            _set(kernel, port, state="up")


def _create_veth(kernel: Any, nic: Nic, outside: int) -> None:
    """Create a NIC's veth pair with each end directly in its final namespace."""
    with contextlib.ExitStack() as stack:
        namespace_fd = stack.enter_context(_open(nic.namespace)) if nic.namespace else outside
        peer = {"ifname": nic.name, "net_ns_fd": namespace_fd}
        index = port_index(nic.port)
        kernel.link("add", ifname=nic.port, index=index, kind="veth", peer=peer)


@contextlib.contextmanager
def _open(namespace: str) -> Iterator[int]:
    file = os.open(f"/run/netns/{namespace}", os.O_RDONLY | os.O_CLOEXEC)
    try:
        yield file
    finally:
        os.close(file)


def _configure_host(nics: list[Nic], mark: str) -> None:
    with IPRoute() as kernel:
        for nic in nics:
            index = _index(kernel, nic.name)
            address, _, prefix = nic.address.partition("/")
            _set(kernel, index, mtu=nic.mtu, ifalias=mark)
            kernel.addr("add", index=index, address=address, prefixlen=int(prefix))
            if nic.shape is not None:
                shape_interface(kernel, index, nic.shape)
            _set(kernel, index, state="up")


def reshape(name: str, shape: Shape | None) -> None:
    """Replace the shaping of a live interface in the current namespace. Queued packets are lost."""
    with IPRoute() as kernel:
        index = _index(kernel, name)
        with contextlib.suppress(NetlinkError):  # it had no qdisc
            kernel.tc("del", index=index, root=True)
        if shape is None:
            _set(kernel, index, gso_max_size=PACKET_MAX)
        else:
            shape_interface(kernel, index, shape)


def shape_interface(kernel: Any, index: int, shape: Shape) -> None:
    _set(kernel, index, gso_max_size=shape.packet_bytes)
    kernel.tc("add", "htb", index, ROOT, default=DEFAULT_MINOR)
    kernel.tc(
        "add-class",
        "htb",
        index,
        ROOT + ROOT_MINOR,
        parent=ROOT,
        rate=shape.rate,
        ceil=shape.rate,
        burst=shape.burst,
        cburst=shape.burst,
    )
    for leaf in shape.classes:
        kernel.tc(
            "add-class",
            "htb",
            index,
            ROOT + leaf.minor,
            parent=ROOT + ROOT_MINOR,
            rate=leaf.guaranteed_rate,
            ceil=leaf.ceiling,
            burst=leaf.burst,
            cburst=leaf.ceiling_burst,
            prio=leaf.prio,
            quantum=leaf.quantum,
        )
        handle = (QUEUE_HANDLE + leaf.minor) << 16
        kind = "bfifo" if leaf.queue_bytes else "pfifo"
        limit = leaf.queue_bytes or leaf.queue_packets
        kernel.tc("add", kind, index, handle, parent=ROOT + leaf.minor, limit=limit)
    for match in shape.matches:
        for keys in _keys(match):
            kernel.tc(
                "add-filter",
                "u32",
                index,
                parent=ROOT,
                prio=2 if match.ethertype == ETHERTYPE_ARP else 1,
                protocol=match.ethertype,
                target=ROOT + match.minor,
                keys=keys,
            )


def read_queue_counters(name: str) -> dict[TrafficClass, tuple[int, int]]:
    """Return (sent bytes, dropped packets) for each queue of an interface in this namespace."""
    with IPRoute() as kernel:
        qdiscs = kernel.get_qdiscs(index=_index(kernel, name))
        by_parent = {qdisc["parent"]: qdisc.get_attr("TCA_STATS") for qdisc in qdiscs}
    return {
        kind: (stats["bytes"], stats["drop"])
        for kind, minor in MINORS.items()
        if (stats := by_parent.get(ROOT + minor))
    }


def _keys(match: Match) -> list[list[str]]:
    """Return the u32 filter keys, as value/mask+offset: the IP protocol, then either port."""
    if not match.transport:
        return [["0x0/0x0+0"]]
    transport = f"0x{match.transport << 16:08x}/0x00ff0000+8"
    return [
        [transport, f"0x{match.port << 16:08x}/0xffff0000+20"],
        [transport, f"0x{match.port:08x}/0x0000ffff+20"],
    ]


def _index(kernel: Any, name: str) -> int:
    indexes = kernel.link_lookup(ifname=name)
    if not indexes:
        raise NetlinkError(errno.ENODEV, f"no such interface: {name}")
    return int(indexes[0])


def _set(kernel: Any, index: int, **attributes: Any) -> None:
    kernel.link("set", index=index, **attributes)


def destroy(namespaces: tuple[str, ...], outside: str, mark: str) -> list[str]:
    """Remove the namespaces and the host interface; return those skipped for a foreign mark."""
    foreign = []
    with contextlib.suppress(IndexError):
        if not run_in_namespace("", lambda: _remove_link(outside, mark)):
            foreign.append(outside)
    for namespace in sorted(list_namespaces().intersection(namespaces)):
        if is_ours(namespace, mark):
            remove_namespace(namespace)
        else:
            foreign.append(namespace)
    return foreign


def _remove_link(name: str, mark: str) -> bool:
    """Remove a veth pair if it exists. Return False, and keep it, if it has a foreign mark."""
    with IPRoute() as kernel:
        for link in kernel.get_links():
            if link.get_attr("IFLA_IFNAME") == name:
                if (link.get_attr("IFLA_IFALIAS") or mark) != mark:
                    return False
                kernel.link("del", index=link["index"])
    return True


def is_ours(namespace: str, mark: str) -> bool:
    """Return whether the namespace has `mark` or no mark.

    An unmarked one is left over from an interrupted creation, since no one else knows its name.
    """

    def alias() -> str:
        with IPRoute() as kernel:
            links = list(kernel.get_links(index=LOOPBACK))
        return str(links[0].get_attr("IFLA_IFALIAS") or "") if links else ""

    try:
        return run_in_namespace(namespace, alias) in ("", mark)
    except OSError as exc:
        if exc.errno == errno.EINVAL:  # the name was never bound to a namespace
            return True
        raise


def used_interfaces_and_routes() -> tuple[frozenset[str], tuple[str, ...]]:
    """Return the current namespace's interface names and routed subnets."""

    def read_kernel_state() -> tuple[frozenset[str], tuple[str, ...]]:
        with IPRoute() as kernel:
            links = frozenset(str(link.get_attr("IFLA_IFNAME")) for link in kernel.get_links())
            routes = [
                f"{route.get_attr('RTA_DST')}/{route['dst_len']}"
                for route in kernel.get_routes(family=2)
                if route.get_attr("RTA_DST")
            ]
        return links, tuple(routes)

    return run_in_namespace("", read_kernel_state)
