"""The `netns` fabric: picks free names and addresses, then creates or removes a lab's networks."""

import contextlib
import ipaddress
import os
import signal
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from lab.common.errors import LabError
from lab.net.fabric.cuts import Rule
from lab.net.fabric.layout import DEFAULT_PORTS, Layout, Ports
from lab.net.netns import records
from lab.net.netns.naming import Names, tags
from lab.net.netns.plan import Plan, layout_of, plan
from lab.net.netns.wiring import link_config
from lab.net.relay.plan import RELAY
from lab.process.home import Home, find_record
from lab.process.namespaces import (
    identity,
    list_namespaces,
    machine_lock,
    missing_capabilities,
    processes_in,
    run_in_thread,
)
from lab.process.procfs import boot_id
from lab.topology.topology import Topology
from protocol.units import plural

FIRST_OCTET, LAST_OCTET = 16, 250
METADATA_OCTETS = frozenset({169, 170})
"""Third octets of 169.254.0.0/16 that clouds use for their metadata services."""


@dataclass(frozen=True, slots=True)
class NetnsFabric:
    """A fabric that gives each program a namespace with addresses in the topology's subnets."""

    ports: Ports = DEFAULT_PORTS
    name: str = "netns"

    def allocate(self, topology: Topology, home: Home) -> Layout:
        if missing := missing_capabilities():
            raise LabError(
                f"the netns fabric needs {' and '.join(missing)}: run as root, pass --rootless, "
                "or use --fabric loopback, which needs no privileges"
            )
        records.folder(home).mkdir(mode=0o700, parents=True, exist_ok=True)
        with home.lock(), machine_lock():
            self._release(home, topology.name)
            tag, operators = _find_free_tag_and_subnet(f"{home.root}/{topology.name}")
            names = Names(tag)
            mark = records.mark(home, topology.name, tag)
            wanted = plan(topology, names, mark, operators, self.ports)
            allocation = records.Allocation(
                lab=topology.name,
                tag=tag,
                boot_id=boot_id(),
                operators=operators,
                namespaces=(wanted.switch, *wanted.namespaces),
            )
            records.write(home, allocation)
            initial = link_config(topology, wanted, (), self.ports)
            try:
                run_in_thread(lambda: _create(wanted, initial.rules))
            except BaseException as exc:
                self._release(home, topology.name)
                if isinstance(exc, OSError) or "netlink" in type(exc).__module__:
                    raise _refusal(topology.name, exc) from exc
                raise
        layout = layout_of(topology, wanted, self.ports)
        if not initial.detours:
            return layout
        return replace(
            layout,
            relayed=tuple(dict.fromkeys(path.network for path in initial.detours)),
            namespaces={**layout.namespaces, RELAY: wanted.switch},
        )

    def release(self, home: Home, lab: str) -> None:
        if not records.folder(home).is_dir():
            return
        with home.lock():
            self._release(home, lab)

    def clear(self, home: Home) -> tuple[str, ...]:
        """Remove this home's leftover namespaces. Those of other homes are left alone."""
        cleared: list[str] = []
        if not records.folder(home).is_dir():
            return ()
        with home.lock():
            for allocation in records.read_all(home):
                if not _in_use(home, allocation.lab):
                    count = len(list_namespaces().intersection(allocation.namespaces))
                    _remove(home, allocation)
                    cleared.append(
                        f"{allocation.lab}: removed {plural(count, 'leftover network namespace')}"
                    )
        return tuple(cleared)

    def _release(self, home: Home, lab: str) -> None:
        for allocation in records.read_all(home):
            if allocation.lab == lab:
                _remove(home, allocation)


def _create(wanted: Plan, rules: tuple[Rule, ...]) -> None:
    # Imported on use: the netlink library takes longer to load than most commands run.
    from lab.net.netns import nftables, provision

    provision.create(wanted)
    nftables.prepare(wanted.switch)
    if rules:
        nftables.replace(wanted.switch, rules)


def _refusal(lab: str, error: BaseException) -> LabError:
    from lab.net.netns.kernel_features import kernel_problem  # deferred: as in `_create`

    cause = error if isinstance(error, OSError) else error.args[-1]
    problem = kernel_problem() or "the kernel refused it"
    return LabError(
        f"cannot create a network of {lab!r} ({cause}): {problem}. "
        "All changes were rolled back; try --fabric loopback"
    )


def _in_use(home: Home, lab: str) -> bool:
    if (home.root / "locks").is_dir() and home.is_starting(lab):
        return True
    try:
        record = find_record(home.folder(lab))
    except LabError:
        return True
    return record is not None and record.is_running()


def _remove(home: Home, allocation: records.Allocation) -> None:
    """Remove a lab's networks and kill any of its programs that a killed launcher left
    unrecorded.
    """
    if allocation.boot_id == boot_id():
        from lab.net.netns import provision

        spaces = list_namespaces().intersection(allocation.namespaces)
        _kill_strays(home, allocation.lab, sorted(spaces))
        mark = records.mark(home, allocation.lab, allocation.tag)
        foreign = run_in_thread(
            lambda: provision.destroy(allocation.namespaces, allocation.names.outside, mark)
        )
        if foreign:
            raise LabError(
                f"cannot remove {', '.join(foreign)}: named like lab {allocation.lab!r} but "
                "marked with another owner; clean up by hand, then run hvlab down --all --keep"
            )
    records.delete(home, allocation)


def _kill_strays(home: Home, lab: str, namespaces: Sequence[str]) -> None:
    inodes = frozenset(map(identity, namespaces))
    lab_prefix = f"{home.folder(lab)}/".encode()
    for pid in processes_in(inodes) if inodes else ():
        with contextlib.suppress(OSError):
            if lab_prefix in Path(f"/proc/{pid}/cmdline").read_bytes() and pid != os.getpid():
                os.kill(pid, signal.SIGKILL)


def _find_free_tag_and_subnet(seed: str) -> tuple[str, str]:
    """Return a tag that no namespace or interface uses, and a subnet that has no route yet."""
    from lab.net.netns import provision

    spaces = list_namespaces()
    links, routes = run_in_thread(provision.used_interfaces_and_routes)
    for tag in tags(seed):
        names = Names(tag)
        if names.outside not in links and not any(map(names.owns, spaces)):
            break
    taken = [ipaddress.IPv4Network(route) for route in routes]
    # A route for all of 169.254/16 is no conflict, since the longest prefix wins.
    specific = [used for used in taken if used.prefixlen > 16]
    for operators in _subnets(seed):
        subnet = ipaddress.IPv4Network(f"{operators}.0/24")
        if not any(subnet.overlaps(used) for used in specific):
            return tag, operators
    raise LabError("no free subnet in 169.254/16: stop a lab with hvlab down --keep")


def _subnets(seed: str) -> Iterator[str]:
    count = LAST_OCTET - FIRST_OCTET + 1
    start = zlib.crc32(seed.encode())
    for offset in range(count):
        octet = FIRST_OCTET + (start + offset) % count
        if octet not in METADATA_OCTETS:
            yield f"169.254.{octet}"
