"""Alternative spellings in scenario scripts, and their translation to the standard form.

Logs and reports quote a command as it was written. Code that interprets one matches on
`standard_form` only.
"""

from collections.abc import Sequence

OLD_VERBS = {
    "freeze": "pause-agent",
    "freeze-node": "pause",
    "thaw": "unpause",
    "revive": "restart",
    "rival": "takeover",
    "cut-off": "isolate",
    "split": "partition",
    "mute": "drop-outbound",
    "deafen": "drop-inbound",
    "blind": "cut-witness",
    "force": "force-quorum",
    "look": "sync",
}
"""The verbs of releases up to 0.10.0. A saved script is refused, and told the new one."""

SYNONYMS = {
    "join": "heal",
    "add-node": "add",
    "stop-vm": "stop",
    "set-quorum": "quorum",
    "set-weight": "weight",
}

SHORTHANDS = {
    "kill-coordinator": "kill coordinator",
    "pause-coordinator": "pause coordinator",
    "kill-san": "kill san",
    "pause-san": "pause san",
    "witness-down": "witness down",
    "witness-up": "witness up",
    "cut-san NODE": "cut NODE san",
    "heal cut-san NODE": "heal NODE san",
    "heal isolate NODE": "heal NODE",
    "fast-clock NODE": "clock NODE 1.01",
    "slow-clock NODE": "clock NODE 0.99",
}
"""Names from `lab.faults.catalog` that stand for a more general command."""

NAMED_CUTS = ("drop-outbound", "drop-inbound", "cut-witness")
"""Faults that are healed by `heal FAULT NODE`."""

LINK_CUTS = ("cut-network", "cut-link")
"""Faults that are healed by `heal` and the whole command."""


def standard_form(words: Sequence[str]) -> list[str]:
    """Translate a command into its standard form. Unknown commands are returned unchanged."""
    verb, *rest = words
    command = [SYNONYMS.get(verb, verb), *rest]
    for shorthand, meaning in SHORTHANDS.items():
        if (expanded := _rewrite(command, shorthand, meaning)) is not None:
            return expanded
    return command


def spellings(command: str) -> tuple[str, ...]:
    """Return the spellings of a command in standard form, that form first."""
    words = command.split()
    variants = [words]
    variants += [[verb, *words[1:]] for verb, meaning in SYNONYMS.items() if meaning == words[0]]
    variants += filter(None, (_rewrite(words, full, short) for short, full in SHORTHANDS.items()))
    return tuple(dict.fromkeys(" ".join(variant) for variant in variants))


def _rewrite(words: Sequence[str], pattern: str, template: str) -> list[str] | None:
    """Fill in `template` if the words match `pattern`, in which NODE matches any word."""
    expected = pattern.split()
    if len(expected) != len(words):
        return None
    node = words[expected.index("NODE")] if "NODE" in expected else ""

    def filled(form: str) -> list[str]:
        return [node if word == "NODE" else word for word in form.split()]

    return filled(template) if filled(pattern) == list(words) else None
