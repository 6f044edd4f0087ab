"""Serial number arithmetic (RFC 1982) on 32 bits, for CmdSN, StatSN and their windows."""

_MODULUS = 1 << 32
_HALF = 1 << 31


def after(number: int, steps: int = 1) -> int:
    """Return `number` advanced by `steps`, with wraparound."""
    return (number + steps) % _MODULUS


def distance(start: int, end: int) -> int:
    """Return the signed distance from `start` to `end`."""
    forward = (end - start) % _MODULUS
    return forward if forward < _HALF else forward - _MODULUS


def is_within(number: int, first: int, last: int) -> bool:
    """Return whether `number` is in the inclusive window `first` to `last`, which may be empty."""
    return distance(first, number) >= 0 and distance(number, last) >= 0
