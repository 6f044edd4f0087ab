"""What `hvlab fault cut`, `lose`, `slow` and `heal` do to a lab's wires: in the kernel's rules on
the fabric netns, in the relay on loopback.
"""

import json
from collections.abc import Callable
from dataclasses import asdict, replace
from pathlib import Path

from lab.errors import LabError, UnknownNode
from lab.fabric.layout import COMPOSE, USUAL_PORTS
from lab.home import LabRecord, locked
from lab.netns import detours, records
from lab.netns.cuts import Cut, Way, healed, with_cut
from lab.netns.plan import hosts
from lab.netns.shaping import RATE_MIN
from lab.relay.asking import ask_relay
from lab.relay.faults import Fault, classes_of, dump, faults_of
from lab.relay.plan import Door, load
from lab.topology.marked_yaml import did_you_mean
from lab.topology.networks import CLASSES, hosts_on
from lab.topology.topology import load_topology
from protocol.units import exact_bit_rate

NETNS = "netns"
WAYS = ("both", "out", "in")


def wanted(
    record: LabRecord,
    host: str,
    *,
    network: str | None = None,
    peer: str | None = None,
    way: str = "both",
    kind: str | None = None,
    port: int | None = None,
    share: float = 1.0,
) -> tuple[Cut, ...]:
    """The cuts that are meant, one for each network; LabError says what is off."""
    if not _has_rules(record) and not record.relays:
        raise LabError(
            f"lab {record.name!r} has nothing between its programs that could cut or slow a wire: "
            f"start it with hvlab up --relay, or with --fabric {NETNS}"
        )
    topology = load_topology(record.topology_path)
    for name in (host, *((peer,) if peer else ())):
        if name not in hosts(topology):
            known = ", ".join(hosts(topology))
            raise UnknownNode(f"lab {record.name!r} has no {name!r}: it has {known}")
    if peer == host:
        raise LabError(f"{host} has no wire to itself: name another node, or leave --peer out")
    if network is not None and network not in topology.networks:
        raise LabError(
            f"there is no network {network!r}: {did_you_mean(network, topology.networks)}"
        )
    if kind is not None and kind not in CLASSES:
        raise LabError(f"{kind!r} is no class of traffic: {did_you_mean(kind, CLASSES)}")
    if way not in WAYS:
        raise LabError(f"{way!r} is no way: {did_you_mean(way, WAYS)}")
    found = [
        net
        for net in (topology.networks if network is None else (network,))
        if host in hosts_on(topology, net) and (not peer or peer in hosts_on(topology, net))
    ]
    if not found:
        others = f" with {peer}" if peer else ""
        raise LabError(f"{host} shares no such network{others}: nothing can be cut")
    chosen: Way = "out" if way == "out" else "in" if way == "in" else "both"
    return tuple(
        Cut(
            host=host,
            network=net,
            peer=peer or "",
            way=chosen,
            kind=kind or "",
            port=port or 0,
            share=share,
        )
        for net in found
    )


def slowed(
    record: LabRecord, where: tuple[Cut, ...], rate_bytes_per_s: int, delay_s: float
) -> tuple[Cut, ...]:
    """The same wires with a lower rate, a longer delay or both, each a fault of its own."""
    if record.fabric == NETNS and 0 < rate_bytes_per_s < RATE_MIN:
        raise LabError(
            f"{exact_bit_rate(rate_bytes_per_s)} is slower than the fabric {NETNS} can make a "
            f"wire: choose at least {exact_bit_rate(RATE_MIN)}"
        )
    rates = [replace(one, rate_bytes_per_s=rate_bytes_per_s) for one in where if rate_bytes_per_s]
    return (*rates, *(replace(one, delay_s=delay_s) for one in where if delay_s))


def cut(record: LabRecord, more: tuple[Cut, ...]) -> tuple[Cut, ...]:
    """All that is cut from now on."""
    _check_relayed(record, more)

    def change(now: tuple[Cut, ...]) -> tuple[Cut, ...]:
        for one in more:
            now = with_cut(now, one)
        return now

    return _change(record, change)


def heal(record: LabRecord, less: tuple[Cut, ...]) -> tuple[Cut, ...]:
    """All that is still cut."""

    def change(now: tuple[Cut, ...]) -> tuple[Cut, ...]:
        for one in less:
            now = healed(now, one)
        return now

    return _change(record, change)


def heal_all(record: LabRecord) -> tuple[Cut, ...]:
    return _change(record, lambda _now: ())


def _has_rules(record: LabRecord) -> bool:
    """Whether the kernel is between its programs, which can drop what passes."""
    return record.fabric == NETNS or record.fabric == COMPOSE


def _check_relayed(record: LabRecord, cuts: tuple[Cut, ...]) -> None:
    """On loopback only what goes through the relay can be hurt, and all of it or nothing is."""
    if record.fabric == COMPOSE and any(one.slows for one in cuts):
        raise LabError("wires between containers can be cut, not slowed: --fabric netns does both")
    if not _has_rules(record):
        relayed = record.relays[0].networks
        if direct := [one.network for one in cuts if one.network not in relayed]:
            other = f"choose --network {relayed[0]}, or " if relayed else ""
            raise LabError(
                f"nothing is between the programs of lab {record.name!r} on {', '.join(direct)}: "
                f"{other}start the lab with hvlab up --relay"
            )
    by_class = [one for one in cuts if one.slows or not _has_rules(record)]
    if any(one.port and not classes_of(one, doors(record)) for one in by_class):
        of_class = f" for {cuts[0].kind} traffic" if cuts[0].kind else ""
        raise LabError(
            f"no program of a lab listens on port {cuts[0].port}{of_class}: name a --class alone"
        )


def _change(
    record: LabRecord, change: Callable[[tuple[Cut, ...]], tuple[Cut, ...]]
) -> tuple[Cut, ...]:
    with locked(_lock(record)):
        before = records.cuts(record.state_dir)
        after = change(before)
        if record.fabric == NETNS:
            from lab.netns.rewiring import rewire  # loads what speaks netlink

            rewire(record, before, after)
        elif record.fabric == COMPOSE:
            from lab.containers.faults import rewire as rewire_containers

            rewire_containers(record, after)
        else:
            _set_in_relay(record, after)
        records.write_cuts(record.state_dir, after)
    return after


def _set_in_relay(record: LabRecord, cuts: tuple[Cut, ...]) -> None:
    ask_relay(record, {"do": "hurt", "faults": dump(faults(record, cuts))})


def faults(record: LabRecord, cuts: tuple[Cut, ...]) -> list[Fault]:
    """What these cuts do to the ways between hosts."""
    known = doors(record)
    return [fault for one in cuts for fault in faults_of(one, known)]


def doors(record: LabRecord) -> list[Door]:
    """By which ports classes are told: what the lab's relay listens on, if it is between them."""
    if record.fabric == NETNS:
        return detours.doors(USUAL_PORTS)
    if not record.relays:
        return []
    return load(json.loads((record.state_dir / "relay.json").read_text(encoding="utf-8")))


def _lock(record: LabRecord) -> Path:
    return record.state_dir / "cuts.lock"


def described(one: Cut) -> str:
    """As `node1 to everybody on migration, class heartbeat`."""
    direction = {"both": "with", "out": "to", "in": "from"}[one.way]
    what = (f", class {one.kind}" if one.kind else "") + (f", port {one.port}" if one.port else "")
    share = "" if one.share >= 1.0 else f", {one.share * 100:g}% of it"
    rate = f", at {exact_bit_rate(one.rate_bytes_per_s)}" if one.rate_bytes_per_s else ""
    delay = f", {one.delay_s * 1000:g} ms later" if one.delay_s else ""
    where = f"{one.host} {direction} {one.peer or 'everybody'} on {one.network}"
    return f"{where}{what}{share}{rate}{delay}"


def public(now: tuple[Cut, ...]) -> list[dict[str, object]]:
    return [asdict(one) for one in now]
