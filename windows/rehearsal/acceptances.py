"""The findings, gaps and cases that the user has accepted with `--accept NAME=REASON`."""

import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from cli.errors import UsageError
from protocol.client.gaps import Gap

GAP = "gap"
CASE = "case"
EXAMPLE = "'outage@patch.ps1:2=the VMs are for tests'"


def gap_name(gap: Gap) -> str:
    """It has no line, because a gap is the same wherever the script meets it."""
    return f"{GAP}@{gap.name}"


def _key(name: str) -> str:
    """Leave out what could not be pasted, or would be taken for the start of the reason."""
    return re.sub(r"[=\x00-\x1f\x7f-\x9f]", "_", name)


def option_to_accept(name: str) -> str:
    return shlex.join(["--accept", f"{_key(name)}=REASON"])


@dataclass(frozen=True, slots=True)
class Acceptances:
    reasons: Mapping[str, str] = field(default_factory=dict)
    """By the name of the finding or gap, which may be in any case."""

    @classmethod
    def parse(cls, texts: Sequence[str], codes: Iterable[str]) -> "Acceptances":
        """`codes` are those of the findings."""
        kinds = [GAP, CASE, *codes]
        reasons = {}
        for text in texts:
            name, _, reason = map(str.strip, text.partition("="))
            kind, _, subject = name.partition("@")
            if kind.lower() not in kinds or not subject:
                raise UsageError(
                    f"--accept: invalid name {name!r}: copy it from the report, as in {EXAMPLE}"
                )
            if not reason:
                raise UsageError(f"--accept: {name!r} needs a reason after '=', as in {EXAMPLE}")
            reasons[name] = reason
        return cls(reasons)

    def reason_for(self, name: str) -> str:
        """Return why a finding or gap is accepted, or "" if it is not."""
        key = _key(name).strip().lower()
        return next((reason for own, reason in self.reasons.items() if own.lower() == key), "")

    def open_gaps(self, gaps: Iterable[Gap]) -> list[Gap]:
        return [gap for gap in gaps if not self.reason_for(gap_name(gap))]

    def unused(self, names: Iterable[str]) -> list[str]:
        """Return the acceptances that match none of these findings and gaps."""
        keys = {_key(name).strip().lower() for name in names}
        return [name for name in self.reasons if name.lower() not in keys]
