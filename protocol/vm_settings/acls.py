"""Validates the port ACLs of a network adapter. The virtual switch enforces none.

Rules are separated by semicolons, as in `Inbound Deny remote=10.0.0.0/8; Outbound Allow weight=10
protocol=TCP remote_port=443`. A rule with a weight is an extended ACL.
"""

import ipaddress
import re

_PORTS = r"(?P<first>[0-9]{1,5})(-(?P<last>[0-9]{1,5}))?"
_NUMBERS_MAX = {"weight": 65535, "idle_timeout_s": 65535, "isolation_id": 2**24 - 1}
_MAC = "[0-9A-Fa-f]{2}([-:]?[0-9A-Fa-f]{2}){5}"


def check_acls(text: str) -> None:
    """Raise ValueError for an invalid rule, or for two rules in the same place."""
    places = set()
    for rule in map(str.strip, text.split(";") if text else ()):
        match = re.fullmatch(r"(Inbound|Outbound) (Allow|Deny|Meter)((?: \w+=\S+)+)", rule)
        pairs = [word.split("=", 1) for word in match[3].split()] if match else []
        values = dict(pairs)
        if match is None or len(values) < len(pairs):
            problem = "expected a rule such as Inbound Deny remote=10.0.0.0/8"
        else:
            place = (match[1], match[2] == "Meter", values.get("weight") or match[3].lower())
            problem = _problem(match[2], values) or (
                "another rule has its direction and its weight or address" * (place in places)
            )
            places.add(place)
        if problem:
            raise ValueError(f"Invalid ACL {rule[:200]!r}: {problem}.")


def allows_everything(text: str) -> bool:
    """Return whether the rules neither deny nor meter any traffic."""
    return all(rule.split()[1:2] == ["Allow"] for rule in text.split(";"))


def _problem(action: str, values: dict[str, str]) -> str:
    is_extended = "weight" in values
    if is_extended and action == "Meter":
        return "a rule with a weight allows or denies"
    if not is_extended and [*values] not in (["local"], ["remote"]):
        return "a rule without a weight has one local or remote address"
    for name, value in values.items():
        if not _is_valid(name, value, takes_macs=not is_extended):
            return f"{value[:80]!r} is not a valid {name[:80]}"
    return ""


def _is_valid(name: str, value: str, takes_macs: bool) -> bool:
    if name in _NUMBERS_MAX:
        return bool(re.fullmatch("[0-9]{1,8}", value)) and int(value) <= _NUMBERS_MAX[name]
    if name == "stateful":
        return value in ("True", "False")
    if name == "protocol":
        return bool(re.fullmatch("(?i)ANY|TCP|UDP|[0-9]{1,3}", value))
    if name in ("local_port", "remote_port"):
        ports = re.fullmatch(_PORTS, value)
        is_range = ports and int(ports["first"]) <= int(ports["last"] or ports["first"]) <= 65535
        return bool(is_range) or value.upper() == "ANY"
    if name not in ("local", "remote"):
        return False
    try:
        ipaddress.ip_network(value, strict=False)
    except ValueError:
        return value.upper() == "ANY" or (takes_macs and bool(re.fullmatch(_MAC, value)))
    return True
