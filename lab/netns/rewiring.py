"""Change the link faults of a running lab, with rollback on failure."""

import asyncio
import contextlib
import dataclasses
from functools import partial

from cli.errors import Inconclusive
from lab.deploy.relay import RELAY, relay_argv, relay_record
from lab.deploy.supervisor import PROGRAMS, READY_WITHIN_S
from lab.errors import LabError
from lab.fabric.layout import USUAL_PORTS
from lab.home import Home, LabRecord, read_record, update_record
from lab.netns import filtering, making, records
from lab.netns.cuts import Cut
from lab.netns.entering import apart, inside
from lab.netns.plan import plan
from lab.netns.wiring import Wiring, wiring
from lab.process.spawn import kill, ready, spawn
from lab.relay.asking import ask_relay
from lab.relay.faults import dump
from lab.topology.topology import load_topology
from protocol.units import plural


def rewire(record: LabRecord, before: tuple[Cut, ...], after: tuple[Cut, ...]) -> None:
    """Replace the faults `before` with `after`. Rolls back on LabError or Inconclusive."""
    made = records.of_lab(Home.of(record), record.name)
    if made is None:
        raise LabError(f"lab {record.name!r} no longer has its networks: stop it with hvlab down")
    topology = load_topology(record.topology_path)
    made_of = plan(topology, made.names, "", made.operators, USUAL_PORTS)
    old, new = (wiring(topology, made_of, cuts, USUAL_PORTS) for cuts in (before, after))
    record = read_record(record.state_dir) or record
    if new.detours and not record.relays:
        record = _with_relay(record, made_of.switch, new)
    try:
        _change(record, made_of.switch, old, new)
    except BaseException:
        with contextlib.suppress(Exception):  # report the original error
            _change(record, made_of.switch, new, old)
        raise


def _change(record: LabRecord, switch: str, old: Wiring, new: Wiring) -> None:
    if record.relays and old.faults != new.faults:
        ask_relay(record, {"do": "hurt", "faults": dump(new.faults)})
    for end, shape in new.shapes.items():
        if old.shapes[end] != shape:
            inside(end.namespace, partial(making.reshape, end.interface, shape))
    shown = filtering.replace(switch, new.rules)
    if shown != len(new.rules):
        raise Inconclusive(f"set {plural(len(new.rules), 'rule')}, but the kernel reports {shown}")


def _with_relay(record: LabRecord, switch: str, new: Wiring) -> LabRecord:
    """Start a relay in the switch namespace and return the updated record.

    No traffic uses it yet.
    """
    argv, log = relay_argv(PROGRAMS.relay, record), record.log_path(RELAY)
    started = spawn(RELAY, argv, log, namespace=switch)
    relay = relay_record(started, argv, (way.network for way in new.detours), switch)
    known = update_record(record, lambda now: dataclasses.replace(now, relays=(relay,)))
    try:
        apart(lambda: asyncio.run(ready(started, READY_WITHIN_S)))
    except BaseException:
        apart(lambda: asyncio.run(kill([started.process])))
        update_record(record, lambda now: dataclasses.replace(now, relays=()))
        raise
    return known
