"""Tell a path that is cut from one that timed out because the machine was too busy."""

from coordinator.validation.facts import Facts, NodeFacts
from protocol.messages.validations import NO_RESPONSE, PathProbe


def has_any(facts: Facts) -> bool:
    """Return whether a path within one network timed out."""
    return any(
        path.network == path.peer_network and _is_timed_out(path)
        for node in facts.measured
        for path in node.paths
    )


def merge(earlier: tuple[PathProbe, ...], later: tuple[PathProbe, ...]) -> tuple[PathProbe, ...]:
    """Return the later results, except where only the earlier try was answered."""
    answered = {_ends(path): path for path in earlier if not _is_timed_out(path)}
    return tuple(answered.get(_ends(p), p) if _is_timed_out(p) else p for p in later)


def is_fully_answered(path: PathProbe) -> bool:
    return 0 < path.received == path.sent


def possible_overload(facts: Facts, *ends: NodeFacts) -> str:
    """Return the overload that may explain a timeout between `ends`, or "" if there is none.

    If each got every echo back on another path meanwhile, the machine kept up despite its load.
    """
    return "" if all(node.is_responsive for node in ends) else facts.overload


def _is_timed_out(path: PathProbe) -> bool:
    return not path.received or any(NO_RESPONSE in port for port in path.closed_ports)


def _ends(path: PathProbe) -> tuple[str, str, str]:
    return path.network, path.node, path.peer_network
