"""The `netns` fabric: picks free names and addresses, then creates or removes a lab's networks."""

import contextlib
import ipaddress
import os
import signal
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from lab.deploy.relay import RELAY
from lab.errors import LabError, TopologyError
from lab.fabric.layout import USUAL_PORTS, Layout, Ports
from lab.home import Home, read_record
from lab.netns import records
from lab.netns.cuts import Rule
from lab.netns.detours import remarks
from lab.netns.entering import (
    apart,
    identity,
    missing_rights,
    one_at_a_time,
    present,
    processes_in,
)
from lab.netns.naming import Names, tags
from lab.netns.plan import Plan, layout_of, plan, refusal
from lab.netns.wiring import wiring
from lab.process.procfs import boot_id
from lab.topology.topology import Topology
from protocol.units import plural

if TYPE_CHECKING:
    from types import ModuleType

FIRST_OCTET, LAST_OCTET = 16, 250
NOT_OURS = frozenset({169, 170})
"""Third octets of 169.254.0.0/16 that clouds use for their metadata services."""


@dataclass(frozen=True, slots=True)
class Netns:
    """A fabric that gives each program a namespace with addresses in the topology's subnets."""

    ports: Ports = USUAL_PORTS
    name: str = "netns"

    def remarks(self, topology: Topology) -> tuple[str, ...]:
        """Return warnings about rates that cannot be reached.

        Unsupported settings are errors instead.
        """
        return remarks(topology)

    def take(self, topology: Topology, home: Home) -> Layout:
        if refused := refusal(topology):
            raise TopologyError(refused)
        if missing := missing_rights():
            raise LabError(
                f"the netns fabric needs {' and '.join(missing)}: run as root, pass --rootless, "
                "or use --fabric loopback, which needs no privileges"
            )
        records.folder(home).mkdir(mode=0o700, parents=True, exist_ok=True)
        with home.guarded(), one_at_a_time():
            self._give_back(home, topology.name)
            tag, operators = _free(f"{home.root}/{topology.name}")
            names = Names(tag)
            mark = records.mark(home, topology.name, tag)
            wanted = plan(topology, names, mark, operators, self.ports)
            made = records.Made(
                lab=topology.name,
                tag=tag,
                boot_id=boot_id(),
                operators=operators,
                namespaces=(wanted.switch, *wanted.namespaces),
            )
            records.write(home, made)
            holds = wiring(topology, wanted, (), self.ports)
            try:
                apart(lambda: _make(wanted, holds.rules))
            except BaseException as exc:
                self._give_back(home, topology.name)
                if isinstance(exc, OSError) or "netlink" in type(exc).__module__:
                    raise LabError(
                        f"the kernel refused to create a network of {topology.name!r} ({exc}): "
                        "all changes were rolled back; try --fabric loopback"
                    ) from exc
                raise
        layout = layout_of(topology, wanted, self.ports)
        if not holds.detours:
            return layout
        return replace(
            layout,
            relayed=tuple(dict.fromkeys(way.network for way in holds.detours)),
            namespaces={**layout.namespaces, RELAY: wanted.switch},
        )

    def give_back(self, home: Home, lab: str) -> None:
        if not records.folder(home).is_dir():
            return
        with home.guarded():
            self._give_back(home, lab)

    def clear(self, home: Home) -> tuple[str, ...]:
        """Remove this home's leftover namespaces. Those of other homes are left alone."""
        cleared: list[str] = []
        if not records.folder(home).is_dir():
            return ()
        with home.guarded():
            for made in records.recorded(home):
                if not _in_use(home, made.lab):
                    count = len(present().intersection(made.namespaces))
                    _remove(home, made)
                    cleared.append(
                        f"{made.lab}: removed {plural(count, 'leftover network namespace')}"
                    )
        return tuple(cleared)

    def _give_back(self, home: Home, lab: str) -> None:
        for made in records.recorded(home):
            if made.lab == lab:
                _remove(home, made)


def _making() -> "ModuleType":
    """Import `provision` lazily: the netlink library takes longer to load than most commands
    run.
    """
    from lab.netns import making

    return making


def _make(wanted: Plan, rules: tuple[Rule, ...]) -> None:
    from lab.netns import filtering

    _making().make(wanted)
    filtering.prepare(wanted.switch)
    if rules:
        filtering.replace(wanted.switch, rules)


def _in_use(home: Home, lab: str) -> bool:
    if (home.root / "locks").is_dir() and home.is_starting(lab):
        return True
    try:
        record = read_record(home.folder(lab))
    except LabError:
        return True
    return record is not None and record.is_running()


def _remove(home: Home, made: records.Made) -> None:
    """Remove a lab's networks and kill any of its programs that a killed launcher left
    unrecorded.
    """
    if made.boot_id == boot_id():
        spaces = present().intersection(made.namespaces)
        _end_strays(home, made.lab, sorted(spaces))
        mark = records.mark(home, made.lab, made.tag)
        foreign = apart(
            lambda: _making().unmake(made.namespaces, made.names.outside, mark),
        )
        if foreign:
            raise LabError(
                f"cannot remove {', '.join(foreign)}: named like lab {made.lab!r} but marked with "
                "another owner; clean up by hand, then run hvlab down --all"
            )
    records.forget(home, made)


def _end_strays(home: Home, lab: str, namespaces: Sequence[str]) -> None:
    inodes = frozenset(map(identity, namespaces))
    ours = f"{home.folder(lab)}/".encode()
    for pid in processes_in(inodes) if inodes else ():
        with contextlib.suppress(OSError):
            if ours in Path(f"/proc/{pid}/cmdline").read_bytes() and pid != os.getpid():
                os.kill(pid, signal.SIGKILL)


def _free(seed: str) -> tuple[str, str]:
    """Return a tag that no namespace or interface uses, and a subnet that has no route yet."""
    spaces = present()
    links, routes = apart(lambda: _making().taken_here())
    for tag in tags(seed):
        names = Names(tag)
        if names.outside not in links and not any(map(names.owns, spaces)):
            break
    taken = [ipaddress.IPv4Network(route) for route in routes]
    # A route for all of 169.254/16 is no conflict, since the longest prefix wins.
    near = [one for one in taken if one.prefixlen > 16]
    for operators in _subnets(seed):
        subnet = ipaddress.IPv4Network(f"{operators}.0/24")
        if not any(subnet.overlaps(one) for one in near):
            return tag, operators
    raise LabError("no free subnet in 169.254/16: stop a lab with hvlab down")


def _subnets(seed: str) -> Iterator[str]:
    count = LAST_OCTET - FIRST_OCTET + 1
    start = zlib.crc32(seed.encode())
    for offset in range(count):
        octet = FIRST_OCTET + (start + offset) % count
        if octet not in NOT_OURS:
            yield f"169.254.{octet}"
