"""Change the link faults of a running lab, with rollback on failure."""

import asyncio
import contextlib
import dataclasses
from functools import partial

from cli.errors import Inconclusive
from lab.common.errors import LabError
from lab.deploy.launch import Programs
from lab.deploy.relay import relay_argv, relay_record
from lab.deploy.supervisor import READY_TIMEOUT_S
from lab.net.fabric.cuts import Cut
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.netns import nftables, provision, records
from lab.net.netns.plan import plan
from lab.net.netns.wiring import LinkConfig, link_config
from lab.net.relay.client import request_relay
from lab.net.relay.faults import dump
from lab.net.relay.plan import RELAY
from lab.process.home import Home, LabRecord, read_record, update_record
from lab.process.namespaces import run_in_namespace, run_in_thread
from lab.process.spawn import kill, spawn, wait_until_ready
from lab.topology.topology import load_topology
from protocol.advice import advise
from protocol.units import plural


def rewire(
    record: LabRecord,
    before: tuple[Cut, ...],
    after: tuple[Cut, ...],
    *,
    reshapes_all: bool = False,
) -> None:
    """Replace the faults `before` with `after`. Rolls back on LabError or Inconclusive."""
    allocation = records.find_by_lab(Home.containing(record), record.name)
    if allocation is None:
        raise LabError(
            f"lab {record.name!r} no longer has its networks: run hvlab down --keep and then "
            f"{advise('up --name', record.name)}"
        )
    topology = load_topology(record.topology_path)
    net_plan = plan(topology, allocation.names, "", allocation.operators, DEFAULT_PORTS)
    old, new = (link_config(topology, net_plan, cuts, DEFAULT_PORTS) for cuts in (before, after))
    if reshapes_all:
        old = dataclasses.replace(old, shapes={})
    record = read_record(record.state_dir) or record
    if new.detours and not record.relays:
        record = _start_relay(record, net_plan.switch, new)
    try:
        _apply(record, net_plan.switch, old, new)
    except BaseException:
        with contextlib.suppress(Exception):  # report the original error
            _apply(record, net_plan.switch, new, old)
        raise


def _apply(record: LabRecord, switch: str, old: LinkConfig, new: LinkConfig) -> None:
    if record.relays and old.faults != new.faults:
        request_relay(record, {"do": "hurt", "faults": dump(new.faults)})
    for end, shape in new.shapes.items():
        if end not in old.shapes or old.shapes[end] != shape:
            run_in_namespace(end.namespace, partial(provision.reshape, end.interface, shape))
    installed = nftables.replace(switch, new.rules)
    if installed != len(new.rules):
        raise Inconclusive(
            f"set {plural(len(new.rules), 'rule')}, but the kernel reports {installed}"
        )


def _start_relay(record: LabRecord, switch: str, new: LinkConfig) -> LabRecord:
    """Start a relay in the switch namespace and return the updated record.

    No traffic uses it yet.
    """
    argv, log = relay_argv(Programs().relay, record), record.log_path(RELAY)
    started = spawn(RELAY, argv, log, namespace=switch)
    relay = relay_record(started, argv, (path.network for path in new.detours), switch)
    updated = update_record(record, lambda now: dataclasses.replace(now, relays=(relay,)))
    try:
        run_in_thread(lambda: asyncio.run(wait_until_ready(started, READY_TIMEOUT_S)))
    except BaseException:
        run_in_thread(lambda: asyncio.run(kill([started.process])))
        update_record(record, lambda now: dataclasses.replace(now, relays=()))
        raise
    return updated
