"""Every key of a network and of a class, alone and in pairs, and faults, against arithmetic.

No expected value comes from hvlab's link model. Rates are in Mbit/s and delays in ms.
"""

import itertools
import math
import statistics
from dataclasses import dataclass
from functools import partial

from lab.net.fabric.cuts import Cut
from lab.topology.fabric_support import SETTINGS, Unsupported
from tests.live.links.fabrics import FABRICS
from tests.live.links.traffic import Flow, run_traffic

NETWORK_KEYS = {"rate", "delay", "jitter", "loss", "mtu", "duplex"}
CLASS_KEYS = {"priority", "weight", "minimum", "maximum"}
NEEDS = {"jitter": "delay", "loss": "delay"} | dict.fromkeys(["duplex", "mtu", *CLASS_KEYS], "rate")
"""The key without which another one is invalid, or has no effect that can be calculated."""

DELAY_MS = 5
JITTER_MS = 2
LOSS = 0.02
MTU = 576
SECONDS = 2.0
CSV = Flow("csv")
MIGRATION = Flow("migration")


@dataclass(frozen=True)
class Figure:
    """A measured value and the range that it should be in."""

    name: str
    value: float
    low: float
    high: float

    @property
    def holds(self):
        return self.low <= self.value <= self.high

    def __str__(self):
        return f"{self.name}: {self.value:.4g} ({self.low:.4g} to {self.high:.4g})"


def matrix_cases(fabric):
    """Yield each case's name, and a function that yields its figures."""
    all_keys = sorted(NETWORK_KEYS | CLASS_KEYS)
    combinations = {
        tuple(sorted({*pair, *(NEEDS.get(key, key) for key in pair)}))
        for pair in itertools.combinations_with_replacement(all_keys, 2)
        if pair != ("priority", "weight")  # mutually exclusive
    }
    for keys in sorted(combinations):
        rates = (100, 1000) if "rate" in keys and len(keys) <= 2 else (100,)
        for rate in rates:
            name = "+".join(keys).replace("rate", f"{rate}Mbit")
            yield name, partial(_check_keys, fabric, set(keys), rate)
    for name, case in _layouts().items():
        yield name, partial(_check_layout, fabric, **case)
    for rate in (100, 1000):
        yield f"top-class+{rate}Mbit", partial(_check_top_class, fabric, rate)
    for name, case in _faults().items():
        yield f"fault/{name}", partial(_check_faults, fabric, **case)
    yield "fault/heartbeat-loss", partial(_check_heartbeat_loss, fabric)


def _network(keys, rate):
    values = {
        "rate": f"{rate}Mbit/s",
        "delay": f"{DELAY_MS}ms",
        "jitter": f"{JITTER_MS}ms",
        "loss": LOSS,
        "mtu": MTU,
        "duplex": "half",
    }
    network = {key: values[key] for key in keys & NETWORK_KEYS}
    classes = {
        "heartbeat": {"priority": 7},
        "csv": {"priority": 5, "weight": 3, "maximum": "30%"},
        "migration": {"priority": 1, "weight": 1, "minimum": "20%"},
    }
    if keys & CLASS_KEYS:
        network["classes"] = {
            kind: {key: queue[key] for key in keys & queue.keys()}
            for kind, queue in classes.items()
        }
    return network


def _shares(keys):
    """Return each flow's fraction of a saturated link."""
    migration = Flow("migration", "n2", "n1") if "duplex" in keys else MIGRATION
    if not keys & {"duplex", *CLASS_KEYS}:
        return {migration: 1.0}
    csv = 0.8 if "minimum" in keys else 1.0
    if "weight" in keys:
        csv *= 3 / 4
    elif "priority" not in keys:
        csv /= 2
    if "maximum" in keys:
        csv = min(csv, 0.3)
    return {CSV: csv, migration: 1 - csv}


def _check_keys(fabric, keys, rate):
    if isinstance(SETTINGS["mtu"].cells[fabric], Unsupported):
        keys = keys - {"mtu"}
    with FABRICS[fabric](_network(keys, rate)) as wire:
        yield from _check_idle(wire, keys)
        if keys & {"rate", "loss"}:
            for streams in (1, 3):
                yield from _check_saturated(wire, keys, rate, streams)


def _check_idle(wire, keys):
    traffic = run_traffic(wire, [], 3 if "loss" in keys else 1, warm_up_s=0)
    lost = traffic.beats_sent * LOSS if "loss" in keys else 0
    allowed = 3 * math.sqrt(lost)
    yield Figure("idle, datagrams lost", traffic.beats_lost, lost - allowed, lost + allowed)
    first, median, third = (
        1000 * delay_s for delay_s in statistics.quantiles(traffic.beat_delays_s)
    )
    delay = DELAY_MS if "delay" in keys else 0
    yield Figure("idle, delay", median, 0.95 * delay, delay + 1)
    if "jitter" in keys:  # the middle half of a uniform range of twice the jitter
        yield Figure("idle, jitter", third - first, 0.75 * JITTER_MS, 1.25 * JITTER_MS)


def _check_saturated(wire, keys, rate, streams):
    shares = _shares(keys)
    mtu = MTU if "mtu" in keys else 1500
    if "duplex" in keys:  # the shared queue overflows: see `_check_layout`
        traffic = run_traffic(wire, list(shares) * streams, 8, warm_up_s=4)
    else:
        traffic = run_traffic(wire, list(shares) * streams, SECONDS)
    for flow, share in shares.items():
        name = f"{streams} x {flow.kind}"
        if "loss" in keys:
            segments_per_s = 1.22 / (2 * DELAY_MS / 1000 * math.sqrt(LOSS))
            mathis = streams * segments_per_s * (mtu - 52) * 8e-6
            yield Figure(name, _mbit(traffic, [flow]), mathis / 2, mathis * 2)
        else:
            yield _rate_figure(name, _mbit(traffic, [flow]), share, rate, mtu)
    if "loss" in keys:
        return
    if keys & CLASS_KEYS:
        yield Figure("heartbeats lost", traffic.beats_lost, 0, 0)
    elif not keys & {"delay", "duplex"}:
        queue_ms = 1000 * statistics.median(traffic.beat_delays_s)
        yield Figure(f"queue behind {streams}", queue_ms, 1, 15 * streams)


def _mbit(traffic, flows):
    return sum(traffic.received_bytes[flow] for flow in set(flows)) * 8e-6 / traffic.seconds


def _rate_figure(name, measured, share, rate, mtu=1500):
    """A frame has 14 bytes beyond the MTU, and TCP and IP take 52 within it."""
    payload = rate * (mtu - 52) / (mtu + 14)
    if share == 0:
        return Figure(name, measured, 0, 0.05 * payload)
    return Figure(name, measured, 0.95 * share * payload, 1.05 * share * payload)


def _layouts():
    """Return further cases on 100 Mbit/s. `shares` has the fraction for each group of flows."""
    from_n3 = Flow("migration", "n3", "n2")
    return {
        "full-duplex": {"shares": {(CSV,): 1, (Flow("migration", "n2", "n1"),): 1}},
        "two-senders": {"shares": {(CSV, from_n3): 1}},
        "two-senders+classes": {
            "classes": {"csv": {"priority": 5}, "migration": {"minimum": "20%"}},
            "shares": {(CSV,): 0.8, (from_n3,): 0.2},
        },
        "slow-receiver": {
            "nodes": {"n2": {"networks": {"lan": {"rate": "40Mbit/s"}}}},
            "classes": {"csv": {"weight": 3}},
            "shares": {(CSV,): 0.3, (MIGRATION,): 0.1},
        },
        "wan": {
            "nodes": {"n2": {"site": "far"}},
            "sites": {"far": {"wan": {"rate": "40Mbit/s", "delay": "5ms"}}},
            "shares": {(MIGRATION, from_n3): 0.4},
        },
        "maximum-not-reached": {
            "classes": {"csv": {"weight": 30}, "migration": {"weight": 10, "maximum": "60%"}},
            "shares": {(CSV,): 0.75, (MIGRATION,): 0.25},
        },
        "other-classes": {
            "classes": {"client": {"priority": 4}, "storage": {"minimum": "20%"}},
            "shares": {
                (Flow("client"),): 0.75,
                (Flow("storage"),): 0.2,
                (Flow("management"),): 0.05,
            },
        },
    }


def _check_layout(fabric, shares, classes=None, nodes=None, sites=None):
    with FABRICS[fabric]({"rate": "100Mbit/s", "classes": classes or {}}, nodes, sites) as wire:
        # Where a switch port's queue overflows, Reno delivers in bursts, so measure for longer.
        traffic = run_traffic(wire, list(itertools.chain(*shares)), 8, warm_up_s=4)
    for flows, share in shares.items():
        name = " and ".join(flow.kind for flow in flows)
        yield _rate_figure(name, _mbit(traffic, flows), share, 100)


def _check_top_class(fabric, rate):
    with FABRICS[fabric](_network({"rate", "priority"}, rate)) as wire:
        for streams in (1, 2, 4, 8):
            traffic = run_traffic(wire, [MIGRATION] * streams, SECONDS)
            yield _rate_figure(f"{streams} x migration", _mbit(traffic, [MIGRATION]), 1, rate)
            yield Figure("heartbeats lost", traffic.beats_lost, 0, 0)


def fault_on_n1(mbit=0, **fields):
    return Cut(host="n1", network="lan", rate_bytes_per_s=int(mbit * 125_000), **fields)


def _faults():
    """Return faults on n1, of 100 Mbit/s by default. `rates` has one for each group of flows."""
    to_n3 = Flow("migration", "n1", "n3")
    outbound = (MIGRATION, to_n3)
    inbound = (Flow("migration", "n2", "n1"), Flow("migration", "n3", "n1"))
    slow = fault_on_n1(40)
    return {
        "to-two-peers": {"faults": [slow], "rates": {outbound: 40}},
        "from-two-peers": {"faults": [slow], "rates": {inbound: 40}},
        "unlimited-link": {"network": {}, "faults": [slow], "rates": {outbound: 40}},
        "other-direction": {"faults": [fault_on_n1(40, direction="in")], "rates": {outbound: 100}},
        "above-the-topology": {"faults": [fault_on_n1(400)], "rates": {outbound: 100}},
        "with-delay": {"faults": [slow, fault_on_n1(delay_s=0.005)], "rates": {outbound: 40}},
        "one-peer": {
            "faults": [fault_on_n1(40, peer="n2"), fault_on_n1(20, peer="n3")],
            "rates": {(MIGRATION,): 40, (to_n3,): 20},
        },
        "one-class": {
            "faults": [fault_on_n1(20, kind="migration")],
            "rates": {outbound: 20, (CSV,): 80},
        },
        "one-class-of-unlimited-link": {
            "network": {},
            "faults": [fault_on_n1(8, kind="migration")],
            "rates": {outbound: 8},
        },
        "weights": {
            "network": _network({"rate", "weight"}, 100),
            "faults": [slow],
            "rates": {(CSV,): 30, (to_n3,): 10},
        },
        "minimum-fits": {
            "network": _network({"rate", "priority", "minimum"}, 100),
            "faults": [fault_on_n1(50)],
            "rates": {(CSV,): 30, (to_n3,): 20},
        },
        "minimum-does-not-fit": {
            "network": _network({"rate", "priority", "minimum"}, 100),
            "faults": [fault_on_n1(15)],
            "rates": {(CSV,): 12, (to_n3,): 3},
        },
        "cut-of-acknowledgements": {
            "faults": [fault_on_n1(direction="in")],
            "rates": {outbound: 0},
        },
        "cut-of-clients": {
            "faults": [fault_on_n1(kind="client")],
            "rates": {(Flow("client"), Flow("client", "n3", "n1")): 0, outbound: 100},
        },
    }


def _check_faults(fabric, faults, rates, network=None):
    if network is None:
        network = {"rate": "100Mbit/s"}
    with FABRICS[fabric](network) as wire:
        all_flows = list(itertools.chain(*rates))
        traffic = run_traffic(wire, all_flows, 4, warm_up_s=2, faults=tuple(faults))
        for flows, rate in rates.items():
            name = " and ".join(f"{flow.kind} {flow.sender}-{flow.receiver}" for flow in flows)
            yield _rate_figure(name, _mbit(traffic, flows), rate / 100, 100)
        if network:
            wire.set_faults(())
            traffic = run_traffic(wire, [MIGRATION], 1)
            yield _rate_figure("healed", _mbit(traffic, [MIGRATION]), 1, 100)


def _check_heartbeat_loss(fabric):
    with FABRICS[fabric]({}) as wire:
        traffic = run_traffic(wire, [], 4, faults=(fault_on_n1(kind="heartbeat", share=0.2),))
    allowed = 3 * math.sqrt(0.2 * 0.8 / traffic.beats_sent)
    lost = traffic.beats_lost / traffic.beats_sent
    yield Figure("fraction lost", lost, 0.2 - allowed, 0.2 + allowed)
