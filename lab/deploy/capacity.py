"""Check that this machine has the processors for a lab's heartbeats.

Every node sends one to every other on each network, so the cost grows with the square of the nodes.
"""

import contextlib
import math
import os
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from lab.net.relay.plan import relayed_networks
from lab.topology.topology import Topology

AGENT_CPU_S = 110e-6
"""Processor time of both agents for a heartbeat, including answers; see the benchmark `scale`."""

RELAY_CPU_S = 60e-6
"""The same for the relay, which has one thread."""

WARN_SHARE = 0.7
REFUSE_SHARE = 1.5
"""Above 1, because the machine may be faster than the one on which the costs were measured."""

CPU_QUOTA = Path("/sys/fs/cgroup/cpu.max")


@dataclass(frozen=True, slots=True)
class Overload:
    message: str
    is_fatal: bool


def find_overload(topology: Topology, fabric: str) -> Overload | None:
    relayed = relayed_networks(topology) if fabric == "loopback" else ()
    return check_heartbeat_load(topology, usable_processors(), relayed)


def usable_processors(quota_file: Path = CPU_QUOTA) -> float:
    """Return how many processors this process may use, also under a container's quota."""
    count = len(os.sched_getaffinity(0))
    with contextlib.suppress(OSError, ValueError):  # "max" means no quota
        quota, period = map(int, quota_file.read_text().split())
        return min(count, quota / period)
    return count


def check_heartbeat_load(
    topology: Topology, processors: float, relayed: Collection[str] = ()
) -> Overload | None:
    """Return a warning or a refusal if the heartbeats need most of the processors or more."""
    delay_s = topology.timing.delay
    nodes = Counter(network for node in topology.members for network in topology.networks_of(node))
    rates = {network: count * (count - 1) / delay_s for network, count in nodes.items()}
    rate = sum(rates.values())
    relay = sum(rates.get(network, 0) for network in relayed) * RELAY_CPU_S
    total = rate * AGENT_CPU_S + relay
    share = max(total / processors, relay)
    if share <= WARN_SHARE:
        return None
    need = (
        f"{total:.1f} processors, and this machine has {processors:g}"
        if total / processors >= relay
        else f"{relay:.1f} processors in the relay, which can use only one"
    )
    enough_ms = math.ceil(delay_s * share / WARN_SHARE * 20) * 50
    is_fatal = share > REFUSE_SHARE
    return Overload(
        f"{len(topology.members)} nodes send {rate:,.0f} heartbeats a second, which needs about "
        f"{need}. Nodes {'would' if is_fatal else 'may'} be declared down although they run: set "
        f"timing: {{delay: {enough_ms}ms}}, or use fewer nodes or networks",
        is_fatal,
    )
