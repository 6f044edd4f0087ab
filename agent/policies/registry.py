"""Policy lookup by specification: `NAME` or `NAME:parameter=VALUE,parameter=VALUE`."""

import dataclasses
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from agent.policies.auto_converge import AutoConverge
from agent.policies.basic import Downtime, PostCopyAfter, Windows2008R2
from agent.policies.clark import Clark
from agent.policies.interface import Policy
from agent.policies.ramp import Ramp
from protocol import names
from protocol.errors import Refused

DEFAULT_POLICY = names.POLICIES[0]


@dataclass(frozen=True, slots=True)
class PolicyRegistry:
    """A node's policies by name. `broken`: plug-ins that failed to load, with the reason."""

    known: Mapping[str, type[Policy]]
    broken: Mapping[str, str] = field(default_factory=dict)

    def find(self, text: str) -> Policy:
        """Create the policy for a specification; an empty one selects the default.

        Raises `Refused` for an unknown name or invalid parameters.
        """
        name, _, parameters = (text or DEFAULT_POLICY).partition(":")
        kind = self.known.get(name) or self.known.get(name.lower())
        if kind is None and name in self.broken:
            raise Refused(f"The migration policy {name!r} cannot be used: {self.broken[name]}")
        if kind is None:
            choice = ", ".join(sorted(self.known))
            raise Refused(
                f"There is no migration policy {name!r} on this node; choose one of {choice}."
            )
        try:
            return kind(**_parse_parameters(kind, parameters))
        except Refused:
            raise
        except Exception as error:  # a plug-in's validation can raise anything
            raise Refused(f"Invalid migration policy {text!r}: {error}.") from error

    def why_not(self, text: str) -> str | None:
        """Return why the specification cannot be used, or None if it can."""
        try:
            self.find(text)
        except Refused as refused:
            return str(refused)
        return None

    def joined(self, kinds: Iterable[type[Policy]], broken: Mapping[str, str]) -> "PolicyRegistry":
        """Return a registry with these plug-ins added."""
        known = {**self.known, **{kind.name: kind for kind in kinds}}
        return PolicyRegistry(known, {**self.broken, **broken})


def _parse_parameters(kind: type[Policy], parameters: str) -> dict[str, float]:
    fields: dict[str, dataclasses.Field[Any]] = {}
    if dataclasses.is_dataclass(kind):
        fields = {item.name: item for item in dataclasses.fields(kind) if item.init}
    values: dict[str, float] = {}
    for part in filter(None, parameters.split(",")):
        name, _, value = part.partition("=")
        if name not in fields:
            available = ", ".join(fields) or "none"
            raise Refused(
                f"The migration policy {kind.name!r} has no parameter {name!r}; its parameters: "
                f"{available}."
            )
        try:
            is_integer = isinstance(fields[name].default, int)
            values[name] = int(value) if is_integer else float(value)
        except ValueError:
            expected = "an integer" if is_integer else "a number"
            raise Refused(
                f"Parameter {name} of {kind.name!r} is {value!r}; it must be {expected}."
            ) from None
    return values


BUILT_IN = PolicyRegistry(
    {
        kind.name: kind
        for kind in (Windows2008R2, Downtime, Clark, AutoConverge, Ramp, PostCopyAfter)
    }
)
