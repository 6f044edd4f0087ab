"""What arithmetic predicts for a case, and what limited a run."""

import math

from lab.bench.experiment.case import Case
from lab.net.links.randomness import SEGMENT_BYTES
from lab.net.relay.network import SEGMENT_HEADERS_BYTES
from protocol.links import NetworkLinks
from protocol.names import PAGE_BYTES, Workload
from protocol.workload import parse_workload

PAYLOAD_SHARE = SEGMENT_BYTES / (SEGMENT_BYTES + SEGMENT_HEADERS_BYTES)
TOLERANCE = 0.1
WRITE_SHARE_MAX = 0.7
"""Of the link. A faster writer meets the policy's limit on rounds, which the series ignores."""

LINK, PROCESSOR, UNKNOWN = "link", "processor", "unknown"


def rounds_s(memory_bytes: int, workload: Workload, rate_bytes_per_s: float) -> float:
    """Return the time of all rounds, for a guest that writes at random and slower than the link.

    With a set of W bytes and D bytes per second, a round of T seconds leaves W(1 - exp(-DT/W)).
    """
    size = workload.set_bytes
    left = float(memory_bytes)
    total_s = 0.0
    while left >= PAGE_BYTES:
        seconds = left / rate_bytes_per_s
        total_s += seconds
        left = -size * math.expm1(-workload.rate_bytes_per_s * seconds / size) if size else 0.0
    return total_s


def available_rate(case: Case, network: str, links: NetworkLinks, streams: int) -> float | None:
    """Return the payload rate that a network leaves the migration, which may be infinite.

    Returns None where it depends on more than arithmetic, such as TCP's reaction to loss.
    """
    conditions = case.conditions
    if conditions.link_delay or conditions.link_loss or links.default.delay_s or links.default.loss:
        return None
    wanted = case.settings.link_of(network)
    if wanted.get("delay") or wanted.get("loss"):
        return None
    if links.nics or links.wans or case.request.stripe:
        return None
    rates = (case.link_bytes_per_s, links.default.rate_bytes_per_s, wanted.get("rate"))
    rate = min(filter(None, rates), default=math.inf)
    if conditions.competing_traffic and conditions.competing_network in ("", network):
        rest = rate - conditions.competing_traffic
        if not links.classes:  # one queue, of which each stream holds the same share
            rate = max(rest, rate * streams / (streams + 1))
        elif rest > 0 and _clients_go_first(links):
            rate = rest
        else:
            return None
    for kind in links.classes:
        if kind.name == "migration" and kind.maximum_bytes_per_s:
            rate = min(rate, kind.maximum_bytes_per_s)
    return rate * PAYLOAD_SHARE


def _clients_go_first(links: NetworkLinks) -> bool:
    both = [kind for kind in links.classes if kind.name in ("client", "migration")]
    if any(kind.minimum_bytes_per_s or kind.maximum_bytes_per_s for kind in both):
        return False
    priorities = {kind.name: kind.priority or 0 for kind in both}
    return priorities.get("client", 0) > priorities.get("migration", 0)


def expected_copy_s(case: Case, rate_bytes_per_s: float | None) -> float | None:
    """Return the copy time at this payload rate, or None if no simple model fits the case."""
    if rate_bytes_per_s is None or math.isinf(rate_bytes_per_s):
        return None
    request = case.request
    if case.fill != "random" or case.policy != "2008r2" or request.reuse or request.delta:
        return None
    workload = parse_workload(case.workload)
    if workload.others:
        return None
    if workload.name in ("idle", "service"):  # which writes a few pages
        return case.used_bytes / rate_bytes_per_s
    is_uniform = workload.name == "uniform" and 0 < workload.set_bytes <= case.used_bytes
    converges = 0 < workload.rate_bytes_per_s <= WRITE_SHARE_MAX * rate_bytes_per_s
    if (
        is_uniform
        and converges
        and case.options.get("clear_dirty") == "round"
        and not request.downtime
    ):
        return rounds_s(case.used_bytes, workload, rate_bytes_per_s)
    return None


def expected_storage_move_s(case: Case, rate_bytes_per_s: float | None) -> float | None:
    """Return the time of the disks' data at this payload rate, or None if that is not all.

    The node reads the data in one direction of its link to the SAN, and writes it in the other.
    """
    settings = case.settings
    if rate_bytes_per_s is None or math.isinf(rate_bytes_per_s):
        return None
    if settings.checkpoints or settings.redirected or not settings.disk_in_use:
        return None
    return settings.vms * settings.disks * settings.disk_used_bytes / rate_bytes_per_s


def bottleneck(
    sent_bytes_per_s: float, rate_bytes_per_s: float | None, *, is_short_of_cpu: bool
) -> str:
    """Name what limited the rounds. A link that was not full does not prove a lack of CPU."""
    if rate_bytes_per_s is None:
        return UNKNOWN
    if abs(sent_bytes_per_s / rate_bytes_per_s - 1) <= TOLERANCE:
        return LINK
    return PROCESSOR if is_short_of_cpu else UNKNOWN
