"""Names that nothing has, and what was probably meant."""

import difflib
from collections.abc import Iterable


def nearest(name: str, known: Iterable[str]) -> str | None:
    """The one of `known` that `name` may be a slip for, in any case of letters; None if several may
    be as well: node9 is as near to node1 as to node2.
    """
    by_lower = {one.lower(): one for one in known}
    near = difflib.get_close_matches(name.lower(), by_lower, n=2)
    ratios = {difflib.SequenceMatcher(None, one, name.lower()).ratio() for one in near}
    return by_lower[near[0]] if near and len(ratios) == len(near) else None


def unknown(thing: str, name: str, known: Iterable[str], otherwise: str) -> str:
    """Says that no such `thing` has this name; `otherwise` is advice where no other is near."""
    near = nearest(name, known)
    hint = f"did you mean {near!r}?" if near else f"{otherwise}."
    return f"There is no {thing} {name!r}: {hint}"
